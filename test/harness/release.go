package harness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// releaseEnv is the path of the server of another release, for tests of upgrades.
const releaseEnv = "KEELSON_TEST_RELEASE"

// Release is an earlier state of the source whose data must keep opening.
type Release struct {
	Revision string // a commit or a tag
	Version  string // what its server reports
}

// Level2Release returns the release with feature level 2, which has no tag.
func Level2Release() Release { return Release{"40c7a0f9e4bb25c795f6d0cb525914fb0e9f57b2", "0.0.2"} }

// Level4Release returns the release with feature level 4, which has no tag.
func Level4Release() Release { return Release{"b2b17ab775b38e7eefc06589b89f43a6f1aa9707", "0.0.4"} }

// Level5Release returns the release with feature level 5, which has no tag.
func Level5Release() Release { return Release{"c46ceb348816400f598cb83ecd73af55c1a73a62", "0.0.5"} }

// LastRelease returns the path of the server from which an upgrade to the present source starts: the binary in
// KEELSON_TEST_RELEASE, or a build of the newest release tag before the present commit, or else of Level4Release.
func LastRelease(t testing.TB) string {
	t.Helper()
	if ready := os.Getenv(releaseEnv); ready != "" {
		return ready
	}
	if tag, err := releaseTag(t.Context(), "."); err == nil {
		return Release{tag, strings.TrimPrefix(tag, "v")}.Server(t)
	}
	return Level4Release().Server(t)
}

// Server returns the path of the release's server, which it builds once from git's history. Without that history it skips
// the test.
func (r Release) Server(t testing.TB) string {
	t.Helper()
	module, err := moduleDir()
	if err != nil {
		t.Fatal(err)
	}
	root, bin := filepath.Dir(module), filepath.Join(module, "bin")
	unlock, err := lockFile(filepath.Join(bin, ".lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer unlock()
	out := filepath.Join(bin, "keelson-"+r.Version)
	if _, err := os.Stat(out); err == nil {
		return out // a release never changes
	}
	if _, err := git(t.Context(), root, "cat-file", "-e", r.Revision+"^{commit}"); err != nil {
		t.Skipf("it needs a build of %s, which is not in the history of this checkout (git fetch --unshallow): %v", r.Revision, err)
	}
	source := filepath.Join(t.TempDir(), "source")
	if _, err := git(t.Context(), root, "clone", "--quiet", "--shared", "--no-checkout", root, source); err != nil {
		t.Fatal(err)
	}
	if _, err := git(t.Context(), source, "checkout", "--quiet", r.Revision); err != nil {
		t.Fatal(err)
	}
	// The package has one of two paths, and the linker ignores the other.
	linker := fmt.Sprintf("-ldflags=-w -X %[1]s/version.release=%[2]s -X %[1]s/base/version.release=%[2]s", "github.com/keelson-db/keelson/internal", r.Version)
	if err := goBuild(source, out, "./cmd/keelson", "-buildvcs=false", "-trimpath", linker); err != nil {
		t.Fatal(err)
	}
	return out
}

// releaseTag returns the newest tag of a release, such as v0.1.0, before the present commit. The present commit may
// itself be the next release. Pre-releases do not count.
func releaseTag(ctx context.Context, root string) (string, error) {
	return git(ctx, root, "describe", "--tags", "--abbrev=0", "--match", "v[0-9]*", "--exclude", "*-*", "HEAD^")
}

// git runs a git command in a directory and returns its output without the final newline.
func git(ctx context.Context, dir string, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, "git", append([]string{"-C", dir}, args...)...).CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, text)
	}
	return text, nil
}
