package health

import (
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// maxNamedLinks bounds the links that one sentence names.
const maxNamedLinks = 8

// assessLinks describes the links that a member or its peers miss. Their ends are degraded anyway.
func (h *Member) assessLinks(s kv.Status) {
	if len(s.MissingLinks) == 0 {
		return
	}
	var names []string
	for _, link := range s.MissingLinks {
		names = append(names, link[0]+" and "+link[1])
	}
	if len(names) > maxNamedLinks {
		names = append(names[:maxNamedLinks], "others")
	}
	between := strings.Join(names, ", ")
	if s.NotAtomic {
		h.waitFor("conditions and counters are not atomic, because no node that could coordinate them reaches all members: repair the network between " + between)
		return
	}
	h.Notes = append(h.Notes, "links are missing between "+between+"; the members that reach all others coordinate conditions and counters meanwhile")
}
