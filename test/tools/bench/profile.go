package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// profileNodes is the number of functions in the summary of a profile.
const profileNodes = "60"

// profiler writes processor profiles of the servers to a directory. They cost the servers a few percent.
type profiler struct {
	dir  string
	rows []*rowProfile
}

// rowProfile has the profiles of one product in one row.
type rowProfile struct {
	row, product string
	files        []string
	perOp        []float64 // server CPU per operation in µs, by block
}

// of returns the profiles of a product in a row, which may be new.
func (p *profiler) of(row, product string) *rowProfile {
	for _, r := range p.rows {
		if r.row == row && r.product == product {
			return r
		}
	}
	r := &rowProfile{row: row, product: product}
	p.rows = append(p.rows, r)
	return r
}

// profileTo lets the run write profiles of all products that serve them to a directory.
func (r *run) profileTo(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("make a directory for profiles: %w", err)
	}
	r.profiler = &profiler{dir: dir}
	r.a.profiled, r.b.profiled = true, r.b.name != kineName
	return nil
}

// profiled runs the measurement of a row. With -profile, it also profiles the servers from its start for loadTime and
// writes a summary of all profiles of the row so far, and the table of all rows by part.
func (r *run) profiled(
	ctx context.Context, row string, servers []*server, measure func() (measurement, error),
) (measurement, error) {
	return r.profiledFor(ctx, row, r.loadTime(), servers, measure)
}

// profiledFor is profiled with profiles of the given length.
func (r *run) profiledFor(
	ctx context.Context, row string, span time.Duration, servers []*server, measure func() (measurement, error),
) (measurement, error) {
	if r.profiler == nil || !servers[0].product.profiled {
		return measure()
	}
	var group errgroup.Group
	profile := r.profiler.of(row, servers[0].product.name)
	name := filepath.Join(r.profiler.dir, row+"-"+strings.ReplaceAll(profile.product, " ", "-"))
	for _, s := range servers {
		path := fmt.Sprintf("%s-%d.pprof", name, len(profile.files))
		profile.files = append(profile.files, path)
		group.Go(func() error { return s.profile(ctx, span, path) })
	}
	m, err := measure()
	if failed := group.Wait(); err == nil {
		err = failed
	}
	if err != nil {
		return m, err
	}
	profile.perOp = append(profile.perOp, m.figures()[serverCPU.name])
	if err := summarizeProfiles(ctx, name+".txt", profile.files); err != nil {
		return m, err
	}
	return m, writeParts(filepath.Join(r.profiler.dir, "parts.md"), r.profiler.rows)
}

// profile writes a processor profile of a server to a file.
func (s *server) profile(ctx context.Context, span time.Duration, path string) error {
	data, err := s.get(ctx, fmt.Sprintf("/debug/pprof/profile?seconds=%d", int(span.Seconds())))
	if err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o644)
}

// get returns the body of a server's HTTP resource.
func (s *server) get(ctx context.Context, path string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.config.tls.scheme()+s.address+path, nil)
	if err != nil {
		return nil, err
	}
	reply, err := (&http.Transport{TLSClientConfig: s.config.tls.config(), DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return nil, fmt.Errorf("get %s of %s: %w", path, s.product.name, err)
	}
	defer func() { _ = reply.Body.Close() }()
	data, err := io.ReadAll(reply.Body)
	if err == nil && reply.StatusCode != http.StatusOK {
		err = fmt.Errorf("get %s of %s: %s: %s", path, s.product.name, reply.Status, data)
	}
	return data, err
}

// summarizeProfiles writes the functions that used most processor time: by their own time, then by that with all
// functions that they called.
func summarizeProfiles(ctx context.Context, path string, profiles []string) error {
	var text []byte
	for _, order := range []string{"-flat", "-cum"} {
		args := append([]string{"tool", "pprof", "-top", order, "-nodecount=" + profileNodes}, profiles...)
		out, err := exec.CommandContext(ctx, "go", args...).Output()
		if err != nil {
			return fmt.Errorf("summarize profiles: %w", err)
		}
		text = append(append(text, out...), '\n')
	}
	return os.WriteFile(path, text, 0o644)
}
