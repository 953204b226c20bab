// Package kubeobject decodes the objects that Kubernetes stores as protocol buffers into the form that kubectl prints.
// A field that the schema lacks is named by its number.
//
// Goroutines: none. Limits: maxDepth.
package kubeobject

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// magic precedes the envelope, a runtime.Unknown with the kind and the object.
const magic = "k8s\x00"

// maxDepth is how deep messages may be nested.
const maxDepth = 32

// Object is a decoded object. Its members have the types that encoding/json can marshal.
type Object map[string]any

// Is reports whether a value begins with the magic number of a Kubernetes object.
func Is(value []byte) bool { return bytes.HasPrefix(value, []byte(magic)) }

// Decode returns the object in a value. Like kubectl, it leaves out metadata.managedFields.
func Decode(value []byte) (Object, error) {
	if !Is(value) {
		return nil, errors.New("the value is not a Kubernetes object")
	}
	var d decoder
	envelope := d.parts(value[len(magic):])
	meta := d.parts(envelope[1].bytes)
	version, kind := string(meta[1].bytes), string(meta[2].bytes)
	known := message{1: {name: "metadata", typ: "0"}} // what all kinds have
	if typ, ok := schema().kinds[version+" "+kind]; ok {
		known = schema().messages[typ]
	}
	object := d.message(envelope[2].bytes, known, 0)
	if d.err != nil {
		return nil, fmt.Errorf("decode a Kubernetes object: %w", d.err)
	}
	if kind == "" {
		return nil, errors.New("the Kubernetes object has no kind")
	}
	object["apiVersion"], object["kind"] = version, kind
	if metadata, ok := object["metadata"].(map[string]any); ok {
		delete(metadata, "managedFields")
	}
	return object, nil
}

// IsSecret reports whether the object is a Secret, whose data and annotations may be printed only on request.
func (o Object) IsSecret() bool { return o["kind"] == "Secret" }

// wireField is a field as it is stored.
type wireField struct {
	number  protowire.Number
	numeric bool
	integer uint64
	bytes   []byte
}

// decoder records the last decoding error, so that callers need to check only once, at the end.
type decoder struct{ err error }

func (d *decoder) fields(data []byte) (all []wireField) {
	for len(data) > 0 {
		number, typ, n := protowire.ConsumeField(data)
		if n < 0 {
			d.err = protowire.ParseError(n)
			return nil
		}
		_, _, tag := protowire.ConsumeTag(data)
		f := wireField{number: number, numeric: true}
		switch typ {
		case protowire.VarintType:
			f.integer, _ = protowire.ConsumeVarint(data[tag:])
		case protowire.Fixed64Type:
			f.integer, _ = protowire.ConsumeFixed64(data[tag:])
		case protowire.BytesType:
			f.bytes, _ = protowire.ConsumeBytes(data[tag:])
			f.numeric = false
		default:
			f.bytes, f.numeric = data[tag:n], false
		}
		all, data = append(all, f), data[n:]
	}
	return all
}

// parts returns the fields of a message by their numbers. Of a repeated field it keeps only the last value.
func (d *decoder) parts(data []byte) map[protowire.Number]wireField {
	parts := map[protowire.Number]wireField{}
	for _, f := range d.fields(data) {
		parts[f.number] = f
	}
	return parts
}

func (d *decoder) message(data []byte, known message, depth int) map[string]any {
	object := map[string]any{}
	if depth > maxDepth {
		d.err = fmt.Errorf("it is nested more than %d levels deep", maxDepth)
		return object
	}
	for _, w := range d.fields(data) {
		f, ok := known[w.number]
		switch {
		case !ok:
			name := fmt.Sprint("field ", w.number)
			list, _ := object[name].([]any) // it may be repeated
			object[name] = append(list, guess(w, depth))
		case strings.HasPrefix(f.typ, "[]"):
			list, _ := object[f.name].([]any)
			object[f.name] = append(list, d.value(w, f.typ[2:], depth))
		case strings.HasPrefix(f.typ, "{}"):
			members, ok := object[f.name].(map[string]any)
			if !ok {
				members = map[string]any{}
				object[f.name] = members
			}
			pair := d.parts(w.bytes)
			members[string(pair[1].bytes)] = d.value(pair[2], f.typ[2:], depth)
		default:
			value := d.value(w, f.typ, depth)
			members, nested := value.(map[string]any)
			empty := value == nil || nested && len(members) == 0 || w.integer == 0 && len(w.bytes) == 0
			if f.name == "" {
				maps.Copy(object, members)
			} else if f.keepsEmpty || !empty {
				object[f.name] = value
			}
		}
	}
	return object
}

// value decodes a field. typ is a type code, as explained in the header of schema.txt.
func (d *decoder) value(w wireField, typ string, depth int) any {
	switch typ {
	case "":
		return string(w.bytes)
	case "b":
		return w.integer != 0
	case "i":
		return int64(w.integer)
	case "d":
		return math.Float64frombits(w.integer)
	case "B":
		return base64.StdEncoding.EncodeToString(w.bytes)
	case "S":
		list := []any{}
		for _, item := range d.fields(w.bytes) {
			list = append(list, string(item.bytes))
		}
		return list
	}
	if known, ok := schema().messages[typ]; ok {
		return d.message(w.bytes, known, depth+1)
	}
	return d.scalar(d.parts(w.bytes), typ)
}

// scalar decodes a message that JSON shows as a single value, such as a time or a quantity.
func (d *decoder) scalar(parts map[protowire.Number]wireField, typ string) (value any) {
	first, second := int64(parts[1].integer), int64(parts[2].integer)
	switch {
	case typ == "Q":
		return string(parts[1].bytes)
	case typ == "I" && first == 0:
		return second
	case typ == "I":
		return string(parts[3].bytes)
	case typ == "D":
		return time.Duration(first).String()
	case len(parts) == 0:
		return nil
	case typ == "T":
		return time.Unix(first, 0).UTC().Format(time.RFC3339)
	case typ == "U":
		return time.Unix(first, second).UTC().Format("2006-01-02T15:04:05.000000Z")
	}
	embedded := json.NewDecoder(bytes.NewReader(parts[1].bytes))
	embedded.UseNumber()
	if embedded.Decode(&value) != nil {
		return base64.StdEncoding.EncodeToString(parts[1].bytes)
	}
	return value
}

// guess returns a value of an unknown type as a number, as text, as a message, or in Base64.
func guess(w wireField, depth int) any {
	if w.numeric {
		return int64(w.integer)
	}
	isControl := func(r rune) bool { return r < ' ' && r != '\n' && r != '\t' }
	if utf8.Valid(w.bytes) && !bytes.ContainsFunc(w.bytes, isControl) {
		return string(w.bytes)
	}
	var d decoder
	if object := d.message(w.bytes, nil, depth+1); d.err == nil {
		return object
	}
	return base64.StdEncoding.EncodeToString(w.bytes)
}
