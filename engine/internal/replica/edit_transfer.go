package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// attachRecords adds to an object the records of its versions and dots, and those that sel selects.
// If the receiver lacks a parent whose record has been collected, it gets the dot. It then stops
// waiting for that record, and knows that its ID log has a gap.
func (r *Replica) attachRecords(b *Buffer, p *Packed, sel merge.Selection) {
	if !r.threeWay.edits.Has(p.Key) {
		return
	}
	if sel.Lacks == nil {
		sel.Dots = p.Dots
	} else if gone := r.threeWay.edits.Collected(p.Key, func(d clock.Dot) bool { return sel.Lacks(d) && r.clock.Has(d) && !r.IsLost(d) }); gone != nil {
		p.Dots = slices.Compact(slices.SortedFunc(slices.Values(append(gone, p.Dots...)), clock.Dot.Compare))
	}
	from := len(b.records)
	b.editVersions = appendEditVersions(emptied(b.editVersions), p.Object.Versions)
	b.records = r.threeWay.edits.AppendRecords(doubled(b.records), p.Key, b.editVersions, sel)
	p.Records = slices.Clip(b.records[from:])
}

// PackHistory returns a key's object with the records of the writes that are not in theirs, and with
// all their bases. It is read-only.
func (r *Replica) PackHistory(key string, theirs clock.Clock) Delta {
	out := r.packer(&Buffer{}, 0)
	packed := pack(r.objects.lookup(key, out.version()), r.log.latest(key))
	lacks := func(d clock.Dot) bool { return !theirs.Has(d) }
	r.attachRecords(out.Buffer, &packed, merge.Selection{Lacks: lacks})
	r.attachReceipts(&packed, lacks)
	out.add(packed)
	return out.delta()
}

// prepareRecords is called before a peer's object is stored as merged. It returns the dots that are
// new to the replica, if they should have records.
//
// If either side had a sole version that has lost its record and now gets a sibling, that version is
// given a placeholder. This happens when a member returns that was not known when the record was
// collected, or that has started empty.
func (r *Replica) prepareRecords(p *Packed, base clock.Context, old *entry, merged []Version) (news []clock.Dot) {
	edits := &r.threeWay.edits
	arePlannedSiblings := len(merged) > 1 && (len(p.Records) > 0 || edits.Has(p.Key) || r.areCollectedEdits(merged))
	if arePlannedSiblings {
		r.keepPlace(p, old.Versions, merged, func() merge.Vector { return r.appendFilled(nil, old.Context) })
		r.keepPlace(p, p.Object.Versions, merged, func() merge.Vector { return vectorOf(Fill(p.Object, base).Context) })
	}
	if !r.threeWay.isOn || len(p.Object.Versions) == 0 {
		return nil
	}
	s := r.editScratch()
	s.dots = s.dots[:0]
	for _, v := range p.Object.Versions {
		s.dots = append(s.dots, v.Dot)
	}
	s.dots = slices.DeleteFunc(append(s.dots, p.Dots...), r.has)
	return s.dots
}

// areCollectedEdits reports whether siblings without records are the results of different edits. They are not if they have
// a common ancestor from the table's time in another mode, or are copies of one version, as after a restore.
func (r *Replica) areCollectedEdits(vs []Version) bool {
	if !r.threeWay.isOn || len(vs) != 2 {
		return false
	}
	areCopies := vs[0].Equals(vs[1]) && r.untagged(vs[0].Time()) == r.untagged(vs[1].Time())
	return !areCopies && Base(vs) == nil
}

func (r *Replica) keepPlace(p *Packed, side, merged []Version, past func() merge.Vector) {
	if len(side) != 1 || slices.ContainsFunc(p.Records, func(rec merge.Record) bool { return rec.Dot == side[0].Dot }) {
		return
	}
	at := slices.IndexFunc(merged, func(v Version) bool { return v.Dot == side[0].Dot })
	switch edits := &r.threeWay.edits; {
	case at < 0 || edits.HasRecordOrPlaceholder(p.Key, side[0].Dot):
	case merged[at].Past.isRoot():
		// Two clusters have each created the key, and collected the record. A plan can begin with a placeholder but
		// cannot apply one, so two placeholders would fail.
		edits.KeepCreation(p.Key, merged[at].ForMerge(), past())
	default:
		edits.KeepPlace(p.Key, merged[at].ForMerge(), past())
	}
}

func vectorOf(c clock.Context) (v merge.Vector) {
	for _, a := range clock.SortedActors(c) {
		v = append(v, clock.Dot{Actor: a, Counter: c[a]})
	}
	return v
}

// receiveRecords adds the records of a peer's object, after the key has changed from old to merged.
// news is the result of prepareRecords.
func (r *Replica) receiveRecords(p *Packed, old *entry, merged []Version, news []clock.Dot) {
	edits := &r.threeWay.edits
	if len(p.Records) > 0 {
		s := r.editScratch()
		s.key.Versions, s.after = appendEditVersions(s.key.Versions[:0], old.Versions), appendEditVersions(s.after[:0], merged)
		// The key has a delete, and a repetition of the put that it has deleted. Readers see that value until a record
		// shows it to be a duplicate. No version changes then, so watchers have to be told here.
		mayBecomeAbsent := len(merged) > 1 && sameDots(old.Versions, merged) && !edits.AreValuesReplaced(p.Key, s.after)
		unlogged := r.unloggedDots(p, news)
		edits.Receive(p.Key, p.Records, s.key.Versions, s.after)
		r.logReceived(p.Key, unlogged, old.Versions, merged)
		if mayBecomeAbsent && edits.AreValuesReplaced(p.Key, s.after) {
			r.notifier.reinterpreted(p.Key)
		}
		s.release()
	}
	if slices.ContainsFunc(news, func(d clock.Dot) bool { return !edits.HasRecord(p.Key, d) }) {
		// The sender has collected the record of a write that is new here, so this node never learns its ID.
		edits.NoteGap()
	}
}
