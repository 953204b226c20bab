package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/keelson-db/keelson/internal/base/kubeobject"
)

const (
	// maxDecodeBytes limits the body of a request to decode values, and maxDecodeValues their number.
	maxDecodeBytes, maxDecodeValues = 4 << 20, 100
	// decodeBodyTimeout limits how long a client may take to send that body.
	decodeBodyTimeout = time.Minute
)

// serveDecode answers a list of values in Base64 with the Kubernetes objects in them. The caller has read the values
// already, so any user may ask.
func (h *Handler) serveDecode(w http.ResponseWriter, r *http.Request) {
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(decodeBodyTimeout)) // fails only without a connection
	var values [maxDecodeValues + 1][]byte                                               // an array drops what does not fit
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxDecodeBytes)).Decode(&values); err != nil || values[maxDecodeValues] != nil {
		http.Error(w, fmt.Sprintf("the body must be a JSON list of at most %d values in Base64, with at most %d bytes", maxDecodeValues, maxDecodeBytes),
			http.StatusBadRequest)
		return
	}
	select {
	case h.decoding <- struct{}{}:
	case <-r.Context().Done():
		return
	}
	objects := decodeAll(values[:maxDecodeValues])
	<-h.decoding
	writeJSON(w, objects)
}

// decodeAll returns the objects in values, by index. The page shows the other values as bytes.
func decodeAll(values [][]byte) map[int]json.RawMessage {
	objects := map[int]json.RawMessage{}
	for i, value := range values {
		object, err := kubeobject.Decode(value)
		if err != nil {
			continue
		}
		if text, err := json.Marshal(object); err == nil {
			objects[i] = text
		}
	}
	return objects
}
