package sick

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
)

// doctorTries is how often the doctor is asked, because a member may be in the middle of a change.
const doctorTries = 3

type finding struct {
	ID, Severity, Happened string
	Members                []string
}

// checkDoctor compares the doctor's findings with the sickness, and returns their IDs.
func (m *machine) checkDoctor(t *testing.T, r *result, s sickness) (ids []string) {
	r.check(doctorRight, persists(doctorTries, func() error {
		before := m.state()
		out := m.cluster.command(t, m.others()[0], "doctor", "--interval", "3s", "-o", "json")
		var report struct{ Findings []finding }
		if err := json.Unmarshal([]byte(out.Out), &report); err != nil {
			return fmt.Errorf("exit code %d: %s", out.Code, out.Err)
		}
		found := slices.DeleteFunc(report.Findings, func(f finding) bool { return f.Severity == "note" })
		ids = nil
		for _, f := range found {
			ids = append(ids, f.ID)
		}
		return s.checkFindings(found, m.Name, before)
	}))
	slices.Sort(ids)
	return slices.Compact(ids)
}

// checkFindings returns an error unless the findings name the cause, and nothing else.
func (s sickness) checkFindings(found []finding, member string, now state) error {
	causes, effects := s.causes, s.effects
	if now == exited {
		causes, effects = down, nil
	}
	named := now == serving && (s.mild || len(causes) == 0)
	for _, f := range found {
		isCause := slices.Contains(causes, f.ID)
		if !slices.Contains(f.Members, member) || !isCause && !slices.Contains(effects, f.ID) {
			return fmt.Errorf("%s is not the cause, which is one of %q on %s: %+v", f.ID, causes, member, found)
		}
		named = named || isCause
	}
	if !named {
		return fmt.Errorf("%s (%s) has none of %q: %+v", member, now, causes, found)
	}
	return nil
}

func TestFindingsAreJudged(t *testing.T) {
	on := func(member, id string) finding { return finding{ID: id, Members: []string{member}} }
	stuck := sickness{causes: []string{"disk-stalled"}, effects: behind}
	cause, effect := on("m1", "disk-stalled"), on("m1", "replica-behind")
	for name, c := range map[string]struct {
		sickness sickness
		now      state
		found    []finding
		right    bool
	}{
		"the cause and an effect": {stuck, notReady, []finding{cause, effect}, true},
		"only an effect":          {stuck, notReady, []finding{effect}, false},
		"nothing":                 {stuck, serving, nil, false},
		"something else too":      {stuck, notReady, []finding{cause, on("m1", "clock-wrong")}, false},
		"another member":          {stuck, notReady, []finding{on("m2", "disk-stalled")}, false},
		"it has exited":           {stuck, exited, []finding{on("m1", "member-down")}, true},
		"it has healed":           {sickness{}, serving, nil, true},
		"it has not healed":       {sickness{}, notReady, nil, false},
	} {
		if err := c.sickness.checkFindings(c.found, "m1", c.now); (err == nil) != c.right {
			t.Errorf("%s: %v", name, err)
		}
	}
}
