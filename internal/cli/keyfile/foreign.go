package keyfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
)

// etcdctlStart matches the output of "etcdctl get -w json", also with its fields sorted.
var etcdctlStart = regexp.MustCompile(`^\s*\{\s*"(?:header|count|kvs|more)"`)

// readConsul reads the output of "consul kv export".
func (f *File) readConsul(data []byte) error {
	var list []struct {
		Key   string
		Flags uint64
		Value json.RawMessage
	}
	if err := json.Unmarshal(data, &list); err != nil {
		return fmt.Errorf("this is not a valid output of \"consul kv export\": %w", err)
	}
	for _, e := range list {
		var value []byte
		if err := json.Unmarshal(e.Value, &value); err != nil {
			return fmt.Errorf("the key %q has no \"value\" in Base64, as \"consul kv export\" writes it", e.Key)
		}
		if e.Flags != 0 {
			return fmt.Errorf("the key %q has flags, which Keelson does not store: "+
				"set them to 0 in the file to import it without them", e.Key)
		}
		if err := f.add(e.Key, string(value)); err != nil {
			return err
		}
	}
	return nil
}

// readEtcdctl reads the output of "etcdctl get -w json".
func (f *File) readEtcdctl(data []byte) error {
	type pair struct{ Key, Value []byte }
	var r struct {
		Kvs   []pair
		More  bool
		Count int
	}
	err := json.Unmarshal(data, &r)
	switch {
	case err != nil:
		return fmt.Errorf("this is not a valid output of \"etcdctl get -w json\": %w", err)
	case r.More || len(r.Kvs) == 0 && r.Count > 0:
		return errors.New("etcdctl has not printed all keys: run it without --limit and --count-only")
	case len(r.Kvs) > 0 && !slices.ContainsFunc(r.Kvs, func(p pair) bool { return len(p.Value) > 0 }):
		return errors.New("etcdctl has printed no values: run it without --keys-only")
	}
	for _, p := range r.Kvs {
		if err := f.add(string(p.Key), string(p.Value)); err != nil {
			return err
		}
	}
	return nil
}
