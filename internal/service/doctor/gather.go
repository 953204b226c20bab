package doctor

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/base/ctxtime"
	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// maxMetricsBytes limits the size of a member's metrics; they have about 100 KB.
const maxMetricsBytes = 16 << 20

// readyTimeout limits the wait for /readyz, which a member without a leader keeps waiting.
const readyTimeout = 2 * time.Second

// Options configures Gather.
type Options struct {
	Client *clientv3.Client
	// Status requests the status of the member at an address. Its error says why the member does not answer.
	Status func(ctx context.Context, endpoint string) (*clientv3.StatusResponse, error)
	// Top requests the load of the member at an address. It may fail: only root may see it.
	Top func(ctx context.Context, endpoint string) (*keelsonpb.TopResponse, error)
	// Endpoints are the addresses that the operator has given, as URLs. They take precedence over those that the
	// members advertise.
	Endpoints []string
	// TLS is the configuration for URLs with https://; nil means the default one.
	TLS *tls.Config
	// Interval is the time between the two samples of the metrics, and Timeout limits each request.
	Interval, Timeout time.Duration
}

// Gather collects the facts. It takes Options.Interval and a little more. It fails only if no member returns the member
// list; facts that are missing otherwise are listed in the report.
func Gather(ctx context.Context, o Options) (*Facts, error) {
	g := &gatherer{o, map[uint64]string{}}
	g.resolveEndpoints(ctx)
	f := new(Facts)
	if err := g.members(ctx, f); err != nil {
		return nil, err
	}
	forEach(f.Members, func(m *Member) {
		m.First, m.MetricsErr = g.sample(ctx, m)
		for _, u := range slices.Concat(m.ClientURLs, m.PeerURLs) {
			if c, ok := g.certificate(ctx, u); ok {
				m.Certificates = append(m.Certificates, c)
			}
		}
	})
	if !ctxtime.Sleep(ctx, o.Interval) {
		return nil, context.Cause(ctx)
	}
	forEach(f.Members, func(m *Member) {
		if m.First != nil {
			m.Last, m.MetricsErr = g.sample(ctx, m)
		}
		g.status(ctx, m)
	})
	g.authentication(ctx, f)
	f.Now = time.Now()
	return f, nil
}

// forEach calls do for all elements at the same time and waits for the calls.
func forEach[T any](all []T, do func(T)) {
	var group sync.WaitGroup
	for _, one := range all {
		group.Go(func() { do(one) })
	}
	group.Wait()
}

type gatherer struct {
	Options
	reached map[uint64]string // addresses of Options.Endpoints, by the ID of the member that answers there
}

// resolveEndpoints finds out which members answer at the addresses that the operator has given.
func (g *gatherer) resolveEndpoints(ctx context.Context) {
	var mu sync.Mutex
	forEach(g.Endpoints, func(endpoint string) {
		if s, err := g.Status(ctx, endpoint); err == nil {
			mu.Lock()
			defer mu.Unlock()
			g.reached[s.Header.GetMemberId()] = endpoint
		}
	})
}

// members reads the member list, which needs no leader.
func (g *gatherer) members(ctx context.Context, f *Facts) error {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	r, err := g.Client.MemberList(ctx, clientv3.WithSerializable())
	if err != nil {
		return fmt.Errorf("list the members: %w", err)
	}
	for _, m := range r.Members {
		f.Members = append(f.Members, &Member{
			ID: m.ID, Name: m.Name, Learner: m.IsLearner, Replica: keelsonpb.IsReplica(m), PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs,
		})
	}
	return nil
}

// addresses returns the addresses at which a member may answer, the best one first.
func (g *gatherer) addresses(m *Member) []string {
	if endpoint, ok := g.reached[m.ID]; ok {
		return []string{endpoint}
	}
	return m.ClientURLs
}

// status requests the status of a member at its addresses until it answers.
func (g *gatherer) status(ctx context.Context, m *Member) {
	m.Err = errors.New("it has not published a client URL")
	for _, endpoint := range g.addresses(m) {
		s, err := g.Status(ctx, endpoint)
		if err == nil && s.Header.GetMemberId() != m.ID {
			err = fmt.Errorf("another member answers at %s: %x", endpoint, s.Header.GetMemberId())
		}
		if m.Err = err; err == nil {
			m.Status, m.Version, m.Backups = s, version.Of((*pb.StatusResponse)(s)), keelsonpb.BackupsOf((*pb.StatusResponse)(s))
			if top, err := g.Top(ctx, endpoint); err == nil {
				m.Top = top
			}
			if !m.Learner || m.Replica { // a learner is never ready
				m.NotReady = g.whyNotReady(ctx, endpoint)
			}
			return
		}
	}
}

// sample reads the metrics of a member, and its clock.
func (g *gatherer) sample(ctx context.Context, m *Member) (s *Metrics, err error) {
	err = errors.New("it has not published a client URL")
	for _, endpoint := range g.addresses(m) {
		began := time.Now()
		if s, err = g.metrics(ctx, endpoint); err != nil {
			continue
		}
		m.compareClock(s, began, time.Since(began))
		return s, nil
	}
	return nil, err
}

// compareClock sets Clock from metrics, unless it is known better. The member has read its clock at some time during the request.
func (m *Member) compareClock(s *Metrics, began time.Time, took time.Duration) {
	if clock := s.value("keelson_time_seconds", ""); clock > 0 && (!m.Clock.Known || took/2 < m.Clock.Error) {
		theirs := time.Unix(0, int64(clock*1e9))
		m.Clock = Offset{Known: true, By: theirs.Sub(began.Add(took / 2)), Error: took / 2}
	}
}

func (g *gatherer) metrics(ctx context.Context, endpoint string) (*Metrics, error) {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	response, err := g.get(ctx, endpoint, "/metrics")
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers %s", response.Request.URL, response.Status)
	}
	return parseMetrics(time.Now(), io.LimitReader(response.Body, maxMetricsBytes))
}

// whyNotReady returns the first check of /readyz that fails, or "".
func (g *gatherer) whyNotReady(ctx context.Context, endpoint string) string {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	response, err := g.get(ctx, endpoint, "/readyz")
	if err != nil {
		return "" // other rules know why a member is slow
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusServiceUnavailable {
		return ""
	}
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxMetricsBytes))
	for line := range strings.Lines(string(body)) {
		if failed, ok := strings.CutPrefix(line, "[-]"); ok {
			return strings.TrimSpace(failed)
		}
	}
	return response.Status
}

func (g *gatherer) get(ctx context.Context, endpoint, path string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(endpoint, "/")+path, nil)
	if err != nil {
		return nil, err
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: g.TLS, DisableKeepAlives: true}}
	return client.Do(r)
}

// certificate returns the certificate that a member presents at one of its URLs.
func (g *gatherer) certificate(ctx context.Context, address string) (c Certificate, ok bool) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "https" {
		return c, false
	}
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if g.TLS != nil {
		config = g.TLS.Clone()
	}
	own := config.Certificates
	config.Certificates = nil
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		c.AsksClients = true
		if len(own) > 0 {
			return &own[0], nil
		}
		return new(tls.Certificate), nil
	}
	config.InsecureSkipVerify = true // nothing is sent, and a certificate that has expired is a finding
	config.VerifyConnection = func(state tls.ConnectionState) error {
		c.URL, c.NotAfter, ok = address, earliestEnd(state), true
		return nil
	}
	dialer := tls.Dialer{Config: config}
	conn, err := dialer.DialContext(ctx, "tcp", u.Host)
	if err == nil {
		_ = conn.Close()
	}
	return c, ok // the member may refuse this client after it has presented its certificate
}

// earliestEnd returns when the first certificate of a chain expires.
func earliestEnd(state tls.ConnectionState) (end time.Time) {
	for _, c := range state.PeerCertificates {
		if end.IsZero() || c.NotAfter.Before(end) {
			end = c.NotAfter
		}
	}
	return end
}

func (g *gatherer) authentication(ctx context.Context, f *Facts) {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	if r, err := g.Client.AuthStatus(ctx); err == nil {
		f.AuthKnown, f.AuthEnabled = true, r.Enabled
	}
}
