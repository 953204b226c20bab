package envelope

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
)

const (
	// dataKeyLife is how long a data key is used for new data, so that a key management system can change its key too.
	dataKeyLife = 24 * time.Hour
	// checkInterval is how often Run checks whether the first key has changed.
	checkInterval = time.Second
	// wrapRetry is how long Run waits after a failure to wrap a new data key.
	wrapRetry = time.Minute
	// maxUnwrapped is how many unwrapped data keys are remembered (count).
	maxUnwrapped = 1024
)

// NoKeyError is returned (wrapped) for encrypted data if none of the given keys can decrypt it. It says which key is missing.
type NoKeyError struct{ text string }

// Error implements error.
func (e *NoKeyError) Error() string { return e.text }

// IsNoKey reports whether an error is, or wraps, a NoKeyError.
func IsNoKey(err error) bool {
	_, ok := errors.AsType[*NoKeyError](err)
	return ok
}

// DataKey encrypts data.
type DataKey struct {
	Key     []byte // 32 bytes
	Wrapped []byte // the key as it is stored beside the data, at most maxWrappedBytes
}

// Keys are the key-encryption keys of an operator. The nil value has none.
type Keys struct {
	sources []source
	current atomic.Pointer[DataKey] // for new data; nil before the first use
	failing atomic.Bool             // see Failing

	wrapping sync.Mutex // held while a data key is wrapped or unwrapped, so that a command runs once; guards the fields up to retry
	version  string     // of the first source when it wrapped current
	since    time.Time  // when it did
	failure  error      // of the last attempt to replace current; nil if it succeeded
	retry    time.Time  // when the next attempt may be made after a failure

	mu        sync.Mutex        // guards unwrapped; held for a few instructions
	unwrapped map[string][]byte // data keys by their wrapped form
}

// Parse parses a list of keys, separated by commas:
//
//	file:///etc/keelson/key            a file with keys in base64, one per line
//	command:/etc/keelson/key-command   a program that wraps and unwraps data keys
//
// It returns nil for an empty text, and uses neither files nor commands yet.
func Parse(text string) (*Keys, error) {
	k := &Keys{unwrapped: map[string][]byte{}}
	for _, part := range strings.Split(text, ",") {
		part = strings.TrimSpace(part)
		if part == "" {
			continue
		}
		path, isFile := strings.CutPrefix(part, "file://")
		words, isCommand := strings.CutPrefix(part, "command:")
		program := strings.Fields(words)
		switch {
		case isFile && filepath.IsAbs(filepath.FromSlash(path)):
			k.sources = append(k.sources, keyFile(filepath.FromSlash(path)))
		case isCommand && len(program) > 0:
			k.sources = append(k.sources, command{program, commandTimeout})
		default:
			return nil, fmt.Errorf("%q names no key: write file:///etc/keelson/key or command:/etc/keelson/key-command", part)
		}
	}
	if len(k.sources) == 0 {
		return nil, nil
	}
	return k, nil
}

// Check reads the files with keys. It runs no command.
func (k *Keys) Check() error {
	if k == nil {
		return nil
	}
	for _, s := range k.sources {
		if _, err := s.version(); err != nil {
			return err
		}
	}
	return nil
}

// DataKey returns the data key for new data. The first call wraps one. Later ones need neither files nor commands, so new data
// can be written while these fail.
func (k *Keys) DataKey(ctx context.Context) (*DataKey, error) {
	if d := k.current.Load(); d != nil {
		return d, nil
	}
	k.wrapping.Lock()
	defer k.wrapping.Unlock()
	if k.current.Load() == nil {
		if err := k.renew(ctx); err != nil {
			return nil, err
		}
	}
	return k.current.Load(), nil
}

// renew replaces the data key for new data. The caller holds wrapping.
func (k *Keys) renew(ctx context.Context) error {
	version, err := k.sources[0].version()
	if err != nil {
		return err
	}
	fresh := &DataKey{Key: make([]byte, keyBytes)}
	rand.Read(fresh.Key)
	if fresh.Wrapped, err = k.sources[0].wrap(ctx, fresh.Key); err != nil {
		return err
	}
	k.remember(fresh.Wrapped, fresh.Key)
	k.version, k.since = version, time.Now()
	k.current.Store(fresh)
	return nil
}

// Failing reports whether the keys cannot be used at present, so that a server with them may not start again. It needs Run, which
// logs the reason.
func (k *Keys) Failing() bool { return k != nil && k.failing.Load() }

// Run replaces the data key for new data when the first key has changed, and after dataKeyLife, until the context is done.
func (k *Keys) Run(ctx context.Context, log *slog.Logger) error {
	if k == nil {
		return nil
	}
	for range ctxtime.Ticks(ctx, checkInterval) {
		changed, err := k.refresh(ctx)
		if ctx.Err() != nil {
			return nil
		}
		switch failed := k.failing.Swap(err != nil); {
		case err != nil && !failed:
			log.Error("the encryption key cannot be used: this server may not start again, and new data is encrypted with the previous key", "key", k.String(), "err", err)
		case err == nil && failed:
			log.Info("the encryption key can be used again", "key", k.String())
		}
		if changed {
			log.Info("new data is encrypted with a new data key", "key", k.sources[0].String())
		}
	}
	return nil
}

// refresh checks the keys as a start does, and renews the data key if it is time for that.
func (k *Keys) refresh(ctx context.Context) (changed bool, err error) {
	if err := k.Check(); err != nil || k.current.Load() == nil {
		return false, err
	}
	k.wrapping.Lock()
	defer k.wrapping.Unlock()
	version, err := k.sources[0].version()
	if err != nil || version == k.version && time.Since(k.since) < dataKeyLife {
		return false, err
	}
	if time.Now().Before(k.retry) {
		return false, k.failure
	}
	if k.failure = k.renew(ctx); k.failure != nil {
		k.retry = time.Now().Add(wrapRetry)
	}
	return k.failure == nil, k.failure
}

// Unwrap returns a data key that was stored beside the data. The error is a NoKeyError if no key has wrapped it.
func (k *Keys) Unwrap(ctx context.Context, wrapped []byte) ([]byte, error) {
	if k == nil {
		return nil, k.missing(wrapped)
	}
	if key := k.remembered(wrapped); key != nil {
		return key, nil
	}
	k.wrapping.Lock()
	defer k.wrapping.Unlock()
	if key := k.remembered(wrapped); key != nil {
		return key, nil
	}
	key, _, err := k.ask(ctx, wrapped)
	if err == nil {
		k.remember(wrapped, key)
	}
	return key, err
}

// ask returns a data key from the first source that unwraps it, and the index of that source.
func (k *Keys) ask(ctx context.Context, wrapped []byte) (key []byte, source int, failed error) {
	for i, s := range k.sources {
		key, err := s.unwrap(ctx, wrapped)
		if err == nil {
			return key, i, nil
		}
		if !errors.Is(err, errOtherKey) {
			failed = errors.Join(failed, err)
		}
	}
	return nil, 0, cmp.Or(failed, k.missing(wrapped))
}

// String returns the sources of the keys, as Parse reads them.
func (k *Keys) String() string {
	var names []string
	for _, s := range k.sources {
		names = append(names, s.String())
	}
	return strings.Join(names, ",")
}

func (k *Keys) remembered(wrapped []byte) []byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.unwrapped[string(wrapped)]
}

func (k *Keys) remember(wrapped, key []byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.unwrapped) >= maxUnwrapped {
		clear(k.unwrapped)
	}
	k.unwrapped[string(wrapped)] = key
}

// missing returns the error for data whose data key none of the keys has wrapped.
func (k *Keys) missing(wrapped []byte) error {
	by, add := "a command", "command:PROGRAM, with the program that the servers use"
	if len(wrapped) > keyIDBytes && wrapped[0] == wrappedByFile {
		by, add = fmt.Sprintf("the key %x", wrapped[1:1+keyIDBytes]), "file:///PATH, with the file that has this key"
	}
	given := "no key is given"
	if k != nil {
		given = "it is not in " + k.String()
	}
	return &NoKeyError{fmt.Sprintf("the data is encrypted with %s, and %s: add --encryption-key=%s; nothing else can decrypt it", by, given, add)}
}
