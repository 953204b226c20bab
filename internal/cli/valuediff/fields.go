package valuediff

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"
)

const (
	// maxJSONBytes and maxYAMLBytes are the largest values that are compared field by field (bytes). They trade a more
	// readable difference against memory. The limit for YAML is lower, because its parser needs several hundred bytes
	// for each number.
	maxJSONBytes = 2 << 20
	maxYAMLBytes = 256 << 10
	// maxDepth is how deep the objects and lists of such a value may be nested.
	maxDepth = 32
)

// anchorOrAlias matches what may be an anchor or an alias of YAML.
var anchorOrAlias = regexp.MustCompile(`[&*][\w-]+`)

// parse decodes a JSON or YAML value. ok is false if the value is invalid, exceeds a limit, or is a plain string or
// number, which has no fields to compare.
func parse(value []byte) (decoded any, ok bool) {
	if len(value) <= maxYAMLBytes && !hasAlias(value) {
		var err error
		value, err = yaml.YAMLToJSONStrict(value)
		if err != nil {
			return nil, false
		}
	}
	if len(value) > maxJSONBytes || !json.Valid(value) {
		return nil, false
	}
	decoder := json.NewDecoder(bytes.NewReader(value))
	decoder.UseNumber() // large numbers keep their digits
	if err := decoder.Decode(&decoded); err != nil {
		return nil, false
	}
	levels := depth(decoded)
	return decoded, levels > 0 && levels <= maxDepth
}

// hasAlias reports whether a text may contain a YAML alias. Such a text is not parsed as YAML, because aliases can
// expand a few bytes into gigabytes.
func hasAlias(text []byte) bool {
	anchors := map[string]bool{}
	for _, name := range anchorOrAlias.FindAll(text, -1) {
		if name[0] == '&' {
			anchors[string(name[1:])] = true
		} else if anchors[string(name[1:])] {
			return true
		}
	}
	return false
}

// depth returns how deep objects and lists are nested in a value.
func depth(value any) (levels int) {
	switch value := value.(type) {
	case map[string]any:
		for _, member := range value {
			levels = max(levels, depth(member))
		}
	case []any:
		for _, item := range value {
			levels = max(levels, depth(item))
		}
	default:
		return 0
	}
	return levels + 1
}

// fields adds the fields below a path that differ.
func (d *difference) fields(path string, before, after any) {
	path = shorten(path)
	if old, ok := before.(map[string]any); ok {
		if value, ok := after.(map[string]any); ok {
			d.members(path, old, value)
			return
		}
	}
	if old, ok := before.([]any); ok {
		if value, ok := after.([]any); ok {
			d.items(path, old, value)
			return
		}
	}
	if !reflect.DeepEqual(before, after) {
		d.addFunc(func() string { return path + ": " + encode(before) + " → " + encode(after) })
	}
}

// field adds a field that only one of the values has.
func (d *difference) field(sign, path string, value any) {
	d.addFunc(func() string { return sign + path + ": " + encode(value) })
}

func (d *difference) members(path string, before, after map[string]any) {
	all := maps.Clone(before)
	maps.Copy(all, after)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		old, was := before[name]
		value, is := after[name]
		at := strings.TrimPrefix(path+"."+name, ".")
		switch {
		case !was:
			d.field("+ ", at, value)
		case !is:
			d.field("- ", at, old)
		default:
			d.fields(at, old, value)
		}
	}
}

// items compares lists. Items that are the same at the beginning and at the end are skipped, so that one more item in
// the middle is one difference.
func (d *difference) items(path string, before, after []any) {
	start := 0
	for start < min(len(before), len(after)) && reflect.DeepEqual(before[start], after[start]) {
		start++
	}
	end := 0
	for end < min(len(before), len(after))-start &&
		reflect.DeepEqual(before[len(before)-1-end], after[len(after)-1-end]) {
		end++
	}
	old, value := before[start:len(before)-end], after[start:len(after)-end]
	for i := range max(len(old), len(value)) {
		at := path + "[" + strconv.Itoa(start+i) + "]"
		switch {
		case i >= len(old):
			d.field("+ ", at, value[i])
		case i >= len(value):
			d.field("- ", at, old[i])
		default:
			d.fields(at, old[i], value[i])
		}
	}
}

// encode returns a value in JSON on one line.
func encode(value any) string {
	var b strings.Builder
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return fmt.Sprint(value) // not expected: the value came from a decoder
	}
	return strings.TrimSuffix(b.String(), "\n")
}
