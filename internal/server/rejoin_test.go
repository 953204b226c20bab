package server

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/keelson-db/keelson/internal/base/envelope"
	"github.com/keelson-db/keelson/internal/service/maintenance"
	"github.com/keelson-db/keelson/internal/storage"
)

// halt stops members, and fails if one of them has ended with an error.
func (c *testCluster) halt(members ...int) {
	c.t.Helper()
	for _, i := range members {
		c.members[i].stop()
	}
	for _, i := range members {
		if err := <-c.members[i].ended; err != nil {
			c.t.Fatalf("member %d: %v", i, err)
		}
	}
}

// dial returns a connection to a member, which the caller closes.
func (c *testCluster) dial(i int) *grpc.ClientConn {
	c.t.Helper()
	conn, err := grpc.NewClient(c.members[i].client, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		c.t.Fatal(err)
	}
	return conn
}

// count returns how many keys with a prefix a member has, by a linearizable read.
func (c *testCluster) count(i int, prefix string) (int64, error) {
	conn := c.dial(i)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
	defer cancel()
	r, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte(prefix), RangeEnd: []byte(prefix + "\xff")})
	return r.GetCount(), err
}

// await waits for a condition, and fails if a member ends meanwhile.
func (c *testCluster) await(i int, what string, done func() bool) {
	c.t.Helper()
	m, again, limit := c.members[i], time.NewTicker(20*time.Millisecond), time.After(2*time.Minute)
	defer again.Stop()
	for !done() {
		select {
		case err := <-m.ended:
			c.t.Fatalf("%s: member %d has ended: %v", what, i, err)
		case <-limit:
			c.t.Fatalf("%s: member %d has logged:\n%s", what, i, m.log.String())
		case <-again.C:
		}
	}
}

// awaitKeys waits until a member serves a number of keys with a prefix.
func (c *testCluster) awaitKeys(i int, prefix string, want int64) {
	c.t.Helper()
	c.await(i, fmt.Sprintf("wait for %d keys in %q", want, prefix), func() bool {
		n, err := c.count(i, prefix)
		return err == nil && n == want
	})
}

// filesOf returns the content of all files below a directory, by path.
func filesOf(t *testing.T, disk vfs.FS, dir string) map[string][]byte {
	t.Helper()
	all := map[string][]byte{}
	names, err := disk.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		path := disk.PathJoin(dir, name)
		if info, err := disk.Stat(path); err == nil && info.IsDir() {
			maps.Copy(all, filesOf(t, disk, path))
		} else if all[path], err = storage.ReadFile(disk, path); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// diskWith returns a new disk with the given files.
func diskWith(t *testing.T, files map[string][]byte) *vfs.MemFS {
	t.Helper()
	disk := vfs.NewMem()
	for path, content := range files {
		err := errors.Join(disk.MkdirAll(disk.PathDir(path), 0o700), storage.WriteFile(disk, path, slices.Clone(content)))
		if err != nil {
			t.Fatal(err)
		}
	}
	return disk
}

// TestNewerCopyStopsAndRejoins takes two members back in time and lets them write. The third one then has committed
// entries that they never had, and after two more elections also a higher term, with which it would win the next one.
func TestNewerCopyStopsAndRejoins(t *testing.T) {
	t.Parallel()
	for _, elections := range []int{1, 3} {
		t.Run(fmt.Sprint(elections, " elections ahead"), func(t *testing.T) {
			t.Parallel()
			c := newTestCluster(t)
			for i := range c.members {
				c.put(i, "common")
			}
			c.halt(0, 1, 2)
			older := []map[string][]byte{filesOf(t, c.members[0].fs, "d"), filesOf(t, c.members[1].fs, "d")}
			for round := range elections {
				for i := range c.members {
					c.start(i)
				}
				for k := range 10 {
					c.put(2, fmt.Sprint("abandoned/", round, k))
				}
				c.halt(0, 1, 2)
			}
			for i, files := range older {
				c.members[i].fs = diskWith(t, files)
				c.start(i)
			}
			c.put(0, "new/1")
			c.put(1, "new/2")
			for range 2 {
				served := strings.Count(c.members[2].log.String(), "ready to serve")
				c.start(2)
				err := <-c.members[2].ended
				if !errors.Is(err, maintenance.ErrDiverged) || !strings.Contains(err.Error(), "--auto-rejoin") {
					t.Fatalf("the newer member ends with %v", err)
				}
				if strings.Count(c.members[2].log.String(), "ready to serve") != served {
					t.Error("the newer member has served clients")
				}
			}
			c.start(2, "--auto-rejoin")
			for i := range c.members {
				c.awaitKeys(i, "new/", 2)
				c.awaitKeys(i, "abandoned/", 0)
			}
		})
	}
}

// damages returns the ways in which a file is damaged. nil stands for a missing file.
func damages() map[string]func([]byte) []byte {
	return map[string]func([]byte) []byte{
		"missing":   func([]byte) []byte { return nil },
		"truncated": func(b []byte) []byte { return slices.Clone(b[:usedBytes(b)/2]) },
		"flipped": func(b []byte) []byte {
			b = append([]byte{}, b...)
			if len(b) > 0 {
				b[usedBytes(b)*9/10] ^= 0x55
			}
			return b
		},
	}
}

// usedBytes returns the length of a file without the zeros at its end.
func usedBytes(b []byte) int { return len(bytes.TrimRight(b, "\x00")) }

// keyFlag returns the flag for a new file with an encryption key.
func keyFlag(t *testing.T, fill byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	key := base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{fill}, 32))
	if err := os.WriteFile(path, []byte(key), 0o600); err != nil {
		t.Fatal(err)
	}
	return "--encryption-key=file://" + path
}

// kindOfFile returns a path without its numbers, and "" for a file whose content means nothing.
func kindOfFile(path string) string {
	if strings.Contains(path, ".lost") || strings.Contains(path, "reserve-") || strings.Contains(path, "spare-") {
		return ""
	}
	if strings.HasSuffix(path, ".log") {
		return filepath.Dir(path) + "/segment"
	}
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, path)
}

// damaged returns a disk on which the largest file of a kind is damaged.
func damaged(t *testing.T, files map[string][]byte, kind string, damage func([]byte) []byte) *vfs.MemFS {
	t.Helper()
	victim := ""
	for path, content := range files {
		if kindOfFile(path) == kind && (victim == "" || usedBytes(content) > usedBytes(files[victim])) {
			victim = path
		}
	}
	files = maps.Clone(files)
	if files[victim] = damage(files[victim]); files[victim] == nil {
		delete(files, victim)
	}
	return diskWith(t, files)
}

// kindsOfFiles returns the kinds of all files that have a meaning.
func kindsOfFiles(files map[string][]byte) []string {
	kinds := map[string]bool{}
	for path := range files {
		kinds[kindOfFile(path)] = true
	}
	delete(kinds, "")
	return slices.Sorted(maps.Keys(kinds))
}

// rejoiningClusters returns functions that start clusters whose last member has --auto-rejoin.
func rejoiningClusters() map[string]func(*testing.T) *testCluster {
	flags := []string{"--auto-rejoin", "--strict-reconfig-check=false"}
	return map[string]func(*testing.T) *testCluster{
		"encrypted voter with wal-dir": func(t *testing.T) *testCluster {
			return newTestCluster(t, slices.Concat(flags, []string{"--wal-dir=d/elsewhere", "--encrypt-data", keyFlag(t, 1)})...)
		},
		"voter": func(t *testing.T) *testCluster { return newTestCluster(t, flags...) },
		"read replica": func(t *testing.T) *testCluster {
			c := newTestCluster(t, flags...)
			c.put(2, "first")
			c.halt(2)
			m := c.members[2]
			m.fs, m.flags = vfs.NewMem(), slices.Concat(flags, []string{"--read-replica"})
			c.start(2)
			return c
		},
	}
}

// TestDamageWhileRunningHeals overwrites the tables of a running member, which notices that when a client reads them.
func TestDamageWhileRunningHeals(t *testing.T) {
	t.Parallel()
	for name, newCluster := range rejoiningClusters() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			c.put(2, "first")
			conn, m := c.dial(2), c.members[2]
			defer conn.Close()
			large := &pb.PutRequest{Key: []byte("large"), Value: bytes.Repeat([]byte("a start does not read this "), 4000)}
			if _, err := pb.NewKVClient(conn).Put(t.Context(), large); err != nil {
				t.Fatal(err)
			}
			c.halt(2)
			c.start(2)
			c.awaitKeys(2, "first", 1)
			for path, content := range dataFiles(t, m.fs) {
				if strings.HasSuffix(path, ".sst") {
					overwrite(t, m.fs, path, len(content))
				}
			}
			c.awaitKeys(2, "large", 1)
			if !strings.Contains(m.log.String(), "moving its data aside") {
				t.Error("the damage was not noticed")
			}
		})
	}
}

// overwrite replaces the content of a file by zeros, also for those that have it open.
func overwrite(t *testing.T, disk vfs.FS, path string, size int) {
	t.Helper()
	f, err := disk.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt(make([]byte, size), 0)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

// TestEveryDamagedFileHeals damages each kind of file of a member in each way. The member must serve all keys again.
func TestEveryDamagedFileHeals(t *testing.T) {
	t.Parallel()
	for name, newCluster := range rejoiningClusters() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			m, keys := c.members[2], int64(0)
			restartWith := func(disk func(files map[string][]byte) *vfs.MemFS) {
				keys++
				c.put(2, fmt.Sprint("k", keys))
				c.halt(2)
				m.fs = disk(filesOf(t, m.fs, "d"))
				c.start(2)
				c.awaitKeys(2, "k", keys)
			}
			var kinds []string
			restartWith(func(files map[string][]byte) *vfs.MemFS { kinds = kindsOfFiles(files); return m.fs })
			for _, kind := range kinds {
				for how, damage := range damages() {
					t.Logf("%s: %s", kind, how)
					restartWith(func(files map[string][]byte) *vfs.MemFS { return damaged(t, files, kind, damage) })
				}
			}
			if !strings.Contains(m.log.String(), "moving its data aside") {
				t.Error("no damage was noticed")
			}
		})
	}
}

// dataFiles returns the tables and the log segments on a disk.
func dataFiles(t *testing.T, disk vfs.FS) map[string][]byte {
	t.Helper()
	files := filesOf(t, disk, "d")
	maps.DeleteFunc(files, func(path string, _ []byte) bool {
		return !strings.HasSuffix(path, ".sst") && !strings.HasSuffix(path, ".log")
	})
	return files
}

// TestDamagedDataStaysWithoutQuorum damages each file of a member whose peers are down. If it cannot start, it must
// keep every table and segment in its place.
func TestDamagedDataStaysWithoutQuorum(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, "--auto-rejoin")
	c.put(2, "k")
	c.halt(0, 1, 2)
	m, refused := c.members[2], 0
	files := filesOf(t, m.fs, "d")
	for _, kind := range kindsOfFiles(files) {
		for how, damage := range damages() {
			m.fs, m.log = damaged(t, files, kind, damage), logBuffer{}
			before := dataFiles(t, m.fs)
			c.start(2)
			asks := func() bool { return strings.Contains(m.log.String(), "could not add this one yet") }
			c.await(2, kind+" "+how, func() bool {
				return asks() || strings.Contains(m.log.String(), "no connection to a member")
			})
			m.stop()
			<-m.ended
			if !asks() {
				continue
			}
			refused++
			after := dataFiles(t, m.fs)
			for path := range before {
				if _, kept := after[path]; !kept {
					t.Errorf("%s %s: %s is gone", kind, how, path)
				}
			}
		}
	}
	if refused == 0 {
		t.Error("no damage was noticed")
	}
}

// TestWrongKeyIsNoDamage starts a member of a working cluster with another key. It must stop and keep its data.
func TestWrongKeyIsNoDamage(t *testing.T) {
	t.Parallel()
	// The command answers with a wrong data key instead of failing if its own key is wrong.
	script := filepath.Join(t.TempDir(), "key-command")
	const text = "[ \"$1\" = right ] && exec cat\nhead -c 32 /dev/zero\n"
	if err := os.WriteFile(script, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	command := "--encryption-key=command:/bin/sh " + script
	for name, keys := range map[string][2]string{
		"file":    {keyFlag(t, 1), keyFlag(t, 2)},
		"command": {command + " right", command + " wrong"},
	} {
		c := newTestCluster(t, "--auto-rejoin", "--encrypt-data", keys[0])
		c.put(2, "k")
		c.halt(2)
		m := c.members[2]
		before := dataFiles(t, m.fs)
		m.flags = []string{"--auto-rejoin", keys[1]}
		c.start(2)
		err := <-m.ended
		if err == nil || isDamage(err) || envelope.IsNoKey(err) != (name == "file") {
			t.Errorf("%s: the member ends with %v", name, err)
		}
		if !maps.EqualFunc(before, dataFiles(t, m.fs), bytes.Equal) {
			t.Errorf("%s: the data was changed", name)
		}
	}
}

// TestSegmentsAreSetAsideInPlace checks what happens to a raft log whose directory is a mount point.
func TestSegmentsAreSetAsideInPlace(t *testing.T) {
	disk := diskWith(t, map[string][]byte{"w/2.log": {2}, "w/lost+found/x": {0}, "w/wal.lost/1.log": {1}})
	if err := setAsideSegments(disk, "w", "w/wal.lost"); err != nil {
		t.Fatal(err)
	}
	got := slices.Sorted(maps.Keys(filesOf(t, disk, "w")))
	if !slices.Equal(got, []string{"w/lost+found/x", "w/wal.lost/2.log"}) {
		t.Errorf("the files are %q", got)
	}
}
