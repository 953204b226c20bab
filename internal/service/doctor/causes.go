package doctor

import "slices"

// causesOf returns the IDs of the findings that explain one with the given ID, if they are about the same member.
func causesOf(id string) []string {
	slowMachine := []string{"disk-stalled", "disk-full", "disk-slow", "member-starved"}
	cutOff := []string{"certificate-expired", "members-disconnected", "replica-cut-off"}
	switch id {
	case "member-down", "replica-down":
		return []string{"certificate-expired", "alarm-corrupt"}
	case "members-disconnected", "replica-cut-off", "member-unreachable-from-here":
		return []string{"certificate-expired", "member-starved"}
	case "member-behind", "replica-behind":
		return slices.Concat(slowMachine, cutOff, []string{"catch-up-no-space", "catch-up-too-slow"})
	case "catch-up-too-slow":
		return slices.Concat(slowMachine, cutOff)
	case "backup-unreachable":
		return slices.Concat(slowMachine, cutOff, []string{"member-behind", "replica-behind", "catch-up-too-slow"})
	case "member-far-away":
		return []string{"member-starved", "member-behind", "catch-up-too-slow"}
	case "disk-slow", "watcher-slow":
		return []string{"member-starved"}
	case "elections-frequent":
		return slowMachine
	}
	return nil
}

// withoutConsequences removes the findings that others explain. One about the whole cluster is explained by a cause on
// any member.
func withoutConsequences(found []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(found), func(effect Finding) bool {
		affected := func(name string) bool { return len(effect.Members) == 0 || slices.Contains(effect.Members, name) }
		return slices.ContainsFunc(found, func(cause Finding) bool {
			return slices.Contains(causesOf(effect.ID), cause.ID) && slices.ContainsFunc(cause.Members, affected)
		})
	})
}
