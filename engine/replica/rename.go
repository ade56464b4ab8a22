package replica

import "github.com/kvnode/kvnode/clock"

// Renamed returns a copy of the replica in which every actor is replaced by rename(actor); self continues as a writer
// without mutations. Replicas that are renamed by the same function still merge as the originals would have, and
// their mutations are concurrent with those of any replica that has other actors. The function must be injective.
//
// Like a replica that was read from disk, the copy has no log and no outbox: peers get its contents by repair.
// Versions lose their ancestry.
func (r *Replica) Renamed(o Options, rename func(clock.Actor) clock.Actor) *Replica {
	out := New(r.self, o)
	for a, e := range r.clock.All() {
		for _, iv := range e.Intervals() {
			out.clock.AddRange(rename(a), iv.Lo, iv.Hi)
		}
	}
	for key, e := range r.objects.all() {
		out.swap(entry{at: hashedKey{e.at.keyHash, e.cell.ownedKey(key)}}, e.renamed(rename))
	}
	began := out.Clock()
	out.restoredClock = &began
	return out
}

func (o Object) renamed(rename func(clock.Actor) clock.Actor) (out Object) {
	for _, v := range o.Versions {
		v.Dot.Actor, v.Past = rename(v.Dot.Actor), nil
		out.Versions = withVersion(out.Versions, v)
	}
	if len(o.Context) > 0 {
		out.Context = make(clock.Context, len(o.Context))
	}
	for a, n := range o.Context {
		out.Context[rename(a)] = n
	}
	return out
}
