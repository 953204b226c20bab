package cmdline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

const (
	// defaultEndpoint is the address on which a server listens by default.
	defaultEndpoint = "127.0.0.1:2379"
	// DefaultTimeout bounds one request.
	DefaultTimeout = 5 * time.Second
	// dialTimeout bounds the check whether a server listens at an address. A longer one would delay every command for
	// an address that is silent; a shorter one would miss the answer of a slow server.
	dialTimeout = time.Second
	// maxRetries bounds how often the client retries a read. It is low so that an interactive user gets an
	// error soon.
	maxRetries = 3
	// retryPause is the time between two retries.
	retryPause = 100 * time.Millisecond
)

// Connection holds the flags that all client commands share, and the client that is created from them.
type Connection struct {
	Endpoints []string
	Timeout   time.Duration
	Format    string
	Secure    SecurityFlags
	// Diagnostic is set for a command that only examines members. Such a command needs no quorum, not even to log in.
	Diagnostic bool
	// DefaultEndpoint is set if no flag, variable or context names an endpoint.
	DefaultEndpoint bool

	Client *clientv3.Client
	Out    *Printer

	connectTimeout time.Duration // 0 means Timeout
}

// ClientCommand turns c into a command that needs a server. It adds the client flags, and when the command runs, it
// connects, calls act and adds advice to act's error.
func ClientCommand(c *cobra.Command, act func(ctx context.Context, x *Connection, args []string) error) *cobra.Command {
	return new(Connection).Command(c, act)
}

// DiagnosticCommand is ClientCommand for a command that works without a quorum.
func DiagnosticCommand(
	c *cobra.Command, act func(ctx context.Context, x *Connection, args []string) error,
) *cobra.Command {
	return (&Connection{Diagnostic: true}).Command(c, act)
}

// Command is ClientCommand for a command that adds flags of its own to the connection.
func (x *Connection) Command(
	c *cobra.Command, act func(ctx context.Context, x *Connection, args []string) error,
) *cobra.Command {
	x.Flags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := x.Open(c); err != nil {
			return err
		}
		defer x.Client.Close() // a failed close loses nothing
		return x.Explain(act(c.Context(), x, args))
	}
	return c
}

// Flags adds the flags of a client.
func (x *Connection) Flags(c *cobra.Command) {
	f := c.Flags()
	f.StringSliceVar(&x.Endpoints, "endpoints", nil,
		"client addresses of the servers, separated by commas (default "+defaultEndpoint+
			"; environment: KEELSON_ENDPOINTS or ETCDCTL_ENDPOINTS)")
	DurationVar(f, &x.Timeout, "command-timeout", DefaultTimeout,
		"time limit of one request; raise it for slow networks or busy servers")
	DurationVar(f, &x.connectTimeout, "dial-timeout", 0, "time limit for connecting and logging in")
	f.String("context", "",
		"saved connection to use instead of the current one; see \"keelson context\" (environment: KEELSON_CONTEXT)")
	FormatFlag(c, &x.Format)
	x.Secure.Flags(c)
}

// Open validates the flags and creates the client, which the caller must close.
func (x *Connection) Open(c *cobra.Command) (err error) {
	if err := x.ParseFlags(c); err != nil {
		return err
	}
	x.Client, err = x.Dial(x.Endpoints)
	return err
}

// ParseFlags validates the flags.
func (x *Connection) ParseFlags(c *cobra.Command) (err error) {
	x.Out, err = PrinterFor(c, x.Format)
	if err != nil {
		return err
	}
	if err := x.ApplyDefaults(c); err != nil {
		return err
	}
	if x.Timeout <= 0 {
		return UsageErrorf("--command-timeout must be positive, for example 5s")
	}
	return nil
}

// ApplyDefaults applies environment variables, the context and the default endpoint.
func (x *Connection) ApplyDefaults(c *cobra.Command) error {
	if err := ApplyEnvironment(c, os.Getenv); err != nil {
		return err
	}
	if len(x.Endpoints) == 0 && !c.Flags().Changed("endpoints") {
		x.Endpoints, x.DefaultEndpoint = []string{defaultEndpoint}, true
	}
	if len(x.Endpoints) == 0 {
		return UsageErrorf("--endpoints is empty: give at least one HOST:PORT")
	}
	return nil
}

// At returns a copy of the connection that probes only these endpoints and names only them in errors. The copy shares
// the client.
func (x *Connection) At(endpoints ...string) *Connection {
	at := *x
	at.Endpoints = endpoints
	return &at
}

// Dial creates a client for endpoints. With a user it logs in, which needs a server that answers.
func (x *Connection) Dial(endpoints []string) (*clientv3.Client, error) {
	config, err := x.Config(endpoints)
	if err != nil {
		return nil, err
	}
	name := config.Username
	if name != "" {
		if err := x.CheckReachable(); err != nil {
			return nil, err
		}
	}
	client, err := clientv3.New(config)
	if err != nil && name != "" {
		return nil, x.Explain(fmt.Errorf("log in as %s: %w", name, err))
	}
	if err != nil {
		return nil, UsageErrorf("cannot use --endpoints %s: %w", strings.Join(endpoints, ","), err)
	}
	return client, nil
}

// Config returns the configuration of a client.
func (x *Connection) Config(endpoints []string) (c clientv3.Config, err error) {
	security, err := x.Secure.TLSConfig()
	if err != nil {
		return c, err
	}
	var options []grpc.DialOption
	if x.Diagnostic {
		options = append(options, grpc.WithChainUnaryInterceptor(markDiagnostic))
	}
	name, password, err := x.Secure.Credentials()
	return clientv3.Config{
		DialOptions:        options,
		Endpoints:          endpoints,
		DialTimeout:        cmp.Or(x.connectTimeout, x.Timeout),
		TLS:                security,
		Username:           name,
		Password:           password,
		Logger:             zap.NewNop(), // this package reports errors itself, once
		MaxUnaryRetries:    maxRetries,
		BackoffWaitBetween: retryPause,
	}, err
}

// markDiagnostic adds keelsonpb.DiagnosticHeader to a call.
func markDiagnostic(
	ctx context.Context, method string, in, out any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	options ...grpc.CallOption,
) error {
	ctx = metadata.AppendToOutgoingContext(ctx, keelsonpb.DiagnosticHeader, "true")
	return invoke(ctx, method, in, out, conn, options...)
}

// Request returns the context for one request. The gRPC client would retry until the timeout if no server
// listens, so Request checks that first and fails at once.
func (x *Connection) Request(ctx context.Context) (context.Context, context.CancelFunc, error) {
	if err := x.CheckReachable(); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, x.Timeout)
	return ctx, cancel, nil
}

// Explain adds advice for the user to an error. It returns nil, and errors that already have an exit code, unchanged.
func (x *Connection) Explain(err error) error {
	var own *exitCodeError
	if err == nil || errors.As(err, &own) {
		return err
	}
	code := status.Code(err)
	known, answered := errors.AsType[rpctypes.EtcdError](err)
	if answered {
		code = known.Code()
	}
	late := code == codes.DeadlineExceeded || errors.Is(err, context.DeadlineExceeded)
	if late || code == codes.Unavailable {
		if reason := x.CheckReachable(); reason != nil {
			return reason
		}
	}
	if late && x.Diagnostic {
		return &exitCodeError{fmt.Errorf("no response from %s within %v: "+
			"the server accepts connections but does not answer. Its process may be paused or overloaded, "+
			"or it is an etcd or an older Keelson, which need a quorum for a login. "+
			"Read its log, or give another member with --endpoints. --command-timeout sets a longer limit",
			strings.Join(x.Endpoints, ", "), x.Timeout), ExitConnection}
	}
	if late {
		return &exitCodeError{fmt.Errorf("no response from %s within %v: the server accepts connections but does not answer. The cluster may have "+
			"lost its quorum: \"keelson status --cluster\" shows which members respond, and a majority of the voters is needed. "+
			"\"keelson top\" shows whether a rate or the memory limit holds this client back. "+
			"The server's log has more details. --command-timeout sets a longer limit", strings.Join(x.Endpoints, ", "), x.Timeout), ExitConnection}
	}
	if errors.Is(err, rpctypes.ErrUnhealthy) {
		return ExplainedError("%w; the leader has not been connected to a quorum of the voters "+
			"for the last five seconds: try again, and run \"keelson status --cluster\" if the error persists", err)
	}
	if errors.Is(err, rpctypes.ErrUserEmpty) {
		return ExplainedError("%w: this cluster has users; log in with --user NAME:PASSWORD, or set KEELSON_USER", err)
	}
	if name, _, _ := strings.Cut(x.Secure.user, ":"); name != "" && errors.Is(err, rpctypes.ErrPermissionDenied) {
		return ExplainedError("%w: no role of %s allows this; "+
			"\"keelson etcdctl --user %s user get %s --detail\" prints what they allow", err, name, name, name)
	}
	if answered && code == codes.Unavailable {
		return ExplainedError("%w; the cluster needs a majority of its voters: "+
			"\"keelson status --cluster\" shows which members respond", err)
	}
	if code == codes.Unimplemented { // the server's text gives the reason, for example that this is the peer port
		return ExplainedError("%s", rpctypes.ErrorDesc(err))
	}
	if code == codes.Unavailable {
		return &exitCodeError{fmt.Errorf("cannot connect to %s: %w%s",
			strings.Join(x.Endpoints, ", "), err, HintTLS(err)), ExitConnection}
	}
	return err
}

// Address returns the network and the address to dial for an endpoint, which may be a URL.
func Address(endpoint string) (network, addr string) {
	for _, scheme := range []string{"unix://", "unixs://", "unix:", "unixs:"} {
		if path, ok := strings.CutPrefix(endpoint, scheme); ok {
			return "unix", path
		}
	}
	if u, err := url.Parse(endpoint); err == nil && u.Host != "" {
		endpoint = u.Host
	}
	return "tcp", endpoint
}

// StatusOf requests the status of one server, and explains its error.
func (x *Connection) StatusOf(ctx context.Context, endpoint string) (*clientv3.StatusResponse, error) {
	alone := x.At(endpoint)
	ctx, cancel, err := alone.Request(ctx)
	if err != nil {
		return nil, err
	}
	defer cancel()
	r, err := x.Client.Status(ctx, endpoint)
	return r, alone.Explain(err)
}

// Members returns the member list. The read is linearizable, unless stale is set: then any member answers from its own
// state.
func (x *Connection) Members(ctx context.Context, stale bool) ([]*pb.Member, error) {
	ctx, cancel, err := x.Request(ctx)
	if err != nil {
		return nil, err
	}
	defer cancel()
	var opts []clientv3.OpOption
	if stale {
		opts = append(opts, clientv3.WithSerializable())
	}
	r, err := x.Client.MemberList(ctx, opts...)
	if err != nil {
		return nil, err
	}
	return r.Members, nil
}
