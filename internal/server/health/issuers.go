package health

import (
	"maps"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// assessIssuers reports the identity providers that a node cannot reach, or that publish no keys.
// With old keys, users can still log in.
func (h *Member) assessIssuers(failing map[string]kv.IssuerKeys) {
	for _, name := range slices.Sorted(maps.Keys(failing)) {
		what := "cannot fetch the keys of the issuer " + name
		switch failing[name] {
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
