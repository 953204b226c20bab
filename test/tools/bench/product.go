package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// product is a server program under test.
type product struct {
	name     string // as in the table
	slot     string // to distinguish the directories of equal products
	binary   string
	version  string
	profiled bool // its servers serve profiles
}

// The slots of the products.
const (
	slotA = "a"
	slotB = "b"
)

// kineName is the name of kine, which serves a part of etcd's API above a SQL database.
const kineName = "kine"

// releaseProfile lets the compiler optimize Keelson as in a release. The first build takes minutes (docs/internals/decisions/dependencies.md).
const releaseProfile = "-pgo=auto"

// buildProduct builds keelson, etcd or kine with the toolchain that runs the benchmark. Any other name is the path of a
// binary with etcd's flags. Keelson is compiled like a release, unless the run is a quick one.
func buildProduct(ctx context.Context, name, slot, dir string, quick bool) (product, error) {
	p := product{name: name, slot: slot, binary: filepath.Join(dir, slot+"-"+name)}
	switch name {
	case "keelson":
		flags := []string{releaseProfile}
		if quick {
			flags = []string{"-pgo=off"}
		}
		if err := goBuild(ctx, "..", p.binary, "./cmd/keelson", flags...); err != nil {
			return product{}, err
		}
	case "etcd":
		err := goBuild(ctx, "pins/etcd", p.binary, "go.etcd.io/etcd/server/v3")
		if err != nil {
			return product{}, err
		}
	case kineName:
		const pkg = "github.com/k3s-io/kine"
		if err := goBuild(ctx, "pins/"+kineName, p.binary, pkg); err != nil {
			return product{}, err
		}
		list := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Version}}", pkg)
		list.Dir = "pins/" + kineName
		out, err := list.Output()
		if err != nil {
			return product{}, fmt.Errorf("find the version of kine: %w", err)
		}
		p.version = "kine " + strings.TrimSpace(string(out))
		return p, nil
	default:
		path, err := filepath.Abs(name)
		if err != nil {
			return product{}, fmt.Errorf("find binary: %w", err)
		}
		p.name, p.binary = filepath.Base(name), path
	}
	out, err := exec.CommandContext(ctx, p.binary, "--version").Output()
	if err != nil {
		return product{}, fmt.Errorf("ask %s for its version: %w", p.name, err)
	}
	p.version = versionLine(out)
	if name == "keelson" {
		p.version += commit(ctx)
		if !quick {
			p.version += ", compiled like a release"
		}
	}
	return p, nil
}

// hasFlag reports whether the help of the product's server names a flag.
func (p product) hasFlag(ctx context.Context, flag string) bool {
	help, _ := exec.CommandContext(ctx, p.binary, "--name=bench", "--help").CombinedOutput() // exit codes after the help differ
	return strings.Contains(string(help), flag)
}

func goBuild(ctx context.Context, module, output, pkg string, flags ...string) error {
	args := append([]string{"build", "-o", output}, flags...)
	cmd := exec.CommandContext(ctx, "go", append(args, pkg)...)
	cmd.Dir = module
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	return nil
}

// versionLine returns the line with the product's own version from the output of --version. Keelson also prints the
// version of etcd with which it is compatible.
func versionLine(out []byte) string {
	text := strings.TrimSpace(string(out))
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "Keelson") {
			return strings.TrimSpace(line)
		}
	}
	version, _, _ := strings.Cut(text, "\n")
	return version
}

// commit describes the commit of the source tree. It is empty without git or a repository.
func commit(ctx context.Context) string {
	out, err := exec.CommandContext(ctx, "git", "describe", "--always", "--dirty", "--exclude=*").Output()
	if err != nil {
		return ""
	}
	return ", commit " + strings.TrimSpace(string(out))
}
