package config

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
)

// fileFlags returns the flags whose value is the path of a file, or a list of them.
func fileFlags() []string {
	return []string{
		"cert-file", "key-file", "trusted-ca-file", "client-cert-file", "client-key-file", "client-crl-file",
		"peer-cert-file", "peer-key-file", "peer-trusted-ca-file", "peer-client-cert-file", "peer-client-key-file",
		"peer-crl-file",
		"discovery-cert", "discovery-key", "discovery-cacert", "audit-log", "log-outputs",
	}
}

// resolvePaths expands a leading ~ in all paths. etcd takes ~ literally and misreads some YAML values (see
// misreadings), so an existing member may have its name or its data under etcd's reading. That reading then stays in
// use.
func (in *input) resolvePaths(binaryName string, machine host) error {
	in.keepListedName()
	data, member := in.byName["data-dir"], in.byName["name"]
	if data.text == "" && len(member.misread) > 0 {
		// The default directory is derived from the name, so it has the same misreadings.
		data.replace(member.text + dataDirSuffix(binaryName))
		data.misread = nil
		for _, text := range member.misread {
			data.misread = append(data.misread, text+dataDirSuffix(binaryName))
		}
	}
	for _, name := range []string{"data-dir", "wal-dir"} {
		if err := in.resolveDirectory(in.byName[name], machine); err != nil {
			return err
		}
	}
	for _, name := range fileFlags() {
		s := in.byName[name]
		paths := []string{s.text}
		if s.value.kind == kindList {
			paths = splitList(s.text)
		}
		for i, path := range paths {
			expanded, err := expandHome(path, machine)
			if err == nil && expanded != path && !machine.holdsData(path) {
				paths[i] = expanded
				s.replace(strings.Join(paths, ","))
			}
		}
	}
	return nil
}

// keepListedName switches to etcd's misreading of the member's name if --initial-cluster lists only that spelling.
func (in *input) keepListedName() {
	name := in.byName["name"]
	listed, err := ParseInitialCluster(in.raw.initialCluster)
	if err != nil || listed[name.text] != nil {
		return
	}
	if i := slices.IndexFunc(name.misread, func(text string) bool { return listed[text] != nil }); i >= 0 {
		in.warnf("The member is called %s, as initial-cluster lists it and as etcd reads the name %s: "+
			"write the same name in both keys.", name.misread[i], name.text)
		name.replace(name.misread[i])
		name.misread = nil
	}
}

// resolveDirectory decides which directory a flag names when etcd would read its value differently. The directory that
// holds data wins; if none does, the value is taken as the user meant it. It is an error if several hold data.
func (in *input) resolveDirectory(s *setting, machine host) error {
	intended, err := expandHome(s.text, machine)
	others := s.misread
	if intended != s.text {
		others = []string{s.text}
	}
	others = slices.DeleteFunc(slices.Clone(others), func(dir string) bool { return !machine.holdsData(dir) })
	if len(others) == 0 {
		s.replace(intended)
		if err != nil {
			return fmt.Errorf("--%s: %w; write the whole path", s.name, err)
		}
		return nil
	}
	if machine.holdsData(intended) {
		others = append(others, intended)
	}
	if len(others) > 1 {
		return fmt.Errorf("%s %s can mean %s or %s, and both hold data: set %[1]s to the path of the one to use",
			s.name, s.text, shellSafe(others[0]), shellSafe(others[1]))
	}
	in.warnf("The directory %s stays in use, because it holds data and etcd reads %s %s that way: "+
		"set %[2]s to its absolute path.", shellSafe(others[0]), s.name, s.text)
	s.replace(others[0])
	return nil
}

// shellSafe spells a relative path so that a shell does not expand a leading ~.
func shellSafe(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return "." + string(filepath.Separator) + path
}

// expandHome replaces a leading ~ or ~USER with the home directory. Like a shell, it leaves the path unchanged if the
// user is unknown.
func expandHome(path string, machine host) (string, error) {
	first, rest, _ := strings.Cut(filepath.ToSlash(path), "/")
	name, ok := strings.CutPrefix(first, "~")
	if !ok {
		return path, nil
	}
	home, err := machine.homeDir(name)
	switch {
	case err == nil:
		return filepath.Join(home, rest), nil
	case name != "":
		return path, nil
	}
	return "", fmt.Errorf("the home directory in %s is not known: %w", path, err)
}

// homeDir returns the home directory of a user, or of the current one if name is empty.
func homeDir(name string) (string, error) {
	find := func() (*user.User, error) { return user.Lookup(name) }
	if name == "" {
		if home, err := os.UserHomeDir(); err == nil {
			return home, nil
		}
		find = user.Current // systemd sets no HOME for root
	}
	u, err := find()
	if err != nil {
		return "", err
	}
	return u.HomeDir, nil
}

// holdsData reports whether a path exists and is not an empty directory.
func holdsData(path string) bool {
	if _, err := os.Stat(path); err != nil {
		return false
	}
	entries, err := os.ReadDir(path)
	return err != nil || len(entries) > 0
}
