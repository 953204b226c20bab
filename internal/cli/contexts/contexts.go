// Package contexts stores named connections to clusters in a per-user file, and detects the connection settings of a
// Kubernetes control-plane node. It starts no goroutines.
package contexts

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/keelson-db/keelson/internal/base/textfile"
	"github.com/keelson-db/keelson/internal/cli/yamlerr"
)

// PathVariable is the environment variable that overrides the path of the file.
const PathVariable = "KEELSON_CONTEXTS_FILE"

// Context describes how to reach one cluster. Its keys are named after the flags. It never holds a password.
type Context struct {
	Endpoints  []string `yaml:"endpoints" json:"endpoints"`
	CACert     string   `yaml:"cacert,omitempty" json:"cacert,omitempty"`
	Cert       string   `yaml:"cert,omitempty" json:"cert,omitempty"`
	Key        string   `yaml:"key,omitempty" json:"key,omitempty"`
	SkipVerify bool     `yaml:"insecure-skip-tls-verify,omitempty" json:"insecure_skip_tls_verify,omitempty"`
	User       string   `yaml:"user,omitempty" json:"user,omitempty"`
}

// File is the file with a user's contexts.
type File struct {
	Path     string             `yaml:"-"`
	Current  string             `yaml:"current"`
	Contexts map[string]Context `yaml:"contexts"`

	document yaml.Node // the parsed file, which Save writes back so that the user's comments survive
}

// Load reads the user's file. A missing file, or a missing home directory, has no contexts.
func Load() (*File, error) {
	f := &File{Path: os.Getenv(PathVariable)}
	if dir, err := os.UserConfigDir(); f.Path == "" && err == nil {
		f.Path = filepath.Join(dir, "keelson", "contexts.yaml")
	}
	data, err := os.ReadFile(f.Path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		// The default file is optional if its directory is out of reach, for example because the home directory is
		// another user's after su.
		_, dirErr := os.Stat(filepath.Dir(f.Path))
		if dirErr == nil || os.Getenv(PathVariable) != "" {
			return nil, fmt.Errorf("read the contexts: %w", err)
		}
	}
	if err := f.parse(textfile.Decode(data)); err != nil {
		return nil, fmt.Errorf("the contexts in %s are not valid: %w\nCorrect the file, or give --endpoints",
			f.Path, err)
	}
	return f, nil
}

func (f *File) parse(text []byte) error {
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	if err := d.Decode(f); err != nil && !errors.Is(err, io.EOF) {
		return yamlerr.Explain(text, err)
	}
	var more any
	if err := d.Decode(&more); !errors.Is(err, io.EOF) && more != nil {
		return errors.New("there is a second document after ---")
	}
	for _, name := range f.Names() {
		if c := f.Contexts[name]; len(c.Endpoints) == 0 || slices.Contains(c.Endpoints, "") {
			return fmt.Errorf("the context %q lacks an endpoint", name)
		}
	}
	if err := yaml.Unmarshal(text, &f.document); err != nil {
		return err
	}
	if len(f.document.Content) == 0 { // the file is empty or has only comments, which are kept
		f.document = yaml.Node{
			Kind:        yaml.DocumentNode,
			HeadComment: strings.TrimSpace(string(text)),
			Content:     []*yaml.Node{{}},
		}
	}
	return nil
}

// Names returns the names of the contexts in order.
func (f *File) Names() []string { return slices.Sorted(maps.Keys(f.Contexts)) }

// Get returns a context, with relative paths resolved against the directory of the file.
func (f *File) Get(name string) (Context, error) {
	c, ok := f.Contexts[name]
	if !ok {
		return c, fmt.Errorf("there is no context %q in %s: "+
			"\"keelson context list\" prints the names, and \"keelson context use\" chooses one", name, f.Path)
	}
	for _, path := range []*string{&c.CACert, &c.Cert, &c.Key} {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(filepath.Dir(f.Path), *path)
		}
	}
	return c, nil
}

// Put adds or replaces a context. Save writes the change.
func (f *File) Put(name string, c Context) error {
	if f.Contexts == nil {
		f.Contexts = map[string]Context{}
	}
	f.Contexts[name] = c
	return field(field(f.document.Content[0], "contexts"), name).Encode(c)
}

// Use makes a context the current one; "" chooses none. Save writes the change.
func (f *File) Use(name string) {
	f.Current = name
	field(f.document.Content[0], "current").SetString(name)
}

// Remove removes a context. If it was the current one, none is current afterwards. Save writes the change.
func (f *File) Remove(name string) {
	delete(f.Contexts, name)
	all := field(f.document.Content[0], "contexts")
	if i := slices.Index(all.Content, field(all, name)); i > 0 {
		all.Content = slices.Delete(all.Content, i-1, i+1)
	}
	if f.Current == name {
		f.Use("")
	}
}

// field returns the value of a key in a mapping, and adds the key if it is missing. An empty node becomes a mapping.
func field(mapping *yaml.Node, key string) *yaml.Node {
	if len(mapping.Content) == 0 {
		mapping.Kind, mapping.Tag, mapping.Value, mapping.Style = yaml.MappingNode, "", "", 0
	}
	for i := 0; i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return mapping.Content[i+1]
		}
	}
	name, value := new(yaml.Node), new(yaml.Node)
	name.SetString(key)
	mapping.Content = append(mapping.Content, name, value)
	return value
}

// Save replaces the file atomically. A symbolic link to it stays a link.
func (f *File) Save() error {
	if f.Path == "" {
		return fmt.Errorf("there is no home directory for the contexts: name a file with %s", PathVariable)
	}
	var text bytes.Buffer
	e := yaml.NewEncoder(&text)
	e.SetIndent(2)
	// The text is parsed again, so that a file that Load would reject is never written.
	encodeErr := errors.Join(e.Encode(&f.document), e.Close())
	if err := errors.Join(encodeErr, new(File).parse(text.Bytes())); err != nil {
		return fmt.Errorf("%s was not changed, because it would not be valid: %w", f.Path, err)
	}
	path := f.Path
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	next, err := os.CreateTemp(filepath.Dir(path), ".contexts-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(next.Name()) }() // it is gone after the rename
	_, err = next.Write(text.Bytes())
	if err := errors.Join(err, next.Sync(), next.Close()); err != nil {
		return err
	}
	return os.Rename(next.Name(), path)
}
