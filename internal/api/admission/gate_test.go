package admission

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/metadata"

	"github.com/keelson-db/keelson/internal/service/budget"
	"github.com/keelson-db/keelson/internal/service/meter"
)

// TestHTTPListCountsForItsPage streams a range for an HTTP request, which cancels the stream when its page is full.
func TestHTTPListCountsForItsPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.MinLimit) // a page is all that one connection gets
		gate := New(b, func(context.Context) meter.Client { return meter.Client{} })
		request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/kv/", nil)
		probe := b.NewShare(t.Context(), budget.Holder{Connection: request.RemoteAddr}, nil)
		hasRoom := func() bool {
			synctest.Wait()
			return probe.TryAcquire(budget.Reads, 0)
		}
		list := func(_ http.ResponseWriter, r *http.Request) {
			call, cancel := context.WithCancel(r.Context())
			id := call.Value(exchangeKey{}).(string)
			memory := gate.Reading(metadata.NewIncomingContext(call, metadata.Pairs(exchangeHeader, id)), 1)
			memory.Stream = true
			err := memory.Need(100 << 10)
			cancel()
			if err != nil || hasRoom() {
				t.Errorf("the page does not count while it is sent: %v", err)
			}
		}
		handler := gate.Handler(http.HandlerFunc(list), func(*http.Request) bool { return false })
		handler.ServeHTTP(httptest.NewRecorder(), request)
		if !hasRoom() {
			t.Error("the page still counts after the response")
		}
	})
}
