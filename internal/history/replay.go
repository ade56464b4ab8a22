package history

// Inverting a user's edits one by one would need all of them, and he can push his own out of the history. It would also
// trust the bases that he has sent. A replay needs neither. It finds the value from before his first edit, and merges
// everyone else's later edits into that.

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/kv"
)

// minLeadIn is how many edits before the first dropped one are replayed, to find those that it has not seen.
const minLeadIn = 16

const isIncomplete = "the history lacks some of the key's edits since then: " + adviceToSave

// replay computes a key's value without some of its edits.
type replay struct {
	k *keyHistory
	// heads has all edits in the order of their acceptance.
	heads []*Head
	byID  map[ID]*Head

	// These describe the selected edits.
	span        span
	since       time.Time
	newest      *Edit
	numSelected int
	// isDropped has those, and their undos. first is the index of the earliest.
	isDropped map[ID]bool
	first     int
	// isRepeated says that an earlier bulk undo has taken back the newest.
	isRepeated bool

	handler Handler
	// value is the result so far, and last the latest one that existed.
	value, last Value
	// seen has hashes of the values that the key has had in this replay.
	seen      map[uint64]bool
	overlaps  places
	bytesRead int
}

// newReplay returns nil if no edit is selected.
func newReplay(k *keyHistory, asked kv.UndoQuery, group ID) *replay {
	r := &replay{k: k, since: asked.Since.Truncate(time.Millisecond), byID: map[ID]*Head{}, isDropped: map[ID]bool{}, seen: map[uint64]bool{}}
	for _, it := range k.items() {
		if k.keeps(&it.Head) {
			r.heads = append(r.heads, &it.Head)
			r.byID[it.ID] = &it.Head
		}
	}
	selected, hash := r.editsOf(asked.User), authorHash
	if asked.Group != "" {
		selected, hash = r.groupOf(group), deviceHash
	}
	if len(selected) == 0 {
		return nil
	}
	r.newest = &Edit{Head: *selected[len(selected)-1], Key: k.key}
	r.numSelected = len(selected)
	r.span = span{hash(selected[0]), tickOf(selected[0].Accepted), tickOf(r.newest.Accepted)}
	if asked.Group != "" {
		r.since = selected[0].Accepted.Time()
	}
	for _, h := range selected {
		r.isDropped[h.ID] = true
	}
	r.dropUndos()
	r.first = slices.IndexFunc(r.heads, func(h *Head) bool { return r.isDropped[h.ID] })
	return r
}

func (r *replay) has(id ID) bool { return r.byID[id] != nil }

func (r *replay) editsOf(user string) []*Head {
	return slices.DeleteFunc(slices.Clone(r.heads), func(h *Head) bool { return h.User != user || h.Accepted.Time().Before(r.since) })
}

// groupOf returns an edit, and the earlier ones that a listing joins with it.
func (r *replay) groupOf(id ID) (group []*Head) {
	bulkUndos := r.k.bulkUndos()
	for _, h := range slices.SortedFunc(slices.Values(r.heads), func(a, b *Head) int { return a.compare(b.Position) }) {
		h.IsUndone, h.BulkUndo = r.has(h.ID.OfUndo()), bulkUndos.covering(r.k.key, h)
		if len(group) > 0 && !h.continues(group[len(group)-1]) {
			break
		}
		if len(group) > 0 || h.ID == id {
			group = append(group, h)
		}
	}
	slices.SortFunc(group, func(a, b *Head) int { return cmp.Compare(a.Accepted, b.Accepted) })
	return group
}

// dropUndos drops the undos of dropped edits, which would otherwise subtract from a sum what was never added.
func (r *replay) dropUndos() {
	for before := 0; before != len(r.isDropped); {
		before = len(r.isDropped)
		for _, h := range r.heads {
			switch s, isBulk := h.span(r.k.key); {
			case r.isDropped[h.ID]:
				// It is selected itself, so what it has undone comes back.
			case isBulk:
				r.maybeDropBulkUndo(s)
			case r.isDropped[h.ID.undone()]:
				r.isDropped[h.ID] = true
			}
		}
	}
}

// maybeDropBulkUndo also drops the other edits in its span, which must stay undone.
func (r *replay) maybeDropBulkUndo(s span) {
	if !slices.ContainsFunc(r.heads, func(h *Head) bool { return s.has(h) && r.isDropped[h.ID] }) {
		return
	}
	r.isDropped[s.id(r.k.key)] = true
	// If the user has undone it himself, that does not count.
	if !isInEffect(s.id(r.k.key), func(id ID) bool { return r.has(id) && !r.isDropped[id] }) {
		return
	}
	r.isRepeated = r.isRepeated || s.has(&r.newest.Head)
	for _, h := range r.heads {
		if s.has(h) {
			r.isDropped[h.ID] = true
		}
	}
}

// writeID is the same for two people who undo the same edits at once. After a redo, it is that of the redo's undo.
func (r *replay) writeID() ID {
	id := r.span.id(r.k.key)
	for r.has(id) {
		id = id.OfUndo().OfUndo()
	}
	return id
}

// start returns the index of the first edit to replay.
func (r *replay) start() int {
	i := max(r.first-minLeadIn, 0)
	for i > 0 && r.heads[i].IsLate {
		i--
	}
	return i
}

// decide implements Undo.Decide.
func (r *replay) decide(shown Shown, handler Handler) (*Result, error) {
	if r.k.Losses != nil && slices.ContainsFunc(*r.k.Losses, r.needs) {
		return nil, r.newest.Refuse(isIncomplete)
	}
	r.handler = handler
	if err := r.runLeadIn(); err != nil {
		return nil, err
	}
	if err := r.runRest(); err != nil {
		return nil, err
	}
	result := &Result{r.value, r.hasSetExpiry(shown)}
	isUnchanged := r.value.isEquivalent(shown.Value) && !result.ResetsExpiry && shown.Conflict == ""
	switch {
	case isUnchanged && (r.isRepeated || len(r.overlaps) == 0):
		return nil, nil
	case isUnchanged:
		return nil, reversal{edit: r.newest}.refuseAt(r.overlaps)
	case hasYjsUpdate(r.value.Bytes) && addsYjsUpdate(r.value.Bytes, shown.Bytes):
		return nil, r.newest.Refuse(isYjsTyping)
	}
	return result, nil
}

// needs reports whether an evicted edit may have been one to replay, or the first to drop.
func (r *replay) needs(l loss) bool {
	lacksStart := l.Start != 0 && !l.Start.Time().Before(r.since)
	lacksLater := l.Latest > r.heads[r.first].Accepted
	switch l.User {
	case r.newest.User:
		isOfGroup := r.span.author != authorHash(&r.newest.Head)
		return lacksStart || isOfGroup && l.Latest > r.newest.Accepted
	case anyUser:
		return lacksStart || lacksLater
	}
	return lacksLater
}

// hasSetExpiry reports whether the key's expiry time is from a selected edit.
func (r *replay) hasSetExpiry(shown Shown) bool {
	s := r.k.Shortened
	if shown.Expires.IsZero() || !s.explains(shown.Expires.UnixMilli()) {
		return false
	}
	return r.span.has(&Head{Position: Position{Accepted: s.Accepted}, Details: Details{User: s.User, Device: s.Device}})
}

func (r *replay) load(i int) (*Edit, error) {
	e, found := r.k.edit(r.heads[i].ID)
	if !found { // it has just been removed
		return nil, cmp.Or(r.k.b.err, errBusy)
	}
	r.bytesRead += len(e.Base) + len(e.Value)
	return &e, nil
}

func (e *Edit) base() Value  { return Value{e.Base, e.HasBase()} }
func (e *Edit) value() Value { return Value{e.Value, e.HasValue()} }

// runLeadIn finds the value from before the first dropped edit.
func (r *replay) runLeadIn() error {
	start, first := r.start(), r.heads[r.first]
	hidesValue := first.LacksBase || first.IsLate && !first.HasBase()
	if start == r.first && hidesValue {
		return r.newest.Refuse("no node knows the value before it: " + adviceToSave)
	}
	for i := start; ; i++ {
		e, err := r.load(i)
		if err != nil {
			return err
		}
		if i == start || r.hasBetterBase(e, r.heads[i-1]) {
			r.set(e.base())
		}
		if i == r.first {
			r.overlaps = nil
			return nil
		}
		if err := r.applyEarlier(e); err != nil {
			return err
		}
	}
}

// hasBetterBase reports whether an edit has read all earlier ones, as they were really merged, and including those that
// the history has lost. Otherwise two nodes may have accepted edits of one value, neither of which was late there.
func (r *replay) hasBetterBase(e *Edit, before *Head) bool {
	followsMerge := before.IsLate && before.Actor == e.Actor
	return e.HasBase() && !e.IsLate && (followsMerge || !r.seen[xxh3.Hash(e.Base)])
}

// applyEarlier is apply for the lead-in. Of edits that the handler has left to a person, readers saw the newest.
func (r *replay) applyEarlier(e *Edit) error {
	if !e.LacksBase {
		if err := r.apply(e); !errors.Is(err, kv.ErrConflict) {
			return err
		}
	}
	r.set(e.value())
	return nil
}

// runRest applies the later edits that stay.
func (r *replay) runRest() error {
	for i := r.first + 1; i < len(r.heads); i++ {
		if r.isDropped[r.heads[i].ID] {
			continue
		}
		e, err := r.load(i)
		switch {
		case err != nil:
			return err
		case e.value().isEquivalent(r.value) && !r.seen[xxh3.Hash(e.Base)]:
			// Ben has set a sum from 100 to 0, and Anna has saved the old document again. It must not become 200.
			continue
		case e.LacksBase:
			return r.newest.Refuse(isIncomplete)
		}
		i = r.fold(e, i)
		if err := r.apply(e); err != nil {
			return err
		}
	}
	return nil
}

// fold extends the edit at an index by those that continue it, and returns the last one's index. An hour of typing then
// takes one merge.
func (r *replay) fold(e *Edit, i int) int {
	for ; e.Kind == Changed && i+1 < len(r.heads) && !r.isDropped[r.heads[i+1].ID]; i++ {
		next, err := r.load(i + 1)
		if err != nil || next.Kind != Changed || !next.base().isIdentical(e.value()) {
			break
		}
		e.Value = next.Value
	}
	return i
}

func (r *replay) set(v Value) {
	r.value = v
	if v.Exists {
		r.last = v
		r.seen[xxh3.Hash(v.Bytes)] = true
	}
}

// apply merges an edit that stays.
func (r *replay) apply(e *Edit) error {
	if e.HasValue() {
		r.seen[xxh3.Hash(e.Value)] = true
	}
	switch {
	case e.Kind == Restored && r.last.Exists:
		// What it has put back may contain dropped edits.
		r.set(r.last)
	case e.base().isEquivalent(r.value), e.Kind == Deleted && (!e.IsLate || !r.value.Exists):
		r.set(e.value())
	case !r.last.Exists:
		// Ben has created the key, and Anna has edited it. It stays as she has saved it.
		r.overlaps.add("")
		r.set(e.value())
	default:
		return r.merge(e)
	}
	return nil
}

func (r *replay) merge(e *Edit) error {
	merged, overlaps, err := r.handler(r.last, e.value(), e.base())
	isUndecided := !merged.Exists && e.HasValue()
	isCreatedAgain := e.Kind == Created && !e.IsLate && e.Accepted > r.heads[r.first].Accepted
	switch {
	case err != nil:
		return err
	case isUndecided:
		return reversal{edit: r.newest}.refuseAt(overlaps)
	case isCreatedAgain && len(overlaps) > 0:
		// Ben has deleted a list, and Anna has written it again from memory. A merge would add up the counts of both.
		return r.newest.Refuse("the key has been created again since: " + adviceToSave)
	}
	// A handler such as lww takes one side whole, and reports no overlap.
	if len(overlaps) == 0 && merged.isEquivalent(e.value()) {
		overlaps = []string{""}
	}
	for _, place := range overlaps {
		r.overlaps.add(place)
	}
	r.set(merged)
	return nil
}
