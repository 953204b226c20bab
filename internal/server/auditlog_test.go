package server

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// TestAuditLog makes requests over gRPC and HTTP while users are disabled and then enabled, and reads the audit log of the
// stopped server.
func TestAuditLog(t *testing.T) {
	t.Parallel()
	for _, transport := range []string{"keelson", "grpc-go"} {
		t.Run(transport, func(t *testing.T) { testAuditLog(t, transport) })
	}
}

func testAuditLog(t *testing.T, transport string) {
	file := filepath.Join(t.TempDir(), "audit.log")
	s := startServer(t, vfs.NewMem(), "--audit-log="+file, "--bcrypt-cost=4", "--grpc-transport="+transport,
		"--audit-log-policy=log read prefix=secret; log write,auth,login,refused")
	makeRequests(t, s)
	if err := s.shutDown(t); err != nil {
		t.Fatal(err)
	}
	want := `write  put a
read  get secret
write  get http put http
auth  add user 
auth  add role 
auth  grant role 
auth  enable users 
write  put brefused
read  watch crefused
login root
write root put d
auth root disable users `
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got := shortLines(t, string(text)); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if strings.Contains(string(text), "hunter2") {
		t.Errorf("a secret is in the log:\n%s", text)
	}
}

// makeRequests makes requests with a secret in each value and password.
func makeRequests(t *testing.T, s *serverFixture) {
	t.Helper()
	kv, users := pb.NewKVClient(s.conn), pb.NewAuthClient(s.conn)
	do := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	put := func(ctx context.Context, key string) error {
		_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte("hunter2")})
		return err
	}
	do(put(t.Context(), "a"))
	_, err := kv.Range(t.Context(), &pb.RangeRequest{Key: []byte("a")})
	do(err)
	_, err = kv.Range(t.Context(), &pb.RangeRequest{Key: []byte("secret")})
	do(err)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+s.conn.Target()+"/kv/http", strings.NewReader("hunter2"))
	do(err)
	out, err := http.DefaultClient.Do(r)
	do(err)
	do(out.Body.Close())

	_, err = users.UserAdd(t.Context(), &pb.AuthUserAddRequest{Name: "root", Password: "hunter2"})
	do(err)
	_, err = users.RoleAdd(t.Context(), &pb.AuthRoleAddRequest{Name: "root"})
	do(err)
	_, err = users.UserGrantRole(t.Context(), &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})
	do(err)
	_, err = users.AuthEnable(t.Context(), &pb.AuthEnableRequest{})
	do(err)
	if put(t.Context(), "b") == nil {
		t.Error("a write without a token was not refused")
	}
	stream, err := pb.NewWatchClient(s.conn).Watch(t.Context(), grpc.WaitForReady(true))
	do(err)
	do(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("c")}}}))
	_, err = stream.Recv()
	do(err)
	do(stream.CloseSend())
	login, err := users.Authenticate(t.Context(), &pb.AuthenticateRequest{Name: "root", Password: "hunter2"})
	do(err)
	root := metadata.AppendToOutgoingContext(t.Context(), "token", login.Token)
	do(put(root, "d"))
	_, err = users.AuthDisable(root, &pb.AuthDisableRequest{})
	do(err)
}

// shortLines returns event, user and operations of each line of an audit log.
func shortLines(t *testing.T, log string) string {
	t.Helper()
	var short []string
	for line := range strings.Lines(log) {
		var l struct {
			Msg, User, Address string
			Refused            bool
			Operations         []struct{ Op, Key string }
		}
		if err := json.Unmarshal([]byte(line), &l); err != nil || l.Address != "127.0.0.1" {
			t.Errorf("%v, or no address: %s", err, line)
		}
		text := l.Msg + " " + l.User
		for _, op := range l.Operations {
			text += " " + op.Op + " " + op.Key
		}
		if l.Refused {
			text += "refused"
		}
		short = append(short, text)
	}
	return strings.Join(short, "\n")
}
