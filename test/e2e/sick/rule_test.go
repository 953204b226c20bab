package sick

import (
	"fmt"
	"slices"
	"time"
)

// promise is one part of the rule: while a quorum is well, a client that knows all endpoints keeps working.
type promise string

const (
	// clientsWork means that calls stop failing while the member is still sick, and work after its return.
	clientsWork promise = "Calls stop failing"
	// readyzTrue means that a member that passes /readyz serves, and that the healthy members pass.
	readyzTrue promise = "`/readyz` tells the truth"
	// livezTrue means that /livez fails only if a restart would help.
	livezTrue promise = "`/livez` tells the truth"
	// doctorRight means that the doctor names the cause, and nothing that is false or about another member.
	doctorRight promise = "The doctor is right"
	// returns means that the member serves again once the outer cause is gone, with no help but restarts.
	returns promise = "The member returns unaided"
	// backupRestores means that the backup goes on, and restores every moment that it has claimed.
	backupRestores promise = "The backup restores"
	// dataIntact means that the checkers of calls, watches, leases and the members' data find nothing.
	dataIntact promise = "All checks of the data pass"
)

// breach is a promise that was not kept.
type breach struct {
	Promise promise
	Detail  string
}

// result is what one cell has shown.
type result struct {
	Version  string // of the server
	Date     string
	Steps    []figures // fewer than the cell has if a member did not return
	Breaches []breach
}

// figures describe one step. They are for the page, and no test depends on them.
type figures struct {
	Failed       int           // calls, during the whole sickness
	StillFailing int           // percent of the calls after the wait for them to settle
	Gap          time.Duration // the longest time without an acknowledged write
	State        state
	Findings     []string // of the doctor
}

// state is what the sick member does.
type state string

const (
	serving  state = "serves"
	notReady state = "not ready"
	failing  state = "fails calls"
	exited   state = "down"
)

// check records a breach if err is not nil, and reports whether the promise was kept.
func (r *result) check(p promise, err error) bool {
	if err != nil {
		r.Breaches = append(r.Breaches, breach{p, fmt.Sprintf("%.2000s", err)})
	}
	return err == nil
}

func (r result) keeps(p promise) bool {
	return !slices.ContainsFunc(r.Breaches, func(b breach) bool { return b.Promise == p })
}
