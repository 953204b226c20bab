// Package keyfile writes keys and values as YAML or JSON for people, and reads such files and the exports of Consul and
// etcdctl.
//
// Goroutines: none. Limits: a file is held in memory.
package keyfile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// File is a set of keys.
type File struct {
	Prefix   *string // if set, the file claims to hold every key with this prefix, and no other
	Cluster  string  // the ID of the cluster that the keys were exported from
	Revision int64   // the revision at which they were exported
	Keys     map[string]string
}

// isText reports whether a text passes through editors and terminals unchanged.
func isText(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool {
		return r != '\n' && r != '\t' && !strconv.IsPrint(r)
	})
}

// text is a string that is written as {base64: ...} if it is binary.
type text string

func encode(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }

// MarshalJSON implements json.Marshaler.
func (t text) MarshalJSON() ([]byte, error) {
	if !isText(string(t)) {
		return json.Marshal(map[string]string{"base64": encode(string(t))})
	}
	return []byte(strconv.Quote(string(t))), nil // printable text has only escapes that JSON shares
}

// MarshalYAML implements yaml.Marshaler.
func (t text) MarshalYAML() (any, error) {
	s := string(t)
	if !isText(s) {
		return map[string]string{"base64": encode(s)}, nil
	}
	style := yaml.DoubleQuotedStyle
	if strings.Contains(s, "\n") && strings.TrimSpace(s) == strings.TrimSuffix(s, "\n") && s != "\n" {
		style = yaml.LiteralStyle
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Style: style, Value: s}, nil
}

// document is a file as it is written. Complete comes last, so a file that was cut off lacks it.
type document struct {
	Prefix     *text           `json:"prefix,omitempty" yaml:"prefix,omitempty"`
	Cluster    string          `json:"cluster" yaml:"cluster"`
	Revision   int64           `json:"revision" yaml:"revision"`
	Keys       map[string]text `json:"keys" yaml:"keys"`
	Base64Keys map[string]text `json:"base64_keys,omitempty" yaml:"base64_keys,omitempty"`
	Complete   bool            `json:"complete" yaml:"complete"`
}

func (f *File) document() document {
	d := document{(*text)(f.Prefix), f.Cluster, f.Revision, map[string]text{}, map[string]text{}, true}
	for key, value := range f.Keys {
		if isText(key) && !strings.ContainsAny(key, "\n\t") {
			d.Keys[key] = text(value)
		} else {
			d.Base64Keys[encode(key)] = text(value)
		}
	}
	return d
}

// Sorted returns the keys in order.
func (f *File) Sorted() []string { return slices.Sorted(maps.Keys(f.Keys)) }

// JSON returns the file in JSON.
func (f *File) JSON() ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err := e.Encode(f.document())
	return b.Bytes(), err
}

// YAML returns the file in YAML.
func (f *File) YAML() ([]byte, error) {
	var b bytes.Buffer
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	if err := e.Encode(f.document()); err != nil {
		return nil, err
	}
	err := e.Close()
	return b.Bytes(), err
}
