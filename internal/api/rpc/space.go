package rpc

import "github.com/keelson-db/keelson/internal/state"

// spaceChecker checks the cluster's space before a request is validated: while that is used up, every client
// gets the same error at the least cost.
type spaceChecker struct{ space Space }

// checkSpace returns an error if there is no room for the request. It always accepts requests that need no space,
// so that clients can free some.
func (s spaceChecker) checkSpace(request any) error {
	if cost := state.Cost(request); cost > 0 {
		return s.space.Admit(cost)
	}
	return nil
}
