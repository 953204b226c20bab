package kubernetes

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
)

// clients is the number of clients that create and delete objects.
const clients = 20

// configMaps is the path of the objects that the tests create in large numbers.
const configMaps = "/api/v1/namespaces/default/configmaps"

// meta is the part of an object that the tests need.
type meta struct {
	Name            string            `json:"name"`
	ResourceVersion string            `json:"resourceVersion,omitempty"`
	Labels          map[string]string `json:"labels,omitempty"`
}

// configMap is a Kubernetes object with a little text.
type configMap struct {
	Metadata meta              `json:"metadata"`
	Data     map[string]string `json:"data"`
}

// newConfigMap returns the object with a number, of 2 kB.
func newConfigMap(i int) configMap {
	return configMap{
		Metadata: meta{Name: fmt.Sprintf("object-%05d", i), Labels: map[string]string{"test": "many"}},
		Data:     map[string]string{"text": string(bytes.Repeat(fmt.Appendf(nil, "%09d ", i), 200))},
	}
}

type configMapList struct {
	Metadata meta        `json:"metadata"`
	Items    []configMap `json:"items"`
}

// statusError is a response of the API server that is not a success.
type statusError struct {
	code int
	text string
}

func (e statusError) Error() string { return fmt.Sprintf("status %d: %s", e.code, e.text) }

// open sends a request and returns the body of a successful response.
func (k *controlPlane) open(method, path string, body any) (io.ReadCloser, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("encode the body: %w", err)
	}
	if body == nil {
		text = nil
	}
	req, err := http.NewRequestWithContext(k.t.Context(), method, k.url+path, bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	resp, err := k.client.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		return nil, errors.Join(statusError{resp.StatusCode, string(text)}, err)
	}
	return resp.Body, nil
}

// call sends a request and decodes the response into result, unless it is nil.
func (k *controlPlane) call(method, path string, body, result any) error {
	stream, err := k.open(method, path, body)
	if err != nil {
		return err
	}
	defer stream.Close()
	text, err := io.ReadAll(stream)
	if err == nil && result != nil {
		err = json.Unmarshal(text, result)
	}
	return err
}

// change sends a request until it succeeds, because a change of the store's leader or an overloaded machine make requests
// fail. The status done means that an earlier attempt without an answer has succeeded.
func (k *controlPlane) change(method, path string, body any, done int) error {
	for k.t.Context().Err() == nil {
		err := k.call(method, path, body, nil)
		var status statusError
		switch {
		case err == nil || errors.As(err, &status) && status.code == done:
			return nil
		case status.code != 0 && status.code < http.StatusInternalServerError && status.code != http.StatusTooManyRequests:
			return err
		}
	}
	return k.t.Context().Err()
}

// list returns all config maps that the tests have created.
func (k *controlPlane) list() configMapList {
	k.t.Helper()
	var all configMapList
	if err := k.call(http.MethodGet, configMaps+"?labelSelector=test%3Dmany", nil, &all); err != nil {
		k.t.Fatal(err)
	}
	return all
}

// forEach calls do for 0 to n-1 from all clients. An error fails the test.
func (k *controlPlane) forEach(n int, do func(i int) error) {
	k.t.Helper()
	var next atomic.Int64
	var group sync.WaitGroup
	for range clients {
		group.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && !k.t.Failed(); i = int(next.Add(1)) - 1 {
				if err := do(i); err != nil {
					k.t.Errorf("object %d: %v", i, err)
				}
			}
		})
	}
	group.Wait()
	if k.t.Failed() {
		k.t.FailNow()
	}
}

// load creates config maps from all clients until it is finished.
type load struct {
	k       *controlPlane
	next    atomic.Int64
	created atomic.Int64 // acknowledged objects
	stop    atomic.Bool
	group   sync.WaitGroup
}

func (k *controlPlane) startLoad() *load {
	l := &load{k: k}
	for range clients {
		l.group.Go(func() {
			for !l.stop.Load() {
				if k.change(http.MethodPost, configMaps, newConfigMap(int(l.next.Add(1))-1), http.StatusConflict) == nil {
					l.created.Add(1)
				}
			}
		})
	}
	k.t.Cleanup(func() { l.stop.Store(true); l.group.Wait() })
	return l
}

// await waits until the API server has acknowledged n more objects.
func (l *load) await(n int64) {
	l.k.t.Helper()
	want := l.created.Load() + n
	l.k.eventually("more objects are created", func() error {
		if got := l.created.Load(); got < want {
			return fmt.Errorf("%d of %d objects", got, want)
		}
		return nil
	})
}

// finish stops the load and checks that every acknowledged object exists with its data.
func (l *load) finish() {
	l.k.t.Helper()
	l.stop.Store(true)
	l.group.Wait()
	found := map[string]string{}
	for _, o := range l.k.list().Items {
		found[o.Metadata.Name] = o.Data["text"]
	}
	if int64(len(found)) != l.created.Load() {
		l.k.t.Errorf("%d objects were acknowledged, and %d exist", l.created.Load(), len(found))
	}
	for i := range int(l.next.Load()) {
		if want := newConfigMap(i); found[want.Metadata.Name] != want.Data["text"] {
			l.k.t.Errorf("%s was acknowledged, and its text is %.30q", want.Metadata.Name, found[want.Metadata.Name])
		}
	}
	l.k.t.Logf("%d objects were created", len(found))
}
