package engine

import (
	"slices"

	"github.com/kvnode/kvnode/engine/catalogue"
)

// When all members have lost what they kept in memory alone, nobody has what the record of a dead incarnation says of it. Everybody would wait for that, and the
// incarnation never be over. So they are asked once more what there is, and when all report the same, and less than the record says, it is written anew.

// lacksAccepted says whether this node has less of a dead incarnation than its record says.
func (rt *retirement) lacksAccepted(rec catalogue.Retirement) bool {
	entries := rec.ByPartition()
	return slices.ContainsFunc(rt.everyPartition(), func(p *partition) bool { return !p.entry(rec.Actor).Covers(entries[p.id]) })
}

// narrowed is a record that says no more than all members have.
func (rt *retirement) narrowed(rec catalogue.Retirement) catalogue.Retirement {
	return rec.And(catalogue.Retirement{Actor: rec.Actor, Entries: rt.entriesOf(rec.Actor)})
}
