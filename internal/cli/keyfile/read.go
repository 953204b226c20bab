package keyfile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/keelson-db/keelson/internal/base/textfile"
	"github.com/keelson-db/keelson/internal/cli/yamlerr"
)

// Parse reads a file of keys in any of the supported formats. Values are taken as they are written, whatever type YAML
// would give them: 007 stays "007".
func Parse(data []byte) (*File, error) {
	data = textfile.Decode(data)
	f := &File{Keys: map[string]string{}}
	plain := data
	if !json.Valid(data) && jsonStart.Match(data) {
		plain = withoutComments(data)
	}
	switch {
	case bytes.HasPrefix(bytes.TrimSpace(plain), []byte("[")):
		return f, f.readConsul(plain)
	case etcdctlStart.Match(plain):
		return f, f.readEtcdctl(plain)
	case json.Valid(plain):
		data = withYAMLEscapes(plain)
	}
	var root yaml.Node
	d := yaml.NewDecoder(bytes.NewReader(data))
	err := d.Decode(&root)
	if errors.Is(err, io.EOF) {
		return nil, errors.New("the file is empty")
	}
	if err != nil {
		return nil, fmt.Errorf("%w; keys belong between \"keys:\" and \"complete: true\", "+
			"all indented alike with spaces", yamlerr.Explain(data, err))
	}
	if err := d.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return nil, errors.New("the file has more than one document: import each from a file of its own")
	}
	return f, f.read(root.Content[0])
}

// jsonStart matches a text that begins, after any comments, as JSON does.
var jsonStart = regexp.MustCompile(`^(?:\s|#.*\n)*[/{\[]`)

// jsonExtras matches the comments and trailing commas that people add to JSON. It also matches strings, so that their
// content is not mistaken for a comment.
var jsonExtras = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|(?://|#).*|/\*(?s:.*?)\*/|,\s*[}\]]`)

// withoutComments returns JSON without comments and trailing commas.
func withoutComments(data []byte) []byte {
	for range 2 { // a comment may follow a trailing comma
		data = jsonExtras.ReplaceAllFunc(data, func(match []byte) []byte {
			switch match[0] {
			case '"':
				return match
			case ',':
				return match[1:]
			}
			return bytes.Repeat([]byte("\n"), bytes.Count(match, []byte("\n"))) // lines keep their numbers
		})
	}
	return data
}

// withYAMLEscapes rewrites the strings of valid JSON with escapes that the YAML parser accepts. That parser does not
// understand surrogate pairs.
func withYAMLEscapes(data []byte) (out []byte) {
	for {
		at := bytes.IndexByte(data, '"')
		if at < 0 {
			return append(out, data...)
		}
		var s string
		d := json.NewDecoder(bytes.NewReader(data[at:]))
		_ = d.Decode(&s) // the JSON is valid
		out = strconv.AppendQuote(append(out, data[:at]...), s)
		data = data[at+int(d.InputOffset()):]
	}
}

func (f *File) add(key, value string) error {
	if _, twice := f.Keys[key]; twice {
		return fmt.Errorf("the key %q appears twice", key)
	}
	if key == "" {
		return errors.New("a key is empty")
	}
	f.Keys[key] = value
	return nil
}

func decode(s string) (string, error) {
	data, err := base64.StdEncoding.DecodeString(s)
	return string(data), err
}

// scalar returns the text of a scalar node, or the decoded content of a {base64: ...} mapping.
func scalar(n *yaml.Node) (string, error) {
	switch {
	case n.Kind == yaml.MappingNode && len(n.Content) == 2 && n.Content[0].Value == "base64" &&
		n.Content[1].Kind == yaml.ScalarNode:
		return decode(n.Content[1].Value)
	case n.Kind != yaml.ScalarNode, n.Style&yaml.TaggedStyle != 0 && n.Tag != "!!str":
		return "", errors.New("expected text or {base64: ...}: put the value in quotes, or in a block after |")
	}
	return n.Value, nil
}

// each calls do for every member of a mapping. It adds the line number to an error that has none yet.
func each(n *yaml.Node, do func(name string, value *yaml.Node) error) error {
	if n.Kind != yaml.MappingNode {
		return fmt.Errorf("line %d: expected names with values, as \"keelson keys export\" writes them", n.Line)
	}
	for pair := range slices.Chunk(n.Content, 2) {
		name, err := scalar(pair[0])
		if err == nil {
			err = do(name, pair[1])
		}
		if err != nil && !strings.HasPrefix(err.Error(), "line ") {
			err = fmt.Errorf("line %d: %w", pair[0].Line, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *File) read(root *yaml.Node) error {
	complete, seen := false, map[string]bool{}
	err := each(root, func(name string, n *yaml.Node) (err error) {
		if seen[name] {
			return fmt.Errorf("%q appears twice", name)
		}
		seen[name] = true
		// "complete: true" proves that nothing was cut off only if it comes last. In the flow style, as in JSON, the
		// closing brace proves that, so the fields may come in any order.
		complete = complete && root.Style&yaml.FlowStyle != 0
		switch name {
		case "prefix":
			f.Prefix = new(string)
			*f.Prefix, err = scalar(n)
		case "cluster":
			f.Cluster, err = scalar(n)
		case "revision":
			f.Revision, err = strconv.ParseInt(strings.TrimSuffix(n.Value, ".0"), 10, 64)
			if err != nil {
				err = fmt.Errorf("the revision %q is not a whole number", n.Value)
			}
		case "complete":
			err = n.Decode(&complete)
		case "keys", "base64_keys":
			err = f.readKeys(n, name == "base64_keys")
		default:
			err = fmt.Errorf("unknown field %q: keys belong below \"keys:\", indented", name)
		}
		return err
	})
	if err != nil || f.Prefix == nil {
		return err
	}
	if !complete {
		return errors.New("the file has a prefix but does not end with \"complete: true\", " +
			"so it may have been cut off: export it again")
	}
	for _, key := range f.Sorted() {
		if !strings.HasPrefix(key, *f.Prefix) {
			return fmt.Errorf("the key %q does not begin with the file's prefix %q", key, *f.Prefix)
		}
	}
	return nil
}

func (f *File) readKeys(n *yaml.Node, encoded bool) error {
	return each(n, func(key string, n *yaml.Node) error {
		value, err := scalar(n)
		if err == nil && encoded {
			key, err = decode(key)
		}
		if err != nil {
			return err
		}
		return f.add(key, value)
	})
}
