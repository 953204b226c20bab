package server

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/keelson-db/keelson/internal/api/console"
	"github.com/keelson-db/keelson/internal/base/certs"
	"github.com/keelson-db/keelson/internal/base/version"
	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
	"github.com/keelson-db/keelson/internal/raft/peer"
	"github.com/keelson-db/keelson/internal/service/doctor"
	"github.com/keelson-db/keelson/internal/service/maintenance"
)

// maxSelfReportBytes is the size of a report that fits into a response to another member.
const maxSelfReportBytes = 56 << 10

func (s *Server) newConsole() (*console.Handler, error) {
	return console.New(console.Options{
		Member: consoleMember{s}, Metrics: s.metrics.Registry, KV: pb.NewKVClient(s.loopback.conn), Delegation: s.loopback.delegation,
	})
}

// consoleMember implements console.Member.
type consoleMember struct{ s *Server }

// UsersEnabled implements doctor.Cluster.
func (c consoleMember) UsersEnabled() bool { return c.s.data.machine.Auth().View().Enabled() }

// Identify implements console.Member.
func (c consoleMember) Identify(r *http.Request) (root bool, err error) {
	if _, err := c.s.identify(r); err != nil {
		return false, err
	}
	return c.s.authorizeRoot(r) == nil, nil
}

// Members implements doctor.Cluster.
func (c consoleMember) Members() (all []*doctor.Member, self uint64) {
	for _, m := range c.s.data.machine.Members().List() {
		all = append(all, &doctor.Member{ID: uint64(m.ID), Name: m.Name, Learner: m.Learner, Replica: m.Replica, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs})
	}
	return all, c.self()
}

func (c consoleMember) self() uint64 { return uint64(c.s.data.machine.Members().LocalID()) }

// Report implements doctor.Cluster.
func (c consoleMember) Report(ctx context.Context, id uint64) (doctor.SelfReport, error) {
	if id == c.self() {
		return c.s.selfReport()
	}
	body, err := c.request(ctx, id, peer.RequestSelfReport, nil)
	if _, refused := errors.AsType[*peer.RemoteError](err); refused { // an earlier release, which reports less
		st, err := c.s.cluster.requestStatus(ctx, id)
		status := &pb.StatusResponse{Header: &pb.ResponseHeader{MemberId: id, Revision: st.Revision}, RaftAppliedIndex: st.Applied}
		return doctor.SelfReport{Status: status, Version: st.Version, Backups: st.Backups}, err
	}
	if err != nil {
		return doctor.SelfReport{}, err
	}
	return doctor.DecodeSelfReport(body)
}

// Load implements console.Member.
func (c consoleMember) Load(ctx context.Context, id uint64, r *keelsonpb.TopRequest) (top *keelsonpb.TopResponse, err error) {
	if id == c.self() {
		return c.s.services.Top(r), nil
	}
	body, err := json.Marshal(r)
	if err == nil {
		body, err = c.request(ctx, id, peer.RequestLoad, body)
	}
	if err == nil {
		err = json.Unmarshal(body, &top)
	}
	return top, err
}

// request sends a request to another member. Its errors are for people.
func (c consoleMember) request(ctx context.Context, id uint64, kind peer.RequestKind, body []byte) ([]byte, error) {
	if c.s.cluster == nil {
		return nil, maintenance.ErrNoPeers
	}
	response, err := c.s.cluster.mesh.Request(ctx, id, kind, body)
	if _, refused := errors.AsType[*peer.RemoteError](err); err != nil && !refused {
		return nil, fmt.Errorf("it does not answer %s on its peer port", c.s.config.Name)
	}
	return response, err
}

// answerConsole answers what the console of another member asks.
func (s *Server) answerConsole(kind peer.RequestKind, body []byte) ([]byte, error) {
	if kind == peer.RequestLoad {
		var r keelsonpb.TopRequest
		if err := json.Unmarshal(body, &r); err != nil {
			return nil, fmt.Errorf("read a request for the load: %w", err)
		}
		return json.Marshal(s.services.Top(&r))
	}
	report, err := s.selfReport()
	if err != nil {
		return nil, err
	}
	return report.Encode(maxSelfReportBytes)
}

// selfReport returns what doctor's rules need to know about this member.
func (s *Server) selfReport() (doctor.SelfReport, error) {
	members := s.data.machine.Members()
	local, _ := members.Get(members.LocalID())
	r := doctor.SelfReport{
		Status: s.services.Status(), Version: version.Keelson(), Backups: s.backupStatus(), Top: s.services.Top(new(keelsonpb.TopRequest)),
		Certificates: presented(s.clients.tls, local.ClientURLs, s.config.ClientTLS.RequiresClientCert()),
	}
	if s.cluster != nil {
		r.Certificates = append(r.Certificates, presented(s.cluster.peers.tls, local.PeerURLs, s.config.PeerTLS.RequiresClientCert())...)
	}
	families, _ := s.metrics.Registry.Gather() // a collector that fails leaves the others
	err := r.SetMetrics(families)
	return r, err
}

// presented describes the certificate that this member presents at those of some URLs that use TLS. files is nil without TLS.
func presented(files *certs.Reloader, urls []string, asksClients bool) (all []doctor.Certificate) {
	if files == nil {
		return nil
	}
	one := doctor.Certificate{AsksClients: asksClients}
	for _, der := range files.ServerConfig().Certificates[0].Certificate {
		if c, err := x509.ParseCertificate(der); err == nil && (one.NotAfter.IsZero() || c.NotAfter.Before(one.NotAfter)) {
			one.NotAfter = c.NotAfter
		}
	}
	for _, one.URL = range urls {
		if strings.HasPrefix(one.URL, "https://") {
			all = append(all, one)
		}
	}
	return all
}
