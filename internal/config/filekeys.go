package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// The sections of a config file for TLS, with the dot that follows them in a path.
const (
	clientSection = "client-transport-security."
	peerSection   = "peer-transport-security."
)

// Reasons for which a key is ignored.
const (
	unknownKey      = "is unknown"
	repeatedKey     = "is replaced by a later one"
	inLaterDocument = "is in a second YAML document"
)

// fileKeys sorts the entries of a config file into values and ignored keys. Paths have dots between the levels and are
// in lower case, because etcd ignores the case.
type fileKeys struct {
	known    map[string]bool
	sections map[string]bool // the keys that contain other keys
	// options holds the options that a file can set, indexed by letters(path) and by letters(flag name).
	options map[string]*option

	values  map[string]*yaml.Node // by path; keys with a null value are left out
	ignored []ignoredSetting
}

func newFileKeys(settings []*setting) *fileKeys {
	k := &fileKeys{
		known:    map[string]bool{},
		sections: map[string]bool{},
		options:  map[string]*option{},
		values:   map[string]*yaml.Node{},
	}
	add := func(path string) {
		k.known[path] = true
		for i, c := range path {
			if c == '.' {
				k.sections[path[:i]] = true
			}
		}
	}
	for _, s := range settings {
		if path := s.filePath(); path != "" {
			add(path)
			k.options[letters(path)], k.options[letters(s.name)] = &s.option, &s.option
		}
	}
	for _, a := range aliases() {
		add(a.old)
	}
	for _, r := range removedSettings() {
		add(r.name)
	}
	return k
}

// letters normalizes a key, so that client-cert-auth, --client-cert-auth, ETCD_CLIENT_CERT_AUTH and ClientCertAuth all
// compare equal.
func letters(key string) string {
	return strings.TrimPrefix(strings.NewReplacer("-", "", "_", "", " ", "").Replace(strings.ToLower(key)), "etcd")
}

// collect records each entry of a section as a value or as an ignored key. section is empty for the top level, and
// otherwise ends with a dot.
func (k *fileKeys) collect(entries []fileEntry, section string) error {
	last := map[string]int{}
	for i, e := range entries {
		last[strings.ToLower(e.key)] = i
	}
	for i, e := range entries {
		name := strings.ToLower(e.key)
		path := section + name
		switch {
		case !k.known[path] && !k.sections[path], strings.Contains(name, "."):
			k.ignore(e, section, unknownKey)
		case entries[last[name]].key != e.key:
			return fmt.Errorf("key %s occurs twice, in different case: keep one", path)
		case last[name] != i:
			k.ignore(e, section, repeatedKey)
		case isNull(e.value):
		case k.known[path]:
			k.values[path] = e.value
		case e.value.Kind != yaml.MappingNode:
			return fmt.Errorf("invalid %s: expected keys and values below it", path)
		default:
			if err := k.collect(entriesOf(e.value), path+"."); err != nil {
				return err
			}
		}
	}
	return nil
}

// ignore records an entry that has no effect. For a mapping, it records each of the entries inside instead.
func (k *fileKeys) ignore(e fileEntry, section, reason string) {
	if e.value.Kind == yaml.MappingNode && len(e.value.Content) > 0 {
		for _, inner := range entriesOf(e.value) {
			k.ignore(inner, section+e.key+".", reason)
		}
		return
	}
	s := ignoredSetting{
		what:   fmt.Sprintf("key %q in line %d %s", section+e.key, e.line, reason),
		advice: "keep one of them",
	}
	s.meant = k.meant(section + e.key)
	if s.meant != nil {
		value, err := fileText(s.meant.value.kind, e.value)
		if err != nil {
			value = "?" // not empty, so that lacksProtection does not take the key for unset
		}
		s.value = value
	}
	switch {
	case reason == inLaterDocument:
		s.advice = "remove the line with --- above it"
	case reason == unknownKey && s.meant == nil:
		s.advice = `"keelson server --help" lists the settings`
	case reason == unknownKey:
		s.advice = "did you mean " + placeOf(s.meant) + "?"
	}
	k.ignored = append(k.ignored, s)
}

// meant returns the option that a misspelled or misplaced key most likely stands for, or nil if none is close enough.
// Among equally close options it prefers the one that fits the section in which the key was found.
func (k *fileKeys) meant(path string) *option {
	path = letters(path)
	i := strings.LastIndexByte(path, '.') + 1
	section, name := path[:i], path[i:]
	candidates := []string{path, name, letters(clientSection) + name}
	switch {
	case strings.Contains(section, "discovery"):
		candidates = []string{path, name, "discovery" + name}
	case strings.Contains(section, "peer"):
		candidates = []string{letters(peerSection) + name, "peer" + name, name}
	case strings.Contains(section, "client"):
		candidates = []string{letters(clientSection) + name, name, "client" + name}
	}
	best, fewest := "", max(1, len(name)/lettersPerTypo)+1
	known := slices.Sorted(maps.Keys(k.options))
	for _, candidate := range candidates {
		for _, spelling := range known {
			if max(len(candidate)-len(spelling), len(spelling)-len(candidate)) >= fewest {
				continue // the edit distance is at least the difference in length
			}
			if n := editDistance(candidate, spelling); n < fewest {
				best, fewest = spelling, n
			}
		}
	}
	return k.options[best]
}

// placeOf says where an option is in a config file.
func placeOf(o *option) string {
	path := o.filePath()
	if i := strings.LastIndexByte(path, '.'); i >= 0 {
		return path[i+1:] + " in the section " + path[:i]
	}
	return path
}
