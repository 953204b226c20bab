package backup

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"

	"github.com/keelson-db/keelson/test/harness"
)

// openTerminal returns both ends of a new pseudo terminal.
func openTerminal(t *testing.T) (master, terminal *os.File) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skipf("NOT TESTED HERE: no pseudo terminals: %v", err)
	}
	t.Cleanup(func() { _ = master.Close() })
	fd := int(master.Fd())
	if err := unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = terminal.Close() })
	return master, terminal
}

// deletedKeys is how many keys are deleted by mistake: more than fit into one transaction.
const deletedKeys = 300

// TestPrefixIsBack deletes a prefix by mistake while another client writes. The owner, who has no permission for other keys,
// restores it in the running cluster. A key that is written before the confirmation is kept.
func TestPrefixIsBack(t *testing.T) {
	t.Parallel()
	url, pki, scratch := "file://"+filepath.ToSlash(t.TempDir()), harness.NewPKI(t), t.TempDir()
	n := harness.Start(t, harness.Options{Args: []string{"--backup=" + url, "--max-txn-ops=50"}, PKI: pki})
	ctx := harness.CtxFor(t, 2*timeout)
	client := createOwner(t, n)
	lease := deletePrefix(t, client)
	stop := writeOthers(t, client)

	args := []string{"restore", "--from", url, "--before", "delete of /app/*", "--work-dir", scratch}
	args = append(args, "--prefix", "/app/", "--endpoints", n.URL(), "--user", "owner:password")
	args = append(args, pki.CtlArgs()...)
	code, out, errs := runAndConfirm(t, args, func() {
		_, err := client.Put(ctx, "/app/007", "meanwhile")
		if _, rerr := client.Revoke(ctx, lease); err != nil || rerr != nil {
			t.Fatal(err, rerr)
		}
	})
	if code != 1 || !strings.Contains(errs, "the other keys were restored: 1 of the 302 keys to restore changed again") ||
		!strings.Contains(out, "302 deleted, 0 changed, 0 created") || !strings.Contains(out, "by root, 127.0.0.1") {
		t.Errorf("exit code %d\n%s%s", code, out, errs)
	}
	others := stop()
	if r, err := client.Get(ctx, "/other/", clientv3.WithPrefix(), clientv3.WithCountOnly()); err != nil || r.Count != int64(others) {
		t.Errorf("the other client has written %d keys: %v, %v", others, r, err)
	}
	checkPrefix(t, client)
	if left, err := os.ReadDir(scratch); err != nil || len(left) != 0 {
		t.Errorf("temporary files are left: %v, %v", left, err)
	}
	again := harness.Run(t, timeout, t.TempDir(), nil, harness.Programs(t).Server, append(args, "--skip-changed", "--yes")...)
	if again.Code != 0 || !strings.Contains(again.Out, "There is nothing to restore") {
		t.Errorf("again: exit code %d\n%s%s", again.Code, again.Out, again.Err)
	}
}

// createOwner enables authentication, with a user who has permission for the keys below /app/ only. It returns a client of root.
func createOwner(t *testing.T, n *harness.Node) *clientv3.Client {
	t.Helper()
	ctx, client := harness.Ctx(t), n.Client(t)
	var errs []error
	for user, role := range map[string]string{"root": "root", "owner": "app"} {
		_, uerr := client.UserAdd(ctx, user, "password")
		_, rerr := client.RoleAdd(ctx, role)
		_, gerr := client.UserGrantRole(ctx, user, role)
		errs = append(errs, uerr, rerr, gerr)
	}
	_, perr := client.RoleGrantPermission(ctx, "app", "/app/", clientv3.GetPrefixRangeEnd("/app/"), clientv3.PermissionType(clientv3.PermReadWrite))
	_, aerr := client.AuthEnable(ctx)
	if err := errors.Join(append(errs, perr, aerr)...); err != nil {
		t.Fatal(err)
	}
	return n.ClientAs(t, "root", "password")
}

// deletePrefix writes the keys and deletes them. Two of them have leases: one ends at once, and the other one is returned.
func deletePrefix(t *testing.T, client *clientv3.Client) clientv3.LeaseID {
	t.Helper()
	ctx := harness.CtxFor(t, timeout)
	var lease *clientv3.LeaseGrantResponse
	var err error
	for _, key := range []string{"ended", "ends"} {
		if lease != nil {
			defer func(id clientv3.LeaseID) {
				if _, err := client.Revoke(ctx, id); err != nil {
					t.Error(err)
				}
			}(lease.ID)
		}
		if lease, err = client.Grant(ctx, 600); err == nil {
			_, err = client.Put(ctx, "/app/"+key, "value "+key, clientv3.WithLease(lease.ID))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for i := 0; i < deletedKeys && err == nil; i++ {
		_, err = client.Put(ctx, fmt.Sprintf("/app/%03d", i), fmt.Sprintf("value %03d", i))
	}
	if err == nil {
		_, err = client.Delete(ctx, "/app/", clientv3.WithPrefix())
	}
	if err != nil {
		t.Fatal(err)
	}
	return lease.ID
}

// writeOthers creates keys below /other/ until stop is called, which returns their number.
func writeOthers(t *testing.T, client *clientv3.Client) (stop func() int) {
	t.Helper()
	ctx, end, written := harness.CtxFor(t, 2*timeout), make(chan struct{}), make(chan int)
	go func() {
		for i := 0; ; i++ {
			select {
			case <-end:
				written <- i
				return
			default:
			}
			if _, err := client.Put(ctx, fmt.Sprint("/other/", i), "x"); err != nil {
				t.Error(err)
			}
		}
	}()
	return func() int { close(end); return <-written }
}

// runAndConfirm runs a command at a terminal. It calls before when the command asks, and then confirms.
func runAndConfirm(t *testing.T, args []string, before func()) (code int, stdout, stderr string) {
	t.Helper()
	master, terminal := openTerminal(t)
	var out, errs harness.Transcript
	c := exec.CommandContext(harness.CtxFor(t, timeout), harness.Programs(t).Server, args...)
	c.Stdin, c.Stdout, c.Stderr = terminal, &out, &errs
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, timeout, "the command asks", func() error {
		if !errs.Contains("Type yes to restore these keys: ") {
			return errors.New(errs.String())
		}
		return nil
	})
	before()
	if _, err := master.WriteString("yes\n"); err != nil {
		t.Fatal(err)
	}
	_ = c.Wait() // the caller checks the exit code
	return c.ProcessState.ExitCode(), out.String(), errs.String()
}

// checkPrefix checks that all keys are as before the deletion, without a lease, except for the one that was written meanwhile.
func checkPrefix(t *testing.T, client *clientv3.Client) {
	t.Helper()
	r, err := client.Get(harness.Ctx(t), "/app/", clientv3.WithPrefix())
	if err != nil {
		t.Fatal(err)
	}
	if len(r.Kvs) != deletedKeys+2 {
		t.Errorf("%d keys are back", len(r.Kvs))
	}
	for _, kv := range r.Kvs {
		want := "value " + strings.TrimPrefix(string(kv.Key), "/app/")
		if string(kv.Key) == "/app/007" {
			want = "meanwhile"
		}
		if string(kv.Value) != want || kv.Lease != 0 {
			t.Errorf("%s is %q with lease %x, want %q", kv.Key, kv.Value, kv.Lease, want)
		}
	}
}
