package sick

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keelson-db/keelson/test/harness"
)

// This file has the sicknesses with which a member comes back from a restart.

const (
	// damagedSpots is the number of places at which a file is damaged.
	damagedSpots = 8
	// lostWrites is the number of writes that only the newer copy has. The load writes fewer before the copy is used.
	lostWrites = 300
)

// restart stops the member in good order, makes a change, and starts the member again.
func (m *machine) restart(t *testing.T, change func()) {
	m.Stop(t)
	change()
	m.cluster.Launch(t, m.Member)
}

// replaceDir replaces the directory of the stopped member with a copy.
func (m *machine) replaceDir(t *testing.T, saved string) {
	m.Wipe(t)
	m.RestoreDir(t, saved)
}

// crashInto kills the member, and starts it on a copy of its directory.
func (m *machine) crashInto(t *testing.T, saved string) {
	m.Kill9(t)
	m.replaceDir(t, saved)
	m.cluster.Launch(t, m.Member)
}

func wiped(t *testing.T, m *machine) course {
	return course{inject: func() { m.crashInto(t, t.TempDir()) }}
}

func olderCopy(t *testing.T, m *machine) course {
	var saved string
	m.restart(t, func() { saved = m.SaveDir(t) })
	m.cluster.WaitHealthy(t)
	return course{inject: func() { m.crashInto(t, saved) }}
}

// newerCopy takes a copy with committed writes, and then puts all machines and the backup back to a moment before
// these.
func newerCopy(t *testing.T, m *machine) course {
	c := m.cluster
	killAll := func() {
		for _, member := range c.Members {
			member.Kill9(t)
		}
	}
	killAll()
	earlier, earlierBackup := map[*machine]string{}, t.TempDir()
	for _, each := range c.machines {
		earlier[each] = each.SaveDir(t)
	}
	must(t, os.CopyFS(earlierBackup, os.DirFS(c.backupDir)))

	c.startAll(t)
	client := c.Client(t, m.Member)
	for i := range lostWrites {
		_, err := client.Put(harness.Ctx(t), fmt.Sprint(stockPrefix, "lost/", i), "")
		must(t, err)
	}
	m.Stop(t)
	killAll()
	newer := m.SaveDir(t)

	for each, saved := range earlier {
		each.replaceDir(t, saved)
		must(t, os.RemoveAll(saved))
	}
	must(t, os.RemoveAll(c.backupDir))
	must(t, os.CopyFS(c.backupDir, os.DirFS(earlierBackup)))
	c.startAll(t)
	return course{inject: func() { m.crashInto(t, newer) }}
}

// damaged inverts some bytes of the fullest file at or below a path in the data directory.
func damaged(path string) func(*testing.T, *machine) course {
	return func(t *testing.T, m *machine) course {
		damage := func() {
			name, content, used := fullestFile(t, filepath.Join(m.Dir, path))
			for spot := 1; spot <= damagedSpots; spot++ {
				content[used*spot/(damagedSpots+1)] ^= 0xff
			}
			must(t, os.WriteFile(name, content, 0o600))
		}
		return course{inject: func() { m.restart(t, damage) }}
	}
}

// fullestFile returns the file with the most bytes before the zeros at its end, which are space for later.
func fullestFile(t *testing.T, root string) (name string, content []byte, used int) {
	must(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		all, err := os.ReadFile(path)
		if n := len(bytes.TrimRight(all, "\x00")); n > used {
			name, content, used = path, all, n
		}
		return err
	}))
	return name, content, used
}

// expiredCertificate restarts the member, because a certificate is checked only when a connection is opened.
func expiredCertificate(t *testing.T, m *machine) course {
	install := func(until time.Time) {
		issued := m.pki.Until(t, until)
		must(t, os.Rename(issued.Key, m.pki.Key))
		must(t, os.Rename(issued.Cert, m.pki.Cert))
	}
	return course{
		func() { m.restart(t, func() { install(time.Now().Add(-time.Minute)) }) },
		func() { install(time.Now().Add(2 * year)) },
	}
}

func otherKey(t *testing.T, m *machine) course {
	return course{
		func() { m.restart(t, func() { writeKey(t, m.keyFile, wrongKey) }) },
		func() { writeKey(t, m.keyFile, rightKey) },
	}
}

func oldRelease(t *testing.T, m *machine) course {
	var old string
	if onKeelson() {
		old = harness.LastRelease(t)
	} else {
		old = harness.OlderEtcd(t, "3.6")
	}
	return course{
		func() { m.restart(t, func() { m.install(old) }) },
		func() { m.restart(t, func() { m.install(harness.Programs(t).Server) }) },
	}
}
