package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// startTimeout is the timeout from the start of a process to its first answered read.
const startTimeout = 3 * time.Minute

// stopTimeout is the timeout for the exit of a server after SIGTERM.
const stopTimeout = 60 * time.Second

// readyPoll is the pause between two reads from a starting server. It limits the precision of start-up times.
const readyPoll = 2 * time.Millisecond

// absentKey is a key that never exists.
const absentKey = "absent"

// quotaBytes is the backend quota given to both servers: etcd's default of 2 GiB would end long runs.
const quotaBytes = "8589934592"

// memberConfig is the configuration of a member.
type memberConfig struct {
	name           string
	dir            string
	client, peer   string       // host:port
	initialCluster string       // value of --initial-cluster; empty for a member that joins
	flags          []string     // additional flags
	syncDelay      *syncDelayer // delays its syncs, unless nil
	tls            *identity    // nil means plain text
	datastore      string       // URL of the SQL database in which servers without peers keep their data
}

// server is one running process of a product.
type server struct {
	product product
	config  memberConfig
	address string
	cmd     *exec.Cmd
	ended   chan struct{} // closed when the process has exited
	dir     string        // data directory
	log     string        // path of the file with its output
	started time.Time
	token   string // authentication token of new connections
}

// launch starts a member and returns at once. The end of the context kills it.
func launch(ctx context.Context, p product, at memberConfig) (*server, error) {
	s := &server{
		product: p, config: at, address: at.client, dir: at.dir, log: at.dir + ".log", ended: make(chan struct{}),
	}
	log, err := os.Create(s.log)
	if err != nil {
		return nil, fmt.Errorf("create server log: %w", err)
	}
	defer func() { _ = log.Close() }() // the process has its own copy
	if p.profiled {
		at.flags = append(slices.Clip(at.flags), "--enable-pprof")
	}
	s.cmd = exec.CommandContext(ctx, p.binary, append(p.arguments(at), at.flags...)...)
	s.cmd.Stdout, s.cmd.Stderr = log, log
	s.cmd.Dir = filepath.Dir(at.dir)
	// The server must end with the benchmark.
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	s.started = time.Now()
	if at.syncDelay == nil {
		err = s.cmd.Start()
	} else {
		err = at.syncDelay.start(s.cmd)
	}
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", p.name, err)
	}
	go func() {
		_ = s.cmd.Wait() // see alive
		close(s.ended)
	}()
	return s, nil
}

// arguments returns the flags for a member.
func (p product) arguments(at memberConfig) []string {
	if p.name == kineName {
		return []string{"--listen-address", at.client, "--endpoint", at.datastore, "--metrics-bind-address", "0"}
	}
	all := []string{
		"--name", at.name, "--data-dir", at.dir,
		"--listen-client-urls", at.tls.scheme() + at.client, "--advertise-client-urls", at.tls.scheme() + at.client,
		"--quota-backend-bytes", quotaBytes, "--log-level", "error",
	}
	if at.datastore != "" {
		return append(all, "--datastore", at.datastore)
	}
	if at.initialCluster != "" {
		all = append(all, "--initial-cluster", at.initialCluster)
	}
	return append(all, "--listen-peer-urls", at.tls.scheme()+at.peer, "--initial-advertise-peer-urls", at.tls.scheme()+at.peer)
}

// startReady starts a product as a cluster of one member on free loopback ports. It returns the time from the start of
// the process to the first linearizable read.
func startReady(ctx context.Context, p product, dir string, flags ...string) (*server, time.Duration, error) {
	free, err := freeAddresses(2)
	if err != nil {
		return nil, 0, err
	}
	s, err := launch(ctx, p, memberConfig{
		name: "bench", dir: dir, client: free[0], peer: free[1], initialCluster: "bench=http://" + free[1], flags: flags,
	})
	if err != nil {
		return nil, 0, err
	}
	took, err := s.awaitRead()
	if err != nil {
		s.kill()
		return nil, 0, err
	}
	return s, took, nil
}

// awaitRead waits until a linearizable read succeeds, and returns the time since the start of the process.
func (s *server) awaitRead() (time.Duration, error) { return s.awaitReadWithin(startTimeout) }

func (s *server) awaitReadWithin(limit time.Duration) (time.Duration, error) {
	deadline := s.started.Add(limit)
	var last error
	for time.Now().Before(deadline) {
		if err := s.alive(); err != nil {
			return 0, err
		}
		if _, last = s.revision(); last == nil {
			return time.Since(s.started), nil
		}
		time.Sleep(readyPoll)
	}
	return 0, fmt.Errorf("%s did not answer within %v: %w; its log says:\n%s", s.product.name, limit, last, s.logTail())
}

// alive returns an error if the process has exited.
func (s *server) alive() error {
	select {
	case <-s.ended:
		return fmt.Errorf("%s has exited; its log says:\n%s", s.product.name, s.logTail())
	default:
		return nil
	}
}

// revision returns the store's revision from a linearizable read.
func (s *server) revision() (int64, error) {
	reply, err := s.rangeOnce(appendRange(nil, []byte(absentKey), nil, 0, 0))
	if err != nil {
		return 0, err
	}
	return reply.GetHeader().GetRevision(), nil
}

// rangeOnce makes one Range call with an encoded request, for checks that are not measured.
func (s *server) rangeOnce(request []byte) (*pb.RangeResponse, error) {
	reply := &pb.RangeResponse{}
	return reply, s.once(methodRange, request, reply)
}

// ask makes one call that is not measured.
func (s *server) ask(path string, request, reply proto.Message) error {
	body, err := proto.Marshal(request)
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	message, start := beginMessage(nil)
	return s.once(path, endMessage(append(message, body...), start), reply)
}

// once sends one encoded request on a new connection and decodes the response.
func (s *server) once(path string, request []byte, reply proto.Message) error {
	c, err := s.dial()
	if err != nil {
		return err
	}
	defer c.close()
	answer, err := c.call(path, request)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := proto.Unmarshal(answer, reply); err != nil {
		return fmt.Errorf("decode the reply of %s: %w", path, err)
	}
	return nil
}

// dial opens one connection.
func (s *server) dial() (*connection, error) {
	c, err := dialWith(s.address, s.config.tls.config(), time.Now().Add(startTimeout))
	if err != nil {
		return nil, err
	}
	c.token = s.token
	return c, nil
}

// connect opens n connections.
func (s *server) connect(n int) ([]*connection, error) { return connectOver([]*server{s}, n) }

// connectOver opens n connections, spread over the servers.
func connectOver(servers []*server, n int) ([]*connection, error) {
	conns := make([]*connection, 0, n)
	for i := range n {
		c, err := servers[i%len(servers)].dial()
		if err != nil {
			closeAll(conns)
			return nil, err
		}
		conns = append(conns, c)
	}
	return conns, nil
}

func closeAll(conns []*connection) {
	for _, c := range conns {
		c.close()
	}
}

func (s *server) pid() int { return s.cmd.Process.Pid }

// stop stops the server with SIGTERM.
func (s *server) stop() error {
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return fmt.Errorf("stop %s: %w; its log says:\n%s", s.product.name, err, s.logTail())
	}
	return s.awaitExit()
}

// awaitExit waits for the exit of a server after SIGTERM.
func (s *server) awaitExit() error {
	select {
	case <-s.ended:
		return nil
	case <-time.After(stopTimeout):
		s.kill()
		return fmt.Errorf("%s did not stop within %v", s.product.name, stopTimeout)
	}
}

// kill kills the server with SIGKILL. It may be called again.
func (s *server) kill() {
	_ = s.cmd.Process.Kill()
	<-s.ended
}

// logTail returns the end of the server's output.
func (s *server) logTail() string {
	data, err := os.ReadFile(s.log)
	if err != nil {
		return err.Error()
	}
	return string(data[max(0, len(data)-2000):])
}
