// Package sick makes one member of a cluster sick, with every protection switched on, and measures what clients,
// probes, the doctor and the backup make of it. Keelson must keep the rule in rule_test.go. With
// KEELSON_TEST_SERVER=etcd the same cells run on a real etcd, whose outcomes are only recorded. All goroutines end with
// their test.
package sick

import (
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/keelson-db/keelson/test/harness"
)

var (
	long  = flag.Bool("long", false, "run all cells, and store their results")
	seed  = flag.Uint64("seed", 1, "chooses the pairs of sicknesses")
	pairs = flag.Int("pairs", 6, "the number of pairs of sicknesses")
)

const (
	// sideBySide is the number of cells that run at once. They mostly wait.
	sideBySide = 6
	// memoryDir is where Linux keeps files in memory.
	memoryDir = "/dev/shm"
)

// quickCells run without -long.
var quickCells = []string{"killed/leader", "wiped/follower", "killed/writer"}

func TestMain(m *testing.M) {
	flag.Parse()
	if *writePage {
		if err := updatePage(); err != nil {
			log.Fatal(err)
		}
		return
	}
	// With the data in memory, a disk is slow only when a cell makes it so.
	var fs unix.Statfs_t
	if unix.Statfs(memoryDir, &fs) == nil && fs.Bavail*uint64(fs.Bsize) > 3*spaceQuota {
		if err := os.Setenv("TMPDIR", memoryDir); err != nil {
			panic(err)
		}
	}
	harness.Main(m, sideBySide)
}

func onKeelson() bool { return harness.Target() == harness.Keelson }

// role is what the sick member does when it falls sick.
type role string

const (
	follower role = "follower"
	leader   role = "leader"
	writer   role = "writer" // of the backup, which is the read replica
)

var roles = []role{follower, leader, writer}

// step is one sickness of one member, from its beginning to the member's return.
type step struct {
	sickness
	role role
}

// cell is what happens to one cluster: a step, or several in sequence.
type cell []step

func (c cell) name() string {
	var parts []string
	for _, s := range c {
		parts = append(parts, s.name+"/"+string(s.role))
	}
	if len(c) > 1 {
		return "pair/" + strings.ReplaceAll(strings.Join(parts, "-then-"), "/", "-")
	}
	return parts[0]
}

// existsOn reports whether a product has the features that the cell needs.
func (c cell) existsOn(product harness.Kind) bool {
	lacksFeature := slices.ContainsFunc(c, func(s step) bool { return s.keelsonOnly || s.role == writer })
	return product == harness.Keelson || !lacksFeature
}

// cells returns every sickness in every role, and then the pairs.
func cells() (all []cell) {
	var steps []step
	for _, s := range sicknesses() {
		for _, r := range roles {
			steps = append(steps, step{s, r})
			all = append(all, cell{{s, r}})
		}
	}
	rng := rand.New(rand.NewPCG(*seed, 0))
	for range *pairs {
		all = append(all, cell{steps[rng.IntN(len(steps))], steps[rng.IntN(len(steps))]})
	}
	return all
}

// TestCell runs each cell on a cluster of its own.
func TestCell(t *testing.T) {
	for _, c := range cells() {
		if !c.existsOn(harness.Target()) || !*long && !slices.Contains(quickCells, c.name()) {
			continue
		}
		t.Run(c.name(), func(t *testing.T) {
			t.Parallel()
			if *long {
				removeResult(t, c)
			}
			r := run(t, c)
			t.Logf("%+v", r)
			if *long {
				storeResult(t, c, r)
			}
			if onKeelson() {
				judge(t, c, r)
			}
		})
	}
}

// judge fails the test for each breach of the rule, and says whether etcd's stored result is better.
func judge(t *testing.T, c cell, r result) {
	t.Helper()
	etcd, err := loadResult(harness.Etcd, c)
	must(t, err)
	for _, b := range r.Breaches {
		text := fmt.Sprintf("%s: %s", b.Promise, b.Detail)
		if etcd != nil && etcd.keeps(b.Promise) {
			text = "WORSE THAN ETCD: " + text
		}
		t.Error(text)
	}
}
