package follower

// The entries that a device sets aside, because the cluster may have lost them; see package lost. They are stored in
// the commit that replaces them in the copy.

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

const (
	maxAsideBytes = 64 << 20
	// asideOverhead is what an entry counts for besides its key and values.
	asideOverhead = 1 << 10
	// endedEpoch stands for the members before a start from snapshots, which keeps their epoch.
	endedEpoch = "ended"
)

// Aside returns the entries that are set aside. Do not modify them.
func (s *Snapshot) Aside() []*lost.Entry { return s.aside }

// UpdateAside replaces entries of Snapshot.Aside, and removes those that map to nil.
func (f *Follower) UpdateAside(changes map[*lost.Entry]*lost.Entry) {
	f.step(func(time.Duration) {
		var all []*lost.Entry
		for _, e := range f.machine.state.aside {
			if next, isChanged := changes[e]; !isChanged || next != nil {
				all = append(all, cmp.Or(next, e))
			}
		}
		f.machine.state.aside = all
		if len(all) == 0 {
			f.machine.state.numOmitted, f.machine.state.lostProblem = 0, nil
		}
		f.machine.isChanged = true
	})
}

// NoteLostCheck makes the status report that a check has failed, or has left entries undecided.
func (f *Follower) NoteLostCheck(failure error) {
	f.step(func(time.Duration) {
		s := &f.machine.state
		s.lostProblem, f.machine.isChanged = failure, true
		if undecided := slices.DeleteFunc(slices.Clone(s.aside), isLost); len(undecided) > 0 {
			s.lostProblem = fmt.Errorf("the cluster may have lost %d entries, so keep this device's data: %w", len(undecided), cmp.Or(failure, errUndecided))
		}
	})
}

var errUndecided = errors.New("a node can tell once all members are connected, and no restore is under way")

func isLost(e *lost.Entry) bool { return e.IsLost }

func (s *Snapshot) checkAside() error {
	if s.numOmitted > 0 && slices.ContainsFunc(s.aside, isLost) {
		return fmt.Errorf("the list of lost entries may be incomplete, since %d older entries did not fit: look at other devices too", s.numOmitted)
	}
	return s.lostProblem
}

// setAside keeps the entries of a copy that a comparison is about to replace, or that is dropped, as a restore may do.
func (m *Machine) setAside(old *table, d *draft) {
	isWritable := m.device != nil && old.hasCopy() && old.access.AllowsOfflineWrites
	if !isWritable {
		return
	}
	keepsOldRights := d.phase == absent || hasOtherMembers(old.access, d.access)
	if !d.isFullCopy && !keepsOldRights {
		return
	}
	former := old.access
	if d.access.HasOlderSpacesThan(former) {
		former.SpacesEpoch = endedEpoch
	}
	var found []*lost.Entry
	for _, key := range m.device.keysAtRisk(old, d) {
		// A restore can also take a record away from its holder. A core tells that from a right that has ended.
		isOfReplacedTable := d.id != old.id && hasKey(m.state.followed, key)
		mayWrite := d.access.Write.Has(key) || (keepsOldRights || isOfReplacedTable) && old.access.Write.Has(key)
		if e := m.replacedEntry(old, d, key); e != nil && mayWrite {
			e.Context = feed.WithSpacesEpoch(e.Context, former.EpochOf(key))
			found = append(found, e)
		}
	}
	all, numOmitted := withNewest(m.state.aside, found)
	m.state.aside, m.state.numOmitted = all, m.state.numOmitted+numOmitted
}

// hasOtherMembers reports whether the table with the members of spaces was replaced, or has gone back, between two announcements.
func hasOtherMembers(old, next feed.Access) bool {
	isReplaced := old.SpacesEpoch != "" && old.SpacesEpoch != next.SpacesEpoch
	return isReplaced || next.HasOlderSpacesThan(old)
}

// renewEpochs notes which entries are of spaces that the user has after a restore, so that a later removal drops them.
func (m *Machine) renewEpochs(old *table, d *draft) {
	if len(m.state.aside) == 0 || old.hasCopy() && old.access.Equal(d.access) {
		return
	}
	m.state.aside = slices.Clone(m.state.aside)
	for i, e := range m.state.aside {
		next := *e
		next.Context = feed.WithSpacesEpoch(e.Context, d.access.EpochOf(string(e.Key)))
		isReadable := e.Table == old.name && d.access.Read.Has(string(e.Key))
		if isReadable && next.Context != e.Context {
			m.state.aside[i] = &next
		}
	}
}

// replacedEntry returns the value of a key that the draft may lack, or nil.
func (m *Machine) replacedEntry(old *table, d *draft, key string) *lost.Entry {
	r, next := old.rows.get(key), d.rows.get(key)
	delivery := m.device.pendingAt(old.name, key).delivered()
	delivery.Context, _ = push.CutNeeds(delivery.Context)
	isAheadOfCopy := delivery.TableID == old.id && !r.hasMerged(old.id, delivery.Context)
	if isAheadOfCopy {
		r = m.device.pendingAt(old.name, key).exported
	}
	if !r.hasValue() {
		return nil
	}
	if isSafe := next.keeps(r) || old.id == d.id && next.follows(r); isSafe {
		return nil
	}
	e := m.asideEntry(old, key, r)
	if isAheadOfCopy {
		e.Context, e.Siblings = delivery.Context, nil
	}
	return e
}

// hasMerged reports whether the value of a row, which may be nil, contains the write that was answered with a context.
func (r *row) hasMerged(tableID uint64, context string) bool {
	if !r.hasValue() {
		return false
	}
	shown := r.entry("")
	isMerged := len(shown.Siblings) == 1 || shown.State == kv.Resolved
	return isMerged && lost.DotsOf(tableID, shown.Context).Covers(lost.DotsOf(tableID, context))
}

// keeps reports whether a row, which may be nil, has the value of an old one from the same edit, and awaits no other.
func (r *row) keeps(old *row) bool {
	hasSameValue := r.hasValue() && r.note() == nil && bytes.Equal(r.value, old.value)
	return hasSameValue && r.editedAt() == old.editedAt()
}

func (r *row) editedAt() (at int64) {
	for _, v := range r.entry("").Siblings {
		at = max(at, v.Time.UnixMilli())
	}
	return at
}

// follows reports whether the actors that wrote an old row have written its key again, which saves asking. If the dot was
// a:5 and is a:9, then a had the old row: a node that starts from a snapshot is a new actor.
func (r *row) follows(old *row) bool {
	if !r.hasValue() {
		return false
	}
	for _, v := range old.entry("").Siblings {
		isLater := func(next kv.Version) bool { return next.Actor == v.Actor && counterOf(next.Dot) > counterOf(v.Dot) }
		if !slices.ContainsFunc(r.entry("").Siblings, isLater) {
			return false
		}
	}
	return true
}

func counterOf(dot string) uint64 {
	_, digits, _ := strings.Cut(dot, ":")
	counter, _ := strconv.ParseUint(digits, 10, 64) // a pending write has none, and no actor either
	return counter
}

// keysAtRisk returns the keys of a copy that a draft may change, and those with pending writes.
func (d *device) keysAtRisk(old *table, next *draft) []string {
	keys := slices.Collect(maps.Keys(next.changed))
	if next.changed == nil {
		keys = old.rows.tree.Keys()
	}
	if o := d.overlays[old.name]; o != nil {
		keys = append(keys, o.pending.Keys()...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func (m *Machine) asideEntry(t *table, key string, r *row) *lost.Entry {
	shown := r.entry(key)
	e := &lost.Entry{Table: t.name, TableID: t.id, Key: []byte(key), Context: shown.Context, Value: r.value, Hash: readinfo.HashOf(r.value)}
	e.EditedAt = r.editedAt()
	if len(shown.Siblings) <= lost.MaxSiblings {
		for _, v := range shown.Siblings {
			e.Siblings = append(e.Siblings, lost.Sibling{Hash: readinfo.HashOf(v.Value), EditedAt: v.Time.UnixMilli()})
		}
	}
	e.SeenAt = e.EditedAt
	freshAt := t.fed.freshAt
	if a := r.note(); a != nil { // the row is outdated, and the backup may have the large value that it awaits
		freshAt = a.shown.freshAt
	}
	if freshAt != never {
		e.SeenAt = max(e.SeenAt, m.state.ClusterTime(freshAt).UnixMilli())
	}
	if !shown.Expires.IsZero() {
		e.Expires = shown.Expires.UnixMilli()
	}
	return e
}

// withNewest adds as many of the found entries as fit. The newest are the most likely to be lost.
func withNewest(held, found []*lost.Entry) (all []*lost.Entry, numOmitted int) {
	slices.SortStableFunc(found, func(a, b *lost.Entry) int { return cmp.Compare(b.EditedAt, a.EditedAt) })
	size, isListed := 0, map[string]bool{}
	for i, e := range slices.Concat(held, found) {
		size += asideOverhead + len(e.Key) + len(e.Value) + len(e.Base)
		if fits := i < len(held) || size <= maxAsideBytes; !fits {
			numOmitted++
		} else if !isListed[asideKey(e)] {
			isListed[asideKey(e)] = true
			all = append(all, e)
		}
	}
	return all, numOmitted
}

func asideKey(e *lost.Entry) string {
	return fmt.Sprintf("%c%s\x00%s%016x", asidePrefix, e.Table, e.Key, e.Hash)
}
