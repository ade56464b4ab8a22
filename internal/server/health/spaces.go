package health

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// The values of kv.Status.UnavailableSpaces.
const (
	SpacesWithoutMembers  = "no_members"
	SpacesOfRenamedIssuer = "renamed"
)

// assessSpaces reports the identity providers whose spaces are unavailable.
func (h *Member) assessSpaces(s kv.Status) {
	for _, name := range slices.Sorted(maps.Keys(s.UnavailableSpaces)) {
		switch s.UnavailableSpaces[name] {
		case SpacesWithoutMembers:
			h.assessMissingMembers(name, s.Tables > 0)
		case SpacesOfRenamedIssuer:
			h.addProblem(Degraded, "the spaces of the issuer "+name+" are unavailable, because it has been renamed: "+
				"give it its former name in the users file, and send SIGHUP; the node's log has that name")
		}
	}
}

func (h *Member) assessMissingMembers(issuer string, hasTables bool) {
	problem := "the spaces of the issuer " + issuer + " are unavailable, because the strong table of its --spaces is missing: " +
		"run 'kvnode restore FILE TABLE' or, only if there have never been spaces, 'kvnode table create TABLE --consistency strong'"
	if hasTables {
		h.waitFor(problem)
	} else { // an operator waits for a new cluster to be healthy, and then creates or restores its tables
		h.warn(problem)
	}
}
