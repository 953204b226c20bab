package clientcmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"unicode/utf8"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/keelson-db/keelson/internal/base/kubeobject"
	"github.com/keelson-db/keelson/internal/cli/cmdline"
)

// readableKey is a key-value pair for people to read: text is shown as text, and Kubernetes objects are decoded. At
// most one of Key and KeyBase64 is set, and at most one of Value, ValueBase64 and Object.
type readableKey struct {
	Key            string            `json:"key,omitempty"`
	KeyBase64      []byte            `json:"key_base64,omitempty"`
	CreateRevision int64             `json:"create_revision"`
	ModRevision    int64             `json:"mod_revision"`
	Version        int64             `json:"version"`
	Lease          string            `json:"lease,omitempty"`
	Value          string            `json:"value,omitempty"`
	ValueBase64    []byte            `json:"value_base64,omitempty"`
	Object         kubeobject.Object `json:"object,omitempty"`
}

// UnmarshalJSON reads a key as etcdctl prints it.
func (k *readableKey) UnmarshalJSON(data []byte) error {
	kv := new(mvccpb.KeyValue)
	if err := json.Unmarshal(data, kv); err != nil {
		return err
	}
	k.CreateRevision, k.ModRevision, k.Version = kv.CreateRevision, kv.ModRevision, kv.Version
	k.Lease = cmdline.Hex(uint64(kv.Lease))
	k.Key, k.KeyBase64 = textOrBinary(kv.Key)
	if object, err := kubeobject.Decode(kv.Value); err == nil {
		k.Object = object
	} else {
		k.Value, k.ValueBase64 = textOrBinary(kv.Value)
	}
	return nil
}

// readableEvent is an event of a watch with its type by name. etcdctl prints a number, and omits it for a put.
type readableEvent struct {
	Type   eventType    `json:"type"`
	Kv     *readableKey `json:"kv"`
	PrevKv *readableKey `json:"prev_kv,omitempty"`
}

type eventType int32

// MarshalJSON implements json.Marshaler.
func (t eventType) MarshalJSON() ([]byte, error) {
	return json.Marshal(mvccpb.Event_EventType(t).String())
}

// readableName is a key without its value, as in a lease or a permission.
type readableName []byte

// MarshalJSON implements json.Marshaler.
func (n readableName) MarshalJSON() ([]byte, error) {
	text, binary := textOrBinary(n)
	if binary != nil {
		return json.Marshal(map[string][]byte{"base64": binary})
	}
	return json.Marshal(text)
}

// printKeys prints the JSON of get.
func printKeys(out *cmdline.Printer, response []byte) error {
	var r struct {
		Header struct{ Revision int64 }
		Kvs    []readableKey
		More   bool
		Count  int64
	}
	if err := json.Unmarshal(response, &r); err != nil {
		return fmt.Errorf("read the response: %w", err)
	}
	return out.JSON(struct {
		Revision int64         `json:"revision"`
		Count    int64         `json:"count"`
		More     bool          `json:"more,omitempty"`
		Kvs      []readableKey `json:"kvs"`
	}{r.Header.Revision, r.Count, r.More, append([]readableKey{}, r.Kvs...)})
}

// readable rewrites the value of a JSON field so that the keys and values in it are readable, at any depth. Everything
// else is copied unchanged and stays in its order. value must be valid JSON.
func readable(field string, value json.RawMessage) json.RawMessage {
	switch field {
	case "kvs", "prev_kvs":
		return recode[[]readableKey](value)
	case "prev_kv":
		return recode[readableKey](value)
	case "Events":
		return recode[[]readableEvent](value)
	case "keys":
		return recode[[]readableName](value)
	case "key", "range_end":
		return recode[readableName](value)
	}
	if value[0] != '{' && value[0] != '[' {
		return value
	}
	d := json.NewDecoder(bytes.NewReader(value))
	_, _ = d.Token() // the opening bracket
	var result []byte
	copied := 0
	for d.More() {
		name := ""
		if value[0] == '{' {
			token, _ := d.Token()
			name, _ = token.(string)
		}
		var member json.RawMessage
		if err := d.Decode(&member); err != nil {
			return value
		}
		end := int(d.InputOffset())
		result = append(result, value[copied:end-len(member)]...)
		result = append(result, readable(name, member)...)
		copied = end
	}
	return append(result, value[copied:]...)
}

// recode decodes a value into a T and encodes it again. A value that does not fit T is returned unchanged.
func recode[T any](value json.RawMessage) json.RawMessage {
	var t T
	if err := json.Unmarshal(value, &t); err != nil {
		return value
	}
	if result, err := json.Marshal(t); err == nil {
		return result
	}
	return value
}

func textOrBinary(data []byte) (text string, binary []byte) {
	if utf8.Valid(data) && !bytes.Contains(data, []byte{0}) {
		return string(data), nil
	}
	return "", data
}
