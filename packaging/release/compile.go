package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// toolchain is the version of Go that compiles a release. Another version results in other bytes. The go command
// fetches it if it is not installed.
const toolchain = "go1.26.8"

// target is a platform that a release has a binary for.
type target struct {
	os, arch string // as Go names them
	arm      string // version of 32-bit ARM
}

// allTargets returns all platforms. The binary for Windows has no server.
func allTargets() []target {
	return []target{
		{os: "linux", arch: "amd64"},
		{os: "linux", arch: "arm64"},
		{os: "linux", arch: "arm", arm: "7"},
		{os: "darwin", arch: "arm64"},
		{os: "darwin", arch: "amd64"},
		{os: "windows", arch: "amd64"},
	}
}

// String returns the platform as it appears in file names, for example linux-armv7.
func (t target) String() string {
	if t.arm != "" {
		return t.os + "-" + t.arch + "v" + t.arm
	}
	return t.os + "-" + t.arch
}

// binary returns the path of the binary for t.
func (r *release) binary(t target) string {
	name := fmt.Sprintf("keelson-%s-%s", r.version, t)
	if t.os == "windows" {
		name += ".exe"
	}
	return filepath.Join(r.out, name)
}

// profile is a processor profile of a server under the loads of the benchmark. The compiler optimizes what it shows to
// be called often (docs/internals/decisions/dependencies.md).
const profile = "cmd/keelson/default.pgo"

// compile builds the binary for t.
func (r *release) compile(t target) error {
	linker := "-ldflags=-s -w -X github.com/keelson-db/keelson/internal/base/version.release=" + r.version
	c := exec.Command("go", "build", linker, "-pgo="+profile, "-o", r.binary(t), "./cmd/keelson")
	c.Dir, c.Stdout, c.Stderr = r.root, os.Stdout, os.Stderr
	c.Env = append(os.Environ(), "GOTOOLCHAIN="+toolchain, "GOFLAGS=-trimpath", "GOWORK=off", "GOEXPERIMENT=", "CGO_ENABLED=0",
		"GOOS="+t.os, "GOARCH="+t.arch, "GOARM="+t.arm, "GOAMD64=v1", "GOARM64=v8.0")
	if err := c.Run(); err != nil {
		return fmt.Errorf("compile for %s: %w", t, err)
	}
	return nil
}
