package admission

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/keelson-db/keelson/internal/base/budget"
	"github.com/keelson-db/keelson/internal/service/meter"
)

// TestHTTPListCountsForItsPage reads chunks for an HTTP request, which cancels the range when its page is full.
func TestHTTPListCountsForItsPage(t *testing.T) {
	b := budget.New(budget.NewPlan(512 << 20))
	gate := New(b, func(context.Context) meter.Client { return meter.Client{} })
	check := func(when string, low, high int64) {
		t.Helper()
		for _, pool := range b.Status() {
			if pool.Name == "reads" && (pool.Used < low || pool.Used > high) {
				t.Errorf("%s, the list holds %d bytes, want %d to %d", when, pool.Used, low, high)
			}
		}
	}
	const chunk, page = 100 << 10, pageBytes * httpCopies
	list := func(_ http.ResponseWriter, r *http.Request) {
		id := r.Context().Value(exchangeKey{}).(string)
		memory := gate.Reading(metadata.NewIncomingContext(r.Context(), metadata.Pairs(exchangeHeader, id)), 1)
		read := func(result error) {
			t.Helper()
			if err := memory.Read(true, func() error { return errors.Join(memory.Need(chunk), result) }); !errors.Is(err, result) {
				t.Fatal(err)
			}
			memory.Sending()
			memory.NextChunk(chunk)
		}
		memory.InChunks()
		read(nil)
		check("after a small chunk", chunk*httpCopies, 2*chunk*httpCopies)
		read(nil)
		check("after two", page, page)
		read(context.Canceled)
		check("while it sends the page", page, page)
	}
	request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/kv/", nil)
	gate.Handler(http.HandlerFunc(list), func(*http.Request) bool { return false }).ServeHTTP(httptest.NewRecorder(), request)
	check("in the end", 0, 0)
}
