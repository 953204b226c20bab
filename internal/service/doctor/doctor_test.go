package doctor

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/keelson-db/keelson/internal/pb/keelsonpb"
)

// now is a Monday.
func now() time.Time { return time.Date(2026, 12, 21, 10, 0, 0, 0, time.Local) }

// sample returns metrics from lines of the text format, without those that are replaced by later ones.
func sample(t *testing.T, after time.Duration, lines ...string) *Metrics {
	t.Helper()
	last := map[string]string{}
	for _, line := range lines {
		name, value, _ := strings.Cut(line, " ")
		last[name] = value
	}
	text := new(strings.Builder)
	fmt.Fprintf(text, "# TYPE %s histogram\n", fsyncs)
	for name, value := range last {
		fmt.Fprintf(text, "%s %s\n", name, value)
	}
	s, err := parseMetrics(now().Add(after), strings.NewReader(text.String()))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// measure sets the metrics of a healthy member of three, with other values for some of them.
func (m *Member) measure(t *testing.T, changes ...string) {
	t.Helper()
	lines := []string{
		"os_fd_limit 65536", "os_fd_used 100", "etcd_server_quota_backend_bytes 2147483648", "etcd_mvcc_db_total_size_in_bytes 1000000",
		"keelson_storage_disk_available_bytes 1e11",
	}
	for id := range 6 {
		lines = append(lines, fmt.Sprintf(`etcd_network_active_peers{Remote="%x"} 1`, id))
	}
	m.First, m.Last = sample(t, -5*time.Second, lines...), sample(t, 0, append(lines, changes...)...)
}

// healthy returns the facts about a healthy cluster.
func healthy(t *testing.T, members int) *Facts {
	t.Helper()
	f := &Facts{Now: now(), AuthKnown: true}
	for i := 1; i <= members; i++ {
		url := fmt.Sprintf("https://10.0.0.%d:2379", i)
		m := &Member{
			ID: uint64(i), Name: fmt.Sprintf("m%d", i), ClientURLs: []string{url}, PeerURLs: []string{fmt.Sprintf("https://10.0.0.%d:2380", i)},
			Version: "0.2.0", Clock: Offset{Known: true, By: time.Duration(i) * time.Millisecond, Error: time.Millisecond},
			Certificates: []Certificate{{URL: url, NotAfter: now().AddDate(1, 0, 0), AsksClients: true}},
			Status:       &clientv3.StatusResponse{Header: &pb.ResponseHeader{MemberId: uint64(i), Revision: 42}, Leader: 1, RaftTerm: 2, RaftAppliedIndex: 5000},
		}
		m.measure(t)
		f.Members = append(f.Members, m)
	}
	return f
}

// ruleCase changes one fact about a healthy cluster.
type ruleCase struct {
	name   string
	change func(f *Facts)
	want   string // "ID severity certainty members" of each finding
	says   string // part of the first one
}

// TestRules checks that the findings name the changed fact, and nothing else.
func TestRules(t *testing.T) {
	for _, c := range slices.Concat(sickCases(t), memberCases(t), resourceCases(t), backupCases(), replicaCases(t),
		catchUpCases(t), surroundingCases(t)) {
		f := healthy(t, 3)
		c.change(f)
		r := Diagnose(f)
		var got []string
		for _, one := range r.Findings {
			got = append(got, fmt.Sprintf("%s %s %s %s", one.ID, one.Severity, one.Certainty, strings.Join(one.Members, ",")))
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: found %q, want %q", c.name, got, c.want)
		} else if len(got) > 0 && !strings.Contains(r.Findings[0].Happened, c.says) {
			t.Errorf("%s: it says %q, not %q", c.name, r.Findings[0].Happened, c.says)
		}
	}
}

// withoutPeers makes members servers above a SQL database.
func withoutPeers(all []*Member) []*Member {
	for _, m := range all {
		m.PeerURLs = nil
	}
	return all
}

func memberCases(t *testing.T) []ruleCase {
	return []ruleCase{
		{"healthy", func(*Facts) {}, "", ""},
		{"two servers above a database", func(f *Facts) {
			f.Members = withoutPeers(f.Members[:2])
			f.Members[1].measure(t, `etcd_network_active_peers{Remote="1"} 0`)
			f.Members[0].measure(t, `etcd_network_active_peers{Remote="2"} 0`)
		}, "", ""},
		{"server above a database is stopped", func(f *Facts) {
			f.Members = withoutPeers(f.Members)
			f.Members[2].Status, f.Members[2].Last, f.Members[2].Err = nil, nil, errors.New("connection refused")
		}, "server-down warning likely m3", "m3 does not answer: connection refused."},
		{"server lost its database", func(f *Facts) {
			f.Members = withoutPeers(f.Members)
			f.Members[1].Status.Leader = 0
		}, "datastore-unavailable critical likely m2", "m2 cannot use the SQL database."},
		{"silent here, but connected", func(f *Facts) {
			f.Members[2].Status, f.Members[2].Last, f.Members[2].Err = nil, nil, errors.New("timeout\nhint")
		},
			"member-unreachable-from-here warning likely m3", "it is connected to m1 and m2: timeout."},
		{"the leader has not noticed yet that it is alone", func(f *Facts) {
			f.Members[0].measure(t, `etcd_network_active_peers{Remote="2"} 0`, `etcd_network_active_peers{Remote="3"} 0`)
			for _, m := range f.Members[1:] {
				m.Status, m.Last, m.Err = nil, nil, errors.New("connection refused")
			}
		}, "member-down critical certain m2; member-down critical certain m3", "m2 is down: connection refused."},
		{"no status, but metrics", func(f *Facts) {
			f.Members[1].Status, f.Members[1].Err = nil, errors.New("timeout")
			f.Members[0].measure(t, `etcd_network_active_peers{Remote="2"} 0`)
			f.Members[2].measure(t, `etcd_network_active_peers{Remote="2"} 0`)
			f.Members[1].measure(t, `etcd_network_active_peers{Remote="1"} 0`, `etcd_network_active_peers{Remote="3"} 0`)
		}, "members-disconnected warning certain m2", "m2 runs, but has no connection to m1 and m3."},
		{"expired certificate", func(f *Facts) {
			m := f.Members[2]
			m.Status, m.Last, m.Certificates[0].NotAfter = nil, nil, now().Add(-time.Hour)
		}, "certificate-expired critical certain m3", "has expired on Monday, 21 December"},
		{"certificate", func(f *Facts) { f.Members[1].Certificates[0].NotAfter = now().Add(50 * time.Hour) },
			"certificate-expires critical certain m2", "expires on Wednesday at about 12:00"},
		{"elections", func(f *Facts) { f.Members[1].measure(t, "keelson_server_recent_leader_changes 9") },
			"elections-frequent warning certain ", "9 times"},
		{"one host", func(f *Facts) { f.Members[1].PeerURLs = []string{"https://10.0.0.1:2390"} },
			"voters-on-one-host warning certain m1,m2", "m1 and m2 run on the same host, 10.0.0.1"},
		{"corrupt", func(f *Facts) {
			f.Members[0].Status.Errors = []string{"etcdserver: other", "memberID:2  alarm:CORRUPT"}
		},
			"alarm-corrupt critical certain m2", "CORRUPT"},
	}
}

func resourceCases(t *testing.T) []ruleCase {
	return []ruleCase{
		{"stalled disk", func(f *Facts) { f.Members[0].measure(t, "keelson_storage_disk_stall_seconds 7") },
			"disk-stalled critical certain m1", "for 7s"},
		{"full disk", func(f *Facts) { f.Members[0].measure(t, "keelson_storage_disk_available_bytes 1e8") },
			"disk-nearly-full critical certain m1", "95.4 MiB"},
		{"short disk", func(f *Facts) { f.Members[0].measure(t, "keelson_storage_disk_pressure 1") },
			"disk-nearly-full critical certain m1", "left"},
		{"disk without space", func(f *Facts) { f.Members[0].Status.Errors = []string{keelsonpb.DiskFullProblem} },
			"disk-full critical certain m1", "is full"},
		{"small disk", func(f *Facts) { f.Members[0].measure(t, "keelson_storage_disk_available_bytes 1e9") },
			"disk-smaller-than-quota warning certain m1", "953.7 MiB"},
		{"slow disk in an idle cluster", func(f *Facts) {
			f.Members[0].measure(t, fsyncs+`_bucket{le="0.128"} 1`, fsyncs+`_bucket{le="+Inf"} 10`, fsyncs+"_count 10", fsyncs+"_sum 5")
			f.Members[0].First = f.Members[0].Last
		}, "disk-slow warning possible m1", "9 of 10"},
		{"used quota", func(f *Facts) { f.Members[0].measure(t, "etcd_mvcc_db_total_size_in_bytes 2e9") }, "quota-nearly-used warning certain ", "93 %"},
		{"growth for a day", func(f *Facts) {
			f.Members[2].measure(t, "keelson_mvcc_db_growth_bytes_per_second 7000", "keelson_mvcc_db_growth_period_seconds 86400", "etcd_debugging_mvcc_compact_revision 9")
		}, "quota-full-soon warning likely ", "on Thursday at about 23:00"},
		{"growth since the last compaction", func(f *Facts) {
			f.Members[2].measure(t, "keelson_mvcc_db_growth_bytes_per_second 1e7", "keelson_mvcc_db_growth_period_seconds 120", "etcd_debugging_mvcc_compact_revision 9")
		}, "", ""},
		{"crowded", func(f *Facts) { f.Members[0].measure(t, "os_fd_used 60000") }, "open-files-limit-low warning certain m1", "60000 are open"},
	}
}

// backUp gives each member a status of the same store.
func (f *Facts) backUp(status ...*keelsonpb.BackupStatus) {
	for i, one := range status {
		one.Store = "file:///b"
		f.Members[i].Backups = []*keelsonpb.BackupStatus{one}
	}
}

func backupCases() []ruleCase {
	writes := func() *keelsonpb.BackupStatus { return &keelsonpb.BackupStatus{Writing: true, LagMs: 900} }
	return []ruleCase{
		{"backup", func(f *Facts) { f.backUp(writes(), new(keelsonpb.BackupStatus), new(keelsonpb.BackupStatus)) }, "", ""},
		{"backup is behind", func(f *Facts) {
			f.backUp(&keelsonpb.BackupStatus{Writing: true, LagMs: 90_000}, &keelsonpb.BackupStatus{LagMs: 80_000}, new(keelsonpb.BackupStatus))
		}, "backup-behind warning certain m1,m2", "file:///b has lacked something for 1m30s"},
		{"one member cannot read the store", func(f *Facts) {
			f.backUp(writes(), &keelsonpb.BackupStatus{LagMs: 80_000}, new(keelsonpb.BackupStatus))
		}, "backup-unreachable warning likely m2", "m2 cannot read it"},
		{"gap", func(f *Facts) {
			b := writes()
			b.GapFromMs, b.GapToMs = now().Add(-2*time.Hour).UnixMilli(), now().Add(-time.Hour).UnixMilli()
			f.backUp(b)
		}, "backup-gap warning certain m1", "from 2026-12-21 08:00:00 to 2026-12-21 09:00:00"},
		{"failed check", func(f *Facts) {
			b := writes()
			b.ProvenMs, b.Unproven = now().AddDate(0, 0, -3).UnixMilli(), "the object is damaged"
			f.backUp(b)
		}, "backup-unproven warning certain m1", "the object is damaged. It was last proven on 2026-12-18 10:00:00."},
		{"old proof", func(f *Facts) {
			b := writes()
			b.ProvenMs, b.VerifyIntervalMs = now().AddDate(0, 0, -4).UnixMilli(), (24 * time.Hour).Milliseconds()
			f.backUp(b)
		}, "backup-unproven warning certain m1", "no check has been completed since then. It was last proven on 2026-12-17 10:00:00."},
		{"recent proof", func(f *Facts) {
			b := writes()
			b.ProvenMs, b.VerifyIntervalMs = now().AddDate(0, 0, -2).UnixMilli(), (24 * time.Hour).Milliseconds()
			f.backUp(b)
		}, "", ""},
		{"old gap", func(f *Facts) {
			b := writes()
			b.GapFromMs, b.GapToMs = now().AddDate(0, 0, -3).UnixMilli(), now().AddDate(0, 0, -2).UnixMilli()
			f.backUp(b)
		}, "", ""},
	}
}

func surroundingCases(t *testing.T) []ruleCase {
	return []ruleCase{
		{"a clock", func(f *Facts) { f.Members[1].Clock.By = time.Minute }, "clock-wrong warning certain m2", "The clock of m2 is 1m0s ahead."},
		{"the clock of this machine", func(f *Facts) {
			for _, m := range f.Members {
				m.Clock.By = time.Minute
			}
		}, "", ""},
		{"a slow answer", func(f *Facts) { f.Members[1].Clock.By, f.Members[1].Clock.Error = 3*time.Second, 4*time.Second }, "", ""},
		{"slow answers of most members", func(f *Facts) {
			f.Members = healthy(t, 5).Members
			for _, m := range f.Members[1:] {
				m.Clock.By, m.Clock.Error = -1600*time.Millisecond, 2*time.Second
			}
		}, "", ""},
		{"two of four clocks", func(f *Facts) { f.Members[1].Clock.By, f.Members[2].Clock.By = time.Minute, -time.Minute },
			"clock-wrong warning possible m2; clock-wrong warning possible m3", "Either of them may be wrong."},
		{"an older build of the same version", func(f *Facts) { f.Members[0].Version = "0.2.0+abc" },
			"releases-mixed note certain ", "0.2.0+abc on m1"},
		{"a pre-release", func(f *Facts) { f.Members[0].Version = "0.2.0-dev+abc" }, "version-behind warning certain m1", "m1 runs Keelson 0.2.0-dev+abc"},
		{"no client certificates", func(f *Facts) { f.Members[0].Certificates[0].AsksClients = false }, "authentication-off warning certain m1", "m1 answers"},
		{"no client certificates, but users", func(f *Facts) { f.Members[0].Certificates[0].AsksClients, f.AuthEnabled = false, true }, "", ""},
		{"encryption key", func(f *Facts) { f.Members[1].Status.Errors = []string{keelsonpb.KeyProblem} },
			"encryption-key-unusable warning certain m2", "The encryption key of m2"},
		{"loopback", func(f *Facts) {
			for _, m := range f.Members {
				m.ClientURLs, m.PeerURLs = []string{"http://localhost:2379"}, []string{"http://127.0.0.1:2380"}
			}
		}, "voters-on-one-host note certain m1,m2,m3", "127.0.0.1"},
		{"a watcher that stands still", func(f *Facts) {
			f.Members[0].measure(t, "keelson_watch_lag_revisions 5000")
			f.Members[0].First = f.Members[0].Last
			f.Members[0].Top = &keelsonpb.TopResponse{Watchers: []*keelsonpb.WatcherLoad{{Address: "10.0.0.9", User: "alice", Key: "/a/", Lag: 5000}}}
		}, "watcher-slow warning likely m1", `alice at 10.0.0.9, a client of m1, is 5000 revisions behind in its watch of "/a/"`},
		{"a prefix that is nearly full", func(f *Facts) {
			f.Members[1].Top = &keelsonpb.TopResponse{Quotas: []*keelsonpb.Quota{{Prefix: []byte("/a/"), Keys: 90, MaxKeys: 100, Bytes: 89, MaxBytes: 100}}}
		}, "prefix-nearly-full warning certain ", `"/a/" holds 90 of at most 100 keys`},
		{"a prefix that refuses large values", func(f *Facts) {
			f.Members[0].Top = &keelsonpb.TopResponse{Quotas: []*keelsonpb.Quota{{Prefix: []byte("/a/"), Bytes: 10, MaxBytes: 100}}}
			f.Members[1].Top = &keelsonpb.TopResponse{HeldBack: []*keelsonpb.HeldBack{{Address: "10.0.0.9", Limit: "bytes", QuotaPrefix: []byte("/a/"), Requests: 7}}}
		}, "prefix-full warning certain ", "no room for 7 requests from 10.0.0.9"},
		{"a rate that only reports", func(f *Facts) {
			f.Members[0].Top = &keelsonpb.TopResponse{
				Quotas:   []*keelsonpb.Quota{{User: "ci", MaxReads: 5, MaxWrites: 5, ReportOnly: true}},
				HeldBack: []*keelsonpb.HeldBack{{Address: "10.0.0.9", User: "ci", Limit: "reads", QuotaUser: "ci", Requests: 1, ReportOnly: true}},
			}
		}, "rate-limited note certain ", "1 request from ci at 10.0.0.9"},
		{"a burst of lists", func(f *Facts) {
			f.Members[1].Top = &keelsonpb.TopResponse{HeldBack: []*keelsonpb.HeldBack{{Address: "10.0.0.9", Limit: "memory", MemoryPool: "reads", Requests: 3, WaitedSeconds: 1}}}
		}, "memory-limited note certain m2", "held back 3 requests from 10.0.0.9"},
		{"lists that wait long", func(f *Facts) {
			f.Members[1].Top = &keelsonpb.TopResponse{HeldBack: []*keelsonpb.HeldBack{{Address: "10.0.0.9", Limit: "memory", MemoryPool: "reads", Requests: 3, WaitedSeconds: 10}}}
		}, "memory-limited warning certain m2", "the memory for reads"},
		{"refused writes of clients that are hidden", func(f *Facts) {
			f.Members[0].measure(t, `keelson_memory_refused_total{pool="requests"} 4`)
		}, "memory-limited warning certain m1", "large writes was used up in the last minute. Refused: 4."},
		{"a lease storm", func(f *Facts) {
			f.Members[0].measure(t, "etcd_debugging_lease_granted_total 1000", "keelson_leases 700")
			f.Members[1].Top = &keelsonpb.TopResponse{Clients: []*keelsonpb.ClientLoad{
				{Address: "10.0.0.8", Load: &keelsonpb.Load{Calls: 900, Reads: 900}}, {Address: "10.0.0.9", Load: &keelsonpb.Load{Calls: 200}},
			}}
		}, "lease-storm warning certain ", "Clients grant 200 leases per second, and 700 exist. Most of them come from 10.0.0.9."},
		{"a watcher that catches up", func(f *Facts) {
			f.Members[0].measure(t, "keelson_watch_lag_revisions 5000")
			f.Members[0].First = sample(t, -5*time.Second, "keelson_watch_lag_revisions 9000")
		}, "", ""},
	}
}

// TestCommandsCanSucceed checks that no command needs a leader that the cluster does not have, or removes its only member.
func TestCommandsCanSucceed(t *testing.T) {
	alone := healthy(t, 1)
	alone.Members[0].Status.Errors = []string{"memberID:1 alarm:CORRUPT"}
	leaderless := healthy(t, 2)
	one, other := leaderless.Members[0], leaderless.Members[1]
	one.Status.Leader, one.Status.Errors = 0, []string{"memberID:1 alarm:NOSPACE", "memberID:1 alarm:CORRUPT"}
	other.Name, other.Status, other.Last = "", nil, nil
	down := healthy(t, 3)
	for _, m := range down.Members[1:] {
		m.Status, m.Last, m.Err = nil, nil, errors.New("connection refused")
	}
	down.Members[0].Status.Leader = 0
	down.Members[0].measure(t, `etcd_network_active_peers{Remote="2"} 0`, `etcd_network_active_peers{Remote="3"} 0`, "etcd_mvcc_db_total_size_in_bytes 2e9")
	for name, f := range map[string]*Facts{"one member": alone, "second member never started": leaderless, "two of three are down": down} {
		for _, found := range Diagnose(f).Findings {
			for _, change := range []string{"member remove", "member promote", "keelson join", "compact"} {
				if strings.Contains(found.Command, change) {
					t.Errorf("%s: %s recommends %q", name, found.ID, found.Command)
				}
			}
		}
	}
}

// TestMissingFactsAreReported checks that a report says what could not be examined.
func TestMissingFactsAreReported(t *testing.T) {
	f := healthy(t, 3)
	f.AuthKnown, f.Members[1].First, f.Members[1].Last, f.Members[1].MetricsErr = false, nil, nil, errors.New("no route")
	r := Diagnose(f)
	if len(r.Findings) != 0 || len(r.Unchecked) != 2 || !strings.Contains(r.Unchecked[0], "of m2, because its metrics cannot be read: no route") {
		t.Errorf("found %v, unchecked %q", r.Findings, r.Unchecked)
	}
}

// TestWorstFindingIsFirst checks the order of findings, and that ignored ones do not count.
func TestWorstFindingIsFirst(t *testing.T) {
	f := healthy(t, 4)
	f.Members[3].measure(t, "keelson_storage_disk_stall_seconds 7")
	r := Diagnose(f)
	ids := func() (all []string) {
		for _, one := range r.Findings {
			all = append(all, one.ID)
		}
		return all
	}
	if want := []string{"disk-stalled", "voters-even"}; !slices.Equal(ids(), want) || r.Worst() != Critical {
		t.Errorf("found %q, %s", ids(), r.Worst())
	}
	r.Ignore([]string{"disk-stalled"})
	if !slices.Equal(ids(), []string{"voters-even"}) || r.Worst() != Warning {
		t.Errorf("left are %q, %s", ids(), r.Worst())
	}
}
