package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// checkReleases finds members that run different programs. Development builds that lead to the same release have no
// order, so their difference is only mentioned.
func checkReleases(f *Facts) []Finding {
	if behind := checkVersions(f); len(behind) > 0 {
		return behind
	}
	running := map[string][]*Member{}
	for _, m := range f.answering() {
		if m.Version != "" {
			running[m.Version] = append(running[m.Version], m)
		}
	}
	if len(running) < 2 {
		return nil
	}
	var builds []string
	for _, build := range slices.Sorted(maps.Keys(running)) {
		builds = append(builds, fmt.Sprintf("%s on %s", build, list(running[build])))
	}
	return []Finding{{
		ID: "releases-mixed", Severity: Note, Certainty: Certain,
		Happened: "The members run different builds of Keelson: " + strings.Join(builds, "; ") + ".",
		Meaning:  "The cluster works, but it uses only the features that all of them support.",
		Advice:   "Restart the members with the same build, one at a time, and wait until /readyz succeeds.",
		Command:  "keelson member list",
	}}
}
