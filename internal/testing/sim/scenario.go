package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Scenario is what happens to a cluster. The seed decides everything that is not in it: the settings, the clients'
// requests, and how long everything takes.
type Scenario struct {
	Seed     uint64
	Nodes    int
	Duration time.Duration // until all faults have ended
	Faults   []Fault       // by time
}

// Fault is one fault, or a request of an operator.
type Fault struct {
	At, For time.Duration
	Verb    string
	Members []string // names such as n1, or "leader"
}

// verbs are the faults with the number of members that they name.
var verbs = []struct {
	name    string
	members int
	lasts   bool
	weight  int
}{
	{"kill", 1, true, 10},        // the process ends, its machine does not
	{"crash", 1, true, 10},       // the power fails
	{"crash-all", 0, true, 2},    // it fails everywhere
	{"crash-voters", 0, true, 3}, // it fails everywhere, and again right after the next vote
	{"stop", 1, true, 3},         // the process ends in an orderly way
	{"damage", 1, true, 2},       // and a stored bit changes meanwhile
	{"wipe", 1, true, 2},         // the member loses its disks and starts as a new one
	{"pause", 1, true, 8},        // the process gets no processor time
	{"cut", 2, true, 10},         // messages between two members are lost
	{"mute", 2, true, 8},         // those from the first to the second are
	{"isolate", 1, true, 8},      // those between a member and all others are
	{"slow-disk", 1, true, 5},    // writes to the log sometimes take seconds
	{"bad-disk", 1, true, 5},     // writes to the log sometimes fail
	{"join", 0, false, 3},        // a new member is added
	{"remove", 1, false, 3},      // a member is removed
	{"remove", 2, false, 1},      // two members are removed at the same time, by two operators
	{"upgrade", 0, false, 12},    // all members get the present release, one after the other
	{"transfer", 0, false, 3},    // the leader hands on its leadership
	{"replica", 0, false, 0},     // a read replica is added; see addReplicas
}

// maxMembers is the number of members up to which new ones join.
const maxMembers = 7

// Generate returns the scenario of a seed.
func Generate(seed uint64, nodes int, duration time.Duration) Scenario {
	r := rand.New(rand.NewPCG(seed, 2))
	if nodes == 0 {
		nodes = []int{1, 2, 3, 3, 3, 4, 5, 5, 7}[r.IntN(9)]
	}
	s := Scenario{Seed: seed, Nodes: nodes, Duration: duration}
	var bag []int
	for i, v := range verbs {
		if v.weight > 0 && r.IntN(3) > 0 { // each seed switches some faults off
			bag = append(bag, slices.Repeat([]int{i}, v.weight)...)
		}
	}
	pause := []time.Duration{3 * time.Second, 10 * time.Second, 30 * time.Second}[r.IntN(3)]
	for at := 5 * time.Second; len(bag) > 0; {
		at += time.Duration(r.ExpFloat64() * float64(pause)).Round(time.Millisecond)
		if at >= duration {
			break
		}
		v := verbs[bag[r.IntN(len(bag))]]
		f := Fault{At: at, Verb: v.name}
		if v.lasts {
			f.For = min(duration-at, time.Duration(float64(time.Second)*[]float64{0.3, 2, 10}[r.IntN(3)]*(0.1+r.ExpFloat64()))).Round(time.Millisecond)
		}
		for range v.members {
			name := "leader"
			if r.IntN(3) > 0 {
				name = fmt.Sprint("n", 1+r.IntN(nodes+2))
			}
			f.Members = append(f.Members, name)
		}
		s.Faults = append(s.Faults, f)
	}
	if seed/replicaSeeds%2 == 1 {
		s.addReplicas(r)
	}
	return s
}

// String returns a fault as a line of a scenario file.
func (f Fault) String() string {
	text := strings.Join(append([]string{f.At.String(), f.Verb}, f.Members...), " ")
	if f.For > 0 {
		text += " for " + f.For.String()
	}
	return text
}

// ParseFault parses a line that String has written.
func ParseFault(line string) (f Fault, err error) {
	line, lasts, _ := strings.Cut(line, " for ")
	words := strings.Fields(line)
	if len(words) < 2 {
		return f, fmt.Errorf("%q is not a time and a fault", line)
	}
	if f.At, err = time.ParseDuration(words[0]); err != nil {
		return f, fmt.Errorf("read the time of a fault: %w", err)
	}
	if lasts != "" {
		if f.For, err = time.ParseDuration(lasts); err != nil {
			return f, fmt.Errorf("read how long a fault lasts: %w", err)
		}
	}
	f.Verb, f.Members = words[1], words[2:]
	for _, v := range verbs {
		if v.name == f.Verb && v.members == len(f.Members) {
			return f, nil
		}
	}
	return f, fmt.Errorf("there is no fault %q with %d members", f.Verb, len(f.Members))
}

// Text returns the scenario as a step of a scenario file.
func (c Scenario) Text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "cluster seed=%d nodes=%d duration=%v\n", c.Seed, c.Nodes, c.Duration)
	for _, f := range c.Faults {
		fmt.Fprintln(&b, f)
	}
	return b.String()
}

// ParseScenario reads a step that Text has written. It ignores comments, and everything from the line ---- on.
func ParseScenario(text string) (c Scenario, err error) {
	text, _, _ = strings.Cut(text, "\n----")
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		switch {
		case line == "" || line[0] == '#':
		case strings.HasPrefix(line, "cluster "):
			var duration string
			if _, err := fmt.Sscanf(line, "cluster seed=%d nodes=%d duration=%s", &c.Seed, &c.Nodes, &duration); err != nil {
				return c, fmt.Errorf("read %q: %w", line, err)
			}
			if c.Duration, err = time.ParseDuration(duration); err != nil {
				return c, fmt.Errorf("read the duration of a scenario: %w", err)
			}
		default:
			f, err := ParseFault(line)
			if err != nil {
				return c, err
			}
			c.Faults = append(c.Faults, f)
		}
	}
	return c, nil
}

// schedule schedules the faults and the last phase.
func (s *Sim) schedule(c Scenario) {
	for _, f := range c.Faults {
		s.at(f.At, func() { s.inject(f) })
	}
	s.at(c.Duration, s.settle)
}

// find returns a member by its name, or nil.
func (s *Sim) find(name string) *member {
	if name == "leader" {
		for _, m := range s.members {
			if m.process != nil && m.process.view.Leader == m.id {
				return m
			}
		}
		return nil
	}
	i, err := strconv.Atoi(strings.TrimPrefix(name, "n"))
	if err != nil || i < 1 || i > len(s.members) {
		return nil
	}
	return s.members[i-1]
}

// name returns a member's name by its ID.
func (s *Sim) name(id uint64) string {
	if m := s.byID[id]; m != nil {
		return m.name
	}
	return "none"
}

// inject begins a fault and schedules its end. A fault whose members are not there is left out.
func (s *Sim) inject(f Fault) {
	var all []*member
	for _, name := range f.Members {
		m := s.find(name)
		if m == nil || m.gone || slices.Contains(all, m) {
			return
		}
		all = append(all, m)
	}
	end, ok := s.begin(f.Verb, all)
	if !ok {
		return
	}
	s.count.Faults++
	s.trace("FAULT %s", strings.TrimPrefix(f.String(), f.At.String()+" "))
	if end != nil {
		s.after(f.For, func() {
			s.trace("end of %s %s", f.Verb, strings.Join(f.Members, " "))
			end()
		})
	}
}
