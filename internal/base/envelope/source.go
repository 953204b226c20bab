package envelope

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/keelson-db/keelson/internal/base/textfile"
)

const (
	// keyBytes is the length of all keys, which are keys of AES-256.
	keyBytes = 32
	// keyIDBytes is the length of the ID of a key from a file.
	keyIDBytes = 8
	// commandTimeout is how long a command may take to wrap or unwrap a data key.
	commandTimeout = 30 * time.Second
	// maxWrappedBytes is the maximum size of a wrapped data key (bytes). It fits into the header of a segment of the raft log.
	maxWrappedBytes = 2048
	// forbiddenMode are the permissions that a file with keys must not have: any for other users, and writing for the group.
	forbiddenMode fs.FileMode = 0o027
)

// The first byte of a wrapped data key says what has wrapped it.
const (
	wrappedByFile    = 'f'
	wrappedByCommand = 'c'
)

// errOtherKey is returned by unwrap for a data key that another source has wrapped.
var errOtherKey = errors.New("another key has wrapped it")

// source wraps and unwraps data keys.
type source interface {
	// version returns a text that changes when new data keys should be wrapped by another key than before.
	version() (string, error)
	wrap(ctx context.Context, dataKey []byte) ([]byte, error)
	unwrap(ctx context.Context, wrapped []byte) ([]byte, error)
	// String returns the source as in the flag.
	String() string
}

// keyFile is a file with keys of 32 bytes in base64, one per line. The first one wraps.
type keyFile string

// String implements source.
func (f keyFile) String() string { return "file://" + filepath.ToSlash(string(f)) }

// kek is a key-encryption key with its ID.
type kek struct {
	id   [keyIDBytes]byte
	aead cipher.AEAD
}

func newKEK(key []byte) (k kek, err error) {
	sum := sha256.Sum256(append([]byte("keelson key id"), key...))
	copy(k.id[:], sum[:])
	block, err := aes.NewCipher(key)
	if err == nil {
		k.aead, err = cipher.NewGCMWithRandomNonce(block)
	}
	return k, err
}

// read returns the keys in the file, at least one.
func (f keyFile) read() ([]kek, error) {
	path := string(f)
	// The suggested command appends to the file, so it cannot destroy a key if it is run on the wrong machine.
	restore := fmt.Sprintf("put the file back from your copy, because no other key decrypts the data; "+
		"only if nothing is encrypted yet, create one with: (umask 077; openssl rand -base64 32 >> %s)", path)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no encryption key at %s: %s", path, restore)
	}
	if err != nil {
		return nil, fmt.Errorf("read the encryption key: %w", err)
	}
	if mode := info.Mode().Perm(); mode&forbiddenMode != 0 && runtime.GOOS != "windows" {
		return nil, fmt.Errorf("other users can read or change the encryption key %s (mode %04o): run chmod 600 %s", path, mode, path)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the encryption key: %w", err)
	}
	var keys []kek
	for n, line := range strings.Split(string(textfile.Decode(content)), "\n") {
		line = withoutComment(line)
		if line == "" {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(line)
		if err != nil || len(key) != keyBytes {
			return nil, fmt.Errorf("line %d of %s is not an encryption key of %d bytes in base64: "+
				"correct the line, or put # before it if it is a comment; "+
				"keep a copy of the file, because data may be encrypted with its keys", n+1, path, keyBytes)
		}
		k, err := newKEK(key)
		if err != nil {
			return nil, err
		}
		keys = append(keys, k)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%s has no encryption key: %s", path, restore)
	}
	return keys, nil
}

// withoutComment returns a line of a key file without its comment and surrounding blanks. A comment begins with #, with
// ; or with // as a separate word, since base64 can contain two slashes.
func withoutComment(line string) string {
	if i := strings.IndexAny(line, "#;"); i >= 0 {
		line = line[:i]
	}
	words := strings.Fields(line)
	if i := slices.Index(words, "//"); i >= 0 {
		words = words[:i]
	}
	return strings.Join(words, " ")
}

func (f keyFile) version() (string, error) {
	keys, err := f.read()
	if err != nil {
		return "", err
	}
	return hex.EncodeToString(keys[0].id[:]), nil
}

func (f keyFile) wrap(_ context.Context, dataKey []byte) ([]byte, error) {
	keys, err := f.read()
	if err != nil {
		return nil, err
	}
	head := append([]byte{wrappedByFile}, keys[0].id[:]...)
	return keys[0].aead.Seal(head, nil, dataKey, head), nil
}

func (f keyFile) unwrap(_ context.Context, wrapped []byte) ([]byte, error) {
	if len(wrapped) < 1+keyIDBytes || wrapped[0] != wrappedByFile {
		return nil, errOtherKey
	}
	keys, err := f.read()
	if err != nil {
		return nil, err
	}
	head, sealed := wrapped[:1+keyIDBytes], wrapped[1+keyIDBytes:]
	for _, k := range keys {
		if bytes.Equal(k.id[:], head[1:]) {
			key, err := k.aead.Open(nil, nil, sealed, head)
			if err != nil {
				err = fmt.Errorf("%w: its data key does not belong to key %x", ErrDamaged, k.id)
			}
			return key, err
		}
	}
	return nil, errOtherKey
}

// command is a program that wraps and unwraps data keys. It is called with the further argument "wrap" or "unwrap", gets the data key or what
// wrap has printed on its standard input, and prints the result.
type command struct {
	args    []string      // the program and its arguments
	timeout time.Duration // how long it may take
}

// String implements source.
func (c command) String() string { return "command:" + strings.Join(c.args, " ") }

func (c command) version() (string, error) { return c.String(), nil }

// wrap also unwraps the result: what is encrypted with a data key that cannot be unwrapped is lost.
func (c command) wrap(ctx context.Context, dataKey []byte) ([]byte, error) {
	out, err := c.run(ctx, "wrap", dataKey)
	if err != nil {
		return nil, err
	}
	if len(out) == 0 || len(out) >= maxWrappedBytes {
		return nil, fmt.Errorf("%q printed %d bytes instead of a wrapped key of at most %d bytes", c.line("wrap"), len(out), maxWrappedBytes-1)
	}
	wrapped := append([]byte{wrappedByCommand}, out...)
	again, err := c.unwrap(ctx, wrapped)
	if err == nil && !bytes.Equal(again, dataKey) {
		err = errors.New("it printed another key")
	}
	if err != nil {
		return nil, fmt.Errorf("%q cannot unwrap what %q has printed, so nothing is encrypted with this key: %w", c.line("unwrap"), c.line("wrap"), err)
	}
	return wrapped, nil
}

func (c command) unwrap(ctx context.Context, wrapped []byte) ([]byte, error) {
	if len(wrapped) == 0 || wrapped[0] != wrappedByCommand {
		return nil, errOtherKey
	}
	out, err := c.run(ctx, "unwrap", wrapped[1:])
	if err == nil && len(out) != keyBytes {
		err = fmt.Errorf("%q printed %d bytes instead of the %d bytes that \"wrap\" has got", c.line("unwrap"), len(out), keyBytes)
	}
	return out, err
}

func (c command) line(action string) string { return strings.Join(c.args, " ") + " " + action }

func (c command) run(ctx context.Context, action string, input []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.timeout, fmt.Errorf("it has not ended after %v", c.timeout))
	defer cancel()
	run := exec.CommandContext(ctx, c.args[0], append(slices.Clone(c.args[1:]), action)...)
	var out, problem bytes.Buffer
	run.Stdin, run.Stdout, run.Stderr, run.WaitDelay = bytes.NewReader(input), &out, &problem, time.Second
	err := run.Run()
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("the command for the encryption key, %q, has failed: %w: %s", c.line(action), err, strings.TrimSpace(problem.String()))
	}
	return out.Bytes(), nil
}
