package config

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"time"

	"go.yaml.in/yaml/v3"
)

// MaxConfigFileBytes is the maximum size of a config file in bytes.
const MaxConfigFileBytes = 1 << 20

// ErrConfigFileTooLarge is returned for a config file above MaxConfigFileBytes.
var ErrConfigFileTooLarge = fmt.Errorf("the config file is larger than %d bytes", MaxConfigFileBytes)

func readConfigFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, MaxConfigFileBytes+1))
	if err != nil {
		return nil, err
	}
	if len(data) > MaxConfigFileBytes {
		return nil, ErrConfigFileTooLarge
	}
	return data, nil
}

// fillFromFile applies a YAML or JSON file. A key without a value keeps its default. What etcd ignores is recorded in
// in.ignored: unknown keys, all but the last occurrence of a key, and all documents but the first.
func (in *input) fillFromFile(data []byte) error {
	documents, err := readDocuments(data)
	if err != nil || len(documents) == 0 {
		return err
	}
	keys := newFileKeys(in.settings)
	if err := keys.collect(documents[0], ""); err != nil {
		return err
	}
	for _, e := range slices.Concat(documents[1:]...) {
		keys.ignore(e, "", inLaterDocument)
	}
	in.ignored = keys.ignored
	for _, r := range removedSettings() {
		if found := keys.values[r.name]; found != nil {
			value, _ := fileText(r.kind, found) // it is not used, so it may have any form
			in.noteRemoved("key "+r.name, r, value)
		}
	}
	for _, s := range in.settings {
		if err := in.fillOption(keys.values[s.filePath()], s); err != nil {
			return err
		}
	}
	return in.fillAliases(keys.values)
}

// fillOption sets an option to its value in the file, which is nil if there is none.
func (in *input) fillOption(found *yaml.Node, s *setting) error {
	if found == nil {
		return nil
	}
	path, k := s.filePath(), s.value.kind
	if s.name == "auto-compaction-retention" {
		k = kindOther // it may be a number, such as 10_000
	}
	value, err := fileText(k, found)
	if err != nil {
		return fmt.Errorf("key %s: %w", path, err)
	}
	if number, ok := resolve(found); ok && k == kindDuration {
		in.warnOfNanoseconds(path, number)
	}
	s.misread = misreadings(found)
	if value == "" && k != kindText {
		return nil
	}
	if err := s.Set(value); err != nil {
		switch k {
		case kindClusterState:
			return fmt.Errorf("unexpected clusterState %q", value)
		case kindURLs:
			return fmt.Errorf("unexpected error setting up %s: %w", s.name, err)
		case kindGates:
			return err
		}
		return invalidValueError(value, "key "+path, err)
	}
	return nil
}

func (in *input) fillAliases(values map[string]*yaml.Node) error {
	for _, a := range aliases() {
		found := values[a.old]
		if found == nil {
			continue
		}
		value, err := fileText(a.valueIn(in).kind, found)
		if err != nil {
			return fmt.Errorf("key %s: %w", a.old, err)
		}
		if err := a.apply(in, value); err != nil {
			return err
		}
	}
	return nil
}

// warnOfNanoseconds warns about a duration without a unit that is shorter than a millisecond. As in etcd, a plain
// number counts nanoseconds, which the author of such a value probably did not intend.
func (in *input) warnOfNanoseconds(path, number string) {
	if n, _ := strconv.ParseInt(number, 0, 64); n > 0 && n < int64(time.Millisecond) {
		in.warnf(`The key %s is %s nanoseconds: if it should be another unit, write it, as in "%[2]ss" or "%[2]sms".`,
			path, number)
	}
}
