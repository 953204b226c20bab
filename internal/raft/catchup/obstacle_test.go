package catchup

import "testing"

func TestOnlyMemberThatAdvancesWithoutGainingIsOutpaced(t *testing.T) {
	for name, c := range map[string]struct {
		speed uint64 // entries a second; the cluster writes 100
		from  int    // the first second in which it is outpaced
	}{"gains": {101, 60}, "keeps its distance": {100, 15}, "loses ground": {10, 15}, "is stuck": {0, 60}} {
		var r Replay
		for s := range 60 {
			got := r.Observe(at(s), 10_000+100*uint64(s), 1+c.speed*uint64(s))
			if want := s >= c.from; got.Outpaced != want {
				t.Fatalf("a member that %s, second %d: %+v", name, s, got)
			}
		}
	}
}
