package engine

import (
	"slices"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
)

// forgetFormerNames lets the only member of a cluster start under another name. It would otherwise count its former
// self as a member that is down, lack a quorum, and refuse pushes as a newcomer. Unlike forgetMember, it keeps no
// history, because this node has all that the other had.
func (b *boot) forgetFormerNames() {
	listed := b.shared.store.members()
	// A second member may have begun with a copy of the first one's directory, and so descend from its actor. It is
	// then listed too, and must not forget the first in a network split.
	wasOnlyMember := len(listed) == 1 && slices.Contains(b.members.former, listed[0].Actor)
	// Nobody else has written a standalone node's catalogue. Version 0.3.0 has left all of its names there.
	ownsAllNames := wasOnlyMember || b.standalone
	if !ownsAllNames || len(b.members.sorted) > 0 {
		return
	}
	for _, m := range listed {
		if m.Name != b.shared.cfg.Name {
			b.shared.deleteRecords([]string{catalogue.KeyMember + m.Name})
			b.shared.report(Event{Kind: EventForgotten, Peer: m.Name})
			b.members.publish()
		}
	}
}
