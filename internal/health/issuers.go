package health

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// Further values of kv.Status.FailingIssuers, for an issuer whose spaces are unavailable.
const (
	IssuerWithoutMembers kv.IssuerKeys = "no_members"
	IssuerRenamed        kv.IssuerKeys = "renamed"
)

// assessIssuers reports the identity providers that a node cannot reach, that publish no keys, or whose spaces are
// unavailable. With old keys, users can still log in.
func (h *Member) assessIssuers(s kv.Status) {
	failing := s.FailingIssuers
	for _, name := range slices.Sorted(maps.Keys(failing)) {
		what := "cannot fetch the keys of the issuer " + name
		switch failing[name] {
		case IssuerWithoutMembers:
			h.assessMissingMembers(name, s.Tables > 0)
		case IssuerRenamed:
			h.addProblem(Degraded, "the spaces of the issuer "+name+" are unavailable, because it has been renamed: "+
				"give it its former name in the users file, and send SIGHUP; the node's log has that name")
		case kv.IssuerKeysEmpty:
			h.addProblem(Degraded, "the key set of the issuer "+name+" has no signing key, so none of its users can log in: "+
				"publish one and send SIGHUP, or run 'kvnode user issuer rm "+name+"'")
		case kv.IssuerKeysNone:
			h.addProblem(Degraded, what+", so none of its users can log in: the node's log has the cause")
		case kv.IssuerKeysOld:
			h.warn(what + ", so it accepts only tokens with the keys that it has: the node's log has the cause")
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
