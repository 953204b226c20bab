package kvhttp

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/base/units"
)

// target is what a URL names: a key, or all keys with a prefix, and how to read or write them.
type target struct {
	key      string
	prefix   bool // key is a prefix
	children bool // list one level of the tree of keys below the prefix; implies prefix

	revision int64         // read at this revision; 0 is the current one
	watch    bool          // send changes
	keys     bool          // omit the values
	limit    int64         // maximum number of keys in a page; 0 is unlimited
	after    string        // the page begins after this key
	ttl      time.Duration // the key is deleted after this time; 0 keeps it
	keepTTL  bool          // the key keeps the lease that it has

	history  bool  // send the versions of the key
	before   int64 // only versions below this revision; 0 is all
	from, to int64 // send the changes between these revisions; 0 is the current one

	undoFirst, undoLast int64 // restore the keys that these revisions changed
	preview             bool  // only show what an undo would change
	skipChanged         bool  // an undo leaves out keys that have changed since
}

// parseTarget returns the target of a request. Unknown parameters are errors: without a misspelt one, the request would
// mean something else.
func parseTarget(method, key, rawQuery string) (target, error) {
	t := target{key: key}
	values, err := url.ParseQuery(rawQuery)
	if err != nil {
		return t, newProblem(http.StatusBadRequest, "the query is not valid: %v", err)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		allowed := parametersOf(method)
		if !slices.Contains(allowed, name) {
			return t, newProblem(http.StatusBadRequest, "%s has no parameter %q: it has %s", method, name, strings.Join(allowed, ", "))
		}
		if len(values[name]) > 1 {
			return t, newProblem(http.StatusBadRequest, "the parameter %s is given more than once", name)
		}
		if err := t.set(name, values.Get(name)); err != nil {
			return t, newProblem(http.StatusBadRequest, "the parameter %s is not valid: %v", name, err)
		}
	}
	return t, t.check()
}

func parametersOf(method string) []string {
	switch method {
	case http.MethodPut:
		return []string{"ttl"}
	case http.MethodDelete:
		return []string{"prefix"}
	case http.MethodPost:
		return []string{"prefix", "preview", "skip-changed", "undo"}
	}
	return []string{"after", "before", "children", "from", "history", "keys", "limit", "prefix", "revision", "to", "watch"}
}

func (t *target) set(name, value string) (err error) {
	switch name {
	case "after":
		t.after = value
	case "before":
		t.before, err = units.Revision(value)
	case "children":
		t.children, err = parseSwitch(value)
	case "from":
		t.from, err = units.Revision(value)
	case "history":
		t.history, err = parseSwitch(value)
	case "keys":
		t.keys, err = parseSwitch(value)
	case "limit":
		t.limit, err = parsePositive(value)
	case "prefix":
		t.prefix, err = parseSwitch(value)
	case "preview":
		t.preview, err = parseSwitch(value)
	case "revision":
		t.revision, err = units.Revision(value)
	case "skip-changed":
		t.skipChanged, err = parseSwitch(value)
	case "to":
		t.to, err = units.Revision(value)
	case "ttl":
		if t.keepTTL = value == "keep"; !t.keepTTL {
			t.ttl, err = parseTTL(value)
		}
	case "undo":
		t.undoFirst, t.undoLast, err = units.Revisions(value)
	case "watch":
		t.watch, err = parseSwitch(value)
	}
	return err
}

// check completes the target and returns an error for parameters that do not fit together.
func (t *target) check() error {
	t.prefix = t.prefix || t.children
	switch {
	case t.key == "" && !t.prefix:
		return newProblem(http.StatusBadRequest, "the URL names no key: add one after %s, or ?prefix to list all keys", Path)
	case t.children && (t.watch || t.keys || t.revision != 0):
		return newProblem(http.StatusBadRequest, "children shows the current keys without values: leave out keys, revision and watch")
	case !t.prefix && (t.after != "" || (t.limit != 0 || t.keys && !t.watch) && !t.history && !t.compares()):
		return newProblem(http.StatusBadRequest, "the parameters after, keys and limit are for lists: add prefix")
	case t.watch && (t.limit != 0 || t.after != ""):
		return newProblem(http.StatusBadRequest, "a watch has no pages: leave out after and limit")
	case !strings.HasPrefix(t.after, t.key) && t.after != "":
		return newProblem(http.StatusBadRequest, "the parameter after must begin with the prefix")
	}
	return t.checkHistory()
}

// compares reports whether two revisions are compared.
func (t *target) compares() bool { return t.from != 0 || t.to != 0 }

func (t *target) checkHistory() error {
	current := !t.watch && !t.children && t.revision == 0
	switch {
	case t.history && (t.prefix || t.compares() || !current):
		return newProblem(http.StatusBadRequest, "history is for one key, with the parameters before, keys and limit; from and to compare all keys with a prefix")
	case t.before != 0 && !t.history:
		return newProblem(http.StatusBadRequest, "the parameter before is for the history of a key: add history")
	case t.compares() && !current:
		return newProblem(http.StatusBadRequest, "from and to compare two revisions: leave out children, revision and watch")
	}
	return nil
}

// keyRange returns the first key of the target and the end of its range, as the gRPC services expect them.
func (t *target) keyRange() (key, end []byte) {
	if !t.prefix {
		return []byte(t.key), nil
	}
	key, end = []byte(t.key), []byte(clientv3.GetPrefixRangeEnd(t.key))
	if t.after != "" {
		key = append([]byte(t.after), 0)
	}
	if len(key) == 0 {
		key = []byte{0}
	}
	return key, end
}

// parseSwitch parses a parameter that is usually given without a value.
func parseSwitch(value string) (bool, error) {
	switch value {
	case "", "true":
		return true, nil
	case "false":
		return false, nil
	}
	return false, fmt.Errorf("%q is neither true nor false; the key belongs into the path", value)
}

func parsePositive(value string) (int64, error) {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n <= 0 {
		return 0, fmt.Errorf("%q is not a positive number", value)
	}
	return n, nil
}

func parseTTL(value string) (time.Duration, error) {
	d, err := units.Duration(value, time.Second)
	if err != nil {
		return 0, fmt.Errorf("%w; ttl may also be keep", err)
	}
	if d == 0 {
		return 0, fmt.Errorf("%q is not a duration such as 30s, 10m or 24h, nor keep", value)
	}
	return d, nil
}
