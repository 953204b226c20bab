package sick

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/keelson-db/keelson/test/harness"
)

const (
	// voters is the number of voters. Keelson's read replica has the place after theirs.
	voters = 3
	// spaceQuota is the quota of the whole store, in bytes. The load must be far from filling it, or the doctor would
	// warn.
	spaceQuota = 4 << 30
	// memoryLimit is a flag of its own, because earlier releases lack it.
	memoryLimit = "--memory-limit=128MiB"
	// stockKeys is the number of keys that are written before the load, in transactions of stockBatch.
	stockKeys, stockBatch = 400, 50
	stockPrefix           = "stock/"
	// callInterval is the time between two calls of the load, and loadClients the number of its connections to each
	// member.
	callInterval, loadClients = 50 * time.Millisecond, 3
	// keepAliveTime is the shortest that gRPC allows. Without pings, a client never leaves a member that is frozen.
	keepAliveTime, keepAliveTimeout = 10 * time.Second, 3 * time.Second
	// appUser is the user of the load, and its password.
	appUser = "app"
)

// cluster is a cluster with everything switched on.
type cluster struct {
	*harness.Cluster
	machines  []*machine // by place
	backupDir string
	keyFile   string            // for commands; each member has a copy
	stock     map[string]string // keys that never change
	load      *harness.PacedLoad
}

// machine is a member with what a sickness can reach of its surroundings.
type machine struct {
	*harness.Member
	cluster  *cluster
	probeURL string
	keyFile  string
	pki      *harness.PKI  // with files of its own
	disk     *harness.Disk // nil unless a sickness needs it
}

// startCluster starts a cluster for a cell. The proxy and the disks cost time, so it has only those that the cell
// needs.
func startCluster(t *testing.T, steps cell) *cluster {
	t.Helper()
	proxied, withDisk := false, map[int]bool{}
	for i, s := range steps {
		proxied = proxied || s.needs == proxy
		if s.needs == disk {
			withDisk[placeOf(i, s.role)] = true
		}
	}
	c := &cluster{backupDir: t.TempDir(), keyFile: filepath.Join(t.TempDir(), "key")}
	writeKey(t, c.keyFile, rightKey)
	c.Cluster = harness.NewCluster(t, harness.ClusterConfig{
		Size: voters, TLS: true, Proxied: proxied,
		Configure: func(place int, opt *harness.Options) { c.configure(t, opt, withDisk[place]) },
	})
	for i, m := range c.Members {
		c.machines[i].Member = m
		c.machines[i].install(harness.Programs(t).Server)
	}
	c.startAll(t)
	if onKeelson() {
		c.machines[voters].Member = c.JoinReplica(t, memoryLimit)
		c.Start(t, c.Members[voters])
		c.mustCommand(t, c.machines[0], "quota", "set", "load/", "--bytes", "1GiB", "--writes", "1000")
	}
	c.writeStock(t)
	c.enableUsers(t)
	return c
}

// configure adds a machine, and sets the options of its member.
func (c *cluster) configure(t *testing.T, opt *harness.Options, withDisk bool) {
	m := &machine{cluster: c, probeURL: "http://" + harness.FreeAddr(t), keyFile: filepath.Join(t.TempDir(), "key")}
	c.machines = append(c.machines, m)
	m.pki = opt.PKI.Until(t, time.Now().AddDate(2, 0, 0))
	opt.PKI = m.pki
	if withDisk {
		m.disk = harness.NewDisk(t)
		opt.Dir = m.disk.Path("data")
	}
	opt.Args = append(opt.Args, "--listen-metrics-urls", m.probeURL, "--bcrypt-cost=4",
		"--quota-backend-bytes", fmt.Sprint(int64(spaceQuota)), "--feature-gates=InitialCorruptCheck=true")
	if onKeelson() {
		writeKey(t, m.keyFile, rightKey)
		// The interval is the default, which the harness has shortened.
		opt.Args = append(opt.Args, "--compare-interval=10s", "--auto-rejoin", "--backup=file://"+c.backupDir,
			"--encrypt-data", "--encryption-key=file://"+m.keyFile)
	}
}

// install sets the program for the member's next start.
func (m *machine) install(program string) {
	m.SetBinary(program)
	m.SetArgs()
	if current, _ := harness.Build(); onKeelson() && program == current.Server {
		m.SetArgs(memoryLimit)
	}
}

// The encryption keys, each one letter 32 times.
const rightKey, wrongKey = "r", "w"

func writeKey(t *testing.T, file, letter string) {
	t.Helper()
	must(t, os.WriteFile(file, []byte(base64.StdEncoding.EncodeToString([]byte(strings.Repeat(letter, 32)))), 0o600))
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startAll starts all members, which are stopped, and waits until they serve.
func (c *cluster) startAll(t *testing.T) {
	t.Helper()
	for _, m := range c.Members {
		c.Launch(t, m)
	}
	c.WaitHealthy(t)
}

// others returns all machines but one. The first is a voter.
func (m *machine) others() []*machine {
	return slices.DeleteFunc(slices.Clone(m.cluster.machines), func(other *machine) bool { return other == m })
}

func (c *cluster) writeStock(t *testing.T) {
	t.Helper()
	c.stock = map[string]string{}
	client, rng := c.Client(t), rand.New(rand.NewPCG(0, 0))
	for len(c.stock) < stockKeys {
		var puts []clientv3.Op
		for range stockBatch {
			key := fmt.Sprint(stockPrefix, len(c.stock))
			c.stock[key] = harness.RandomValue(rng)
			puts = append(puts, clientv3.OpPut(key, c.stock[key]))
		}
		harness.Eventually(t, harness.SettleTimeout, "write the stock", func() error {
			_, err := client.Txn(harness.Ctx(t)).Then(puts...).Commit()
			return err
		})
	}
}

// enableUsers makes the name in the certificates an administrator, and adds the user of the load.
func (c *cluster) enableUsers(t *testing.T) {
	t.Helper()
	admin, ctx := c.Client(t, c.Members[0]), harness.CtxFor(t, harness.SettleTimeout)
	for _, role := range []string{"root", appUser} {
		_, err := admin.RoleAdd(ctx, role)
		must(t, err)
	}
	_, err := admin.RoleGrantPermission(ctx, appUser, "load/", "load0", clientv3.PermissionType(clientv3.PermReadWrite))
	must(t, err)
	for user, role := range map[string]string{"root": "root", "member": "root", appUser: appUser} {
		_, err = admin.UserAdd(ctx, user, user)
		must(t, err)
		_, err = admin.UserGrantRole(ctx, user, role)
		must(t, err)
	}
	_, err = admin.AuthEnable(ctx)
	must(t, err)
	c.WaitHealthy(t)
}

// startLoad starts the load. Its clients have etcd's own balancing, retries and backoff, unlike those of the harness.
func (c *cluster) startLoad(t *testing.T) {
	t.Helper()
	var clients []*clientv3.Client
	for range loadClients {
		client, err := clientv3.New(clientv3.Config{
			Endpoints: c.Endpoints(), TLS: c.PKI.Client(), Username: appUser, Password: appUser, Logger: zap.NewNop(),
			DialTimeout: harness.CallTimeout, DialKeepAliveTime: keepAliveTime, DialKeepAliveTimeout: keepAliveTimeout,
		})
		must(t, err)
		t.Cleanup(func() { client.Close() })
		clients = append(clients, client)
	}
	c.load = c.PacedLoad(t, callInterval, clients...)
}

// command runs a command of Keelson against one member.
func (c *cluster) command(t *testing.T, at *machine, args ...string) harness.Result {
	t.Helper()
	where := []string{"--endpoints", at.URL(), "--command-timeout", "10s"}
	return keelson(t, slices.Concat(args, where, c.PKI.CtlArgs())...)
}

func (c *cluster) mustCommand(t *testing.T, at *machine, args ...string) {
	t.Helper()
	if r := c.command(t, at, args...); r.Code != 0 {
		t.Fatalf("%q: %s%s", args, r.Out, r.Err)
	}
}

func keelson(t *testing.T, args ...string) harness.Result {
	t.Helper()
	return harness.Run(t, 2*harness.SettleTimeout, t.TempDir(), nil, harness.Programs(t).Server, args...)
}
