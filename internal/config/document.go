package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	etcdyaml "sigs.k8s.io/yaml"
	yaml11 "sigs.k8s.io/yaml/goyaml.v2"

	"github.com/keelson-db/keelson/internal/base/textfile"
)

// fileEntry is a key of a config file with its value. YAML aliases in the place of the value are already followed.
type fileEntry struct {
	key   string
	line  int
	value *yaml.Node
}

// readDocuments parses a YAML or JSON file and returns the entries of each of its documents.
func readDocuments(data []byte) ([][]fileEntry, error) {
	data = textfile.Decode(data)
	var documents [][]fileEntry
	// Each document is decoded twice. etcd's decoder rejects input that decoding into nodes does not check, such as an
	// alias that contains itself. The nodes keep the line numbers and the original spelling of the values.
	checked := yaml11.NewDecoder(bytes.NewReader(data))
	nodes := yaml.NewDecoder(bytes.NewReader(data))
	for {
		err := checked.Decode(new(any))
		if errors.Is(err, io.EOF) {
			return documents, nil
		}
		if err != nil {
			return nil, err
		}
		var document yaml.Node
		if err := nodes.Decode(&document); err != nil {
			return nil, err
		}
		root := document.Content[0]
		if root.Kind != yaml.MappingNode && !isNull(root) {
			return nil, errors.New("expected keys and values")
		}
		documents = append(documents, entriesOf(root))
	}
}

// entriesOf returns the entries of a mapping in their order, followed by those that "<<" merges into it.
func entriesOf(mapping *yaml.Node) []fileEntry {
	var entries []fileEntry
	var merged []*yaml.Node
	for pair := range slices.Chunk(mapping.Content, 2) {
		key, value := pair[0], dealias(pair[1])
		switch {
		case key.Tag != "!!merge":
			entries = append(entries, fileEntry{key.Value, key.Line, value})
		case value.Kind == yaml.SequenceNode:
			merged = append(merged, value.Content...)
		default:
			merged = append(merged, value)
		}
	}
	for _, other := range merged {
		for _, e := range entriesOf(dealias(other)) {
			if !slices.ContainsFunc(entries, func(own fileEntry) bool { return own.key == e.key }) {
				entries = append(entries, e)
			}
		}
	}
	return entries
}

func dealias(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isNull(n *yaml.Node) bool { return n.Tag == "!!null" }

// fileText converts a value of a file to the text of a flag. Text stays as it is written; numbers and booleans may have
// any spelling of YAML 1.1, as in etcd.
func fileText(k kind, value *yaml.Node) (string, error) {
	switch {
	case isNull(value):
		return "", nil
	case value.Kind == yaml.SequenceNode:
		return listText(k, value)
	case value.Kind != yaml.ScalarNode:
		return "", errors.New("expected one value, got something else")
	}
	resolved, ok := resolve(value)
	switch {
	case !ok, k == kindText, k == kindList:
		return value.Value, nil
	case k == kindDuration:
		nanoseconds, err := strconv.ParseInt(resolved, 10, 64)
		if err != nil {
			return "", fmt.Errorf("expected whole nanoseconds, got %s", value.Value)
		}
		return time.Duration(nanoseconds).String(), nil
	}
	return resolved, nil
}

func listText(k kind, sequence *yaml.Node) (string, error) {
	if k != kindList && k != kindURLs && k != kindOrigins {
		return "", errors.New("expected one value, got a list")
	}
	parts := make([]string, 0, len(sequence.Content))
	for _, item := range sequence.Content {
		part, err := fileText(kindText, dealias(item))
		if err != nil {
			return "", err
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ","), nil
}

// resolve returns the number or boolean that a scalar stands for in YAML 1.1, spelled as in JSON. ok is false if the
// scalar is a string.
func resolve(value *yaml.Node) (resolved string, ok bool) {
	if value.Kind != yaml.ScalarNode || value.Style != 0 && value.Tag == "!!str" {
		return "", false
	}
	encoded, err := etcdyaml.YAMLToJSON([]byte(value.Value))
	resolved = string(encoded)
	if err != nil || resolved == "null" {
		return "", false
	}
	return resolved, resolved == "true" || resolved == "false" || json.Unmarshal(encoded, new(float64)) == nil
}

// misreadings returns the strings that etcd and earlier releases read in place of a scalar's text. They parse it as
// YAML 1.1 first, so 007 becomes "7" and no becomes "false".
func misreadings(value *yaml.Node) []string {
	resolved, ok := resolve(value)
	if !ok {
		return nil
	}
	texts := []string{resolved}
	var byEtcd string // can differ from resolved, because etcd rounds floats to 32 bits
	err := etcdyaml.Unmarshal([]byte(value.Value), &byEtcd)
	if err == nil && byEtcd != resolved {
		texts = append(texts, byEtcd)
	}
	return slices.DeleteFunc(texts, func(text string) bool { return text == value.Value })
}
