package history

// Inverting a user's edits one by one would need all of them, and he can push his own out of the history. It would also
// trust the bases that he has sent. A replay needs neither. It finds the value from before his first edit, and merges
// everyone else's later edits into that.
//
// Undos are not merged, since what they have written may contain the user's changes. They are dropped together with the
// edits that they have taken back. A replay therefore also corrects a sum from which two nodes have subtracted one edit.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/kv"
)

// minLeadIn is how many edits before the first dropped one are replayed, to find those that it has not seen.
const minLeadIn = 16

const (
	isIncomplete = "the history lacks some of the key's edits since then: " + adviceToSave
	lacksFirst   = "the history may lack the user's first edits since then: give an earlier time, or " + adviceToSave
)

// replay computes a key's value without some of its edits.
type replay struct {
	k *keyHistory
	// heads has all edits in the order of their acceptance, except the void ones.
	heads, void []*Head
	indexOf     map[ID]int
	// causeOfExpiry is the result of causesOfExpiries.
	causeOfExpiry map[ID]*Head
	// checkContext returns an error once the request has ended.
	checkContext func() error

	// id is the write ID of the result.
	id ID

	// These describe the selected edits.
	span        span
	since       time.Time
	newest      *Edit
	numSelected int
	// isDropped has those, and the undos since then with their edits. first is the index of the earliest.
	isDropped map[ID]bool
	first     int
	// partialUndos are in effect and not dropped, because the history lacks the first edit that they have taken back.
	partialUndos []*Head
	// mayLackFirst says that the user's first edit since the time may have been evicted from between two others.
	mayLackFirst bool
	// inEffect has the dropped undos that count, newest first.
	inEffect []*Head
	// isRedo says that the selected edit is an undo, which is taken back by itself.
	isRedo bool
	// isRepeated says that the same user's earlier undos have taken back all selected edits.
	isRepeated bool
	// isNested is set for a replay that only serves the lead-in of another.
	isNested bool

	handler Handler
	shape   Shape
	// stamper is nil if the table has no field stamps.
	stamper Stamper
	changes map[*Head]*editChanges
	// shown is what readers get for the key.
	shown Value
	// isPastLeadIn says that the result so far may lack dropped edits.
	isPastLeadIn bool
	// value is the result so far, and last the latest one that existed.
	value, last Value
	// inTrash is the delete that the trash would list at this point of the lead-in, or nil.
	inTrash *Edit
	// reached has hashes of the values that the key has had in this replay, and seen also those of the applied edits.
	reached, seen map[uint64]bool
	overlaps      places
	bytesRead     int
	// isAmbiguous says that a later edit may or may not have been meant to repair a sum.
	isAmbiguous bool
	// keepsTyping says that some dropped edits are typing in a field of Yjs, which stays.
	keepsTyping bool
}

// emptyReplay returns a replay that drops nothing yet.
func emptyReplay(ctx context.Context, k *keyHistory) *replay {
	r := &replay{
		k: k, checkContext: ctx.Err,
		indexOf: map[ID]int{}, isDropped: map[ID]bool{}, changes: map[*Head]*editChanges{},
		reached: map[uint64]bool{}, seen: map[uint64]bool{},
	}
	all := k.items()
	clearCurrentIfConcurrent(withoutVoid(all))
	for _, it := range all {
		switch {
		case !k.keeps(&it.Head):
			// It is obsolete.
		case it.IsVoid:
			r.void = append(r.void, &it.Head)
		default:
			r.indexOf[it.ID] = len(r.heads)
			r.heads = append(r.heads, &it.Head)
		}
	}
	r.causeOfExpiry = k.causesOfExpiries(r.heads)
	return r
}

// clearCurrentIfConcurrent finds the edits that have missed an earlier one. During a network split, Anna adds a note at one
// node, and then Ben deletes the key at another. There his delete is current, and her edit arrives late. A replay must merge
// the two, as it does at her node.
func clearCurrentIfConcurrent(inOrderOfAcceptance []*item) {
	var lastLateArrival uint64
	var newest clock.Timestamp
	for i, it := range inOrderOfAcceptance {
		// Her entry is current too if it was copied from her node, and each node makes the entry of an expiry by itself.
		// But a delete names the newest version that it has seen.
		isLateDelete := i > 0 && it.Kind == Deleted && it.Read < inOrderOfAcceptance[i-1].Accepted
		// The office changes a price and changes it back, so an older offline edit has the key's value as its base. It loses.
		isOlderChange := it.Kind == Changed && it.Time < newest
		newest = max(newest, it.Time)
		if !it.IsCurrent {
			lastLateArrival = max(lastLateArrival, it.number)
		} else if it.number < lastLateArrival || isLateDelete || isOlderChange {
			it.IsCurrent = false
		}
	}
}

// newReplay returns nil if no edit is selected. ctx names the user who undoes them.
func newReplay(ctx context.Context, k *keyHistory, asked kv.UndoQuery, group ID) *replay {
	r := emptyReplay(ctx, k)
	r.since = asked.Since.Truncate(time.Millisecond)
	selected, hash := r.editsOf(asked.User), authorHash
	if asked.Group != "" {
		selected, hash = slices.DeleteFunc(r.groupOf(group), func(h *Head) bool { return h.IsVoid }), deviceHash
	}
	if len(selected) == 0 {
		return nil
	}
	r.newest = &Edit{Head: *selected[len(selected)-1], Key: k.key}
	r.numSelected = len(selected)
	r.span = span{author: hash(selected[0]), from: tickOf(selected[0].Accepted), to: tickOf(r.newest.Accepted)}
	if asked.Group != "" {
		r.since = selected[0].Accepted.Time()
	}
	for _, h := range selected {
		r.isDropped[h.ID] = true
	}
	r.first = r.indexOf[selected[0].ID]
	r.dropUndos()
	r.mayLackFirst = k.hasLoss(r.mayHideFirst)
	r.chooseID(selected, caller.User(ctx))
	return r
}

// chooseID leaves out the first edits, as far as the user has already taken them back. Anna undoes Ben, he edits again, and
// she repeats her command. Each of her two undos can then be redone by itself.
//
// Edits that others have taken back stay in the span. If Eve has undone Ben, they would otherwise return when Anna undoes Eve.
func (r *replay) chooseID(selected []*Head, user string) {
	own := newUndos(r.k.key)
	for _, h := range r.inEffect {
		if h.User == user {
			own.visit(h)
		}
	}
	firstNew := slices.IndexFunc(selected, func(h *Head) bool { return !own.has(h) && !own.has(cmp.Or(r.causeOfExpiry[h.ID], h)) })
	if firstNew < 0 {
		r.isRepeated = true
		r.id = r.idOfCorrection()
		return
	}
	// Someone who undoes his own edits twice selects his first undo too.
	r.isRepeated = r.newest.IsBulk && r.newest.User == user
	written := r.span
	written.from = tickOf(selected[firstNew].Accepted)
	// Two people who undo the same edits at once get the same write ID. After a redo, it must be a new one.
	for r.k.has(written.id(r.k.key)) {
		written.to++
	}
	r.span.to = written.to
	r.id = written.id(r.k.key)
}

func (r *replay) editsOf(user string) []*Head {
	return slices.DeleteFunc(slices.Clone(r.heads), func(h *Head) bool { return h.User != user || h.Accepted.Time().Before(r.since) })
}

// groupOf returns an edit, and the earlier ones that a listing joins with it.
func (r *replay) groupOf(id ID) []*Head {
	newestFirst := slices.SortedFunc(slices.Values(slices.Concat(r.heads, r.void)), func(a, b *Head) int { return a.compare(b.Position) })
	at := slices.IndexFunc(newestFirst, func(h *Head) bool { return h.ID == id })
	if at < 0 {
		return nil
	}
	return firstGroup(r.k, r.k.bulkUndos(), slices.Values(newestFirst[at:]), func(h *Head) *Head { return h })
}

// dropUndos drops the undos from the first dropped edit on, and what they have taken back, which may be earlier still.
// A selected undo has no effect, so its edits return. A correction cannot be taken back: without it, the value would be wrong.
func (r *replay) dropUndos() {
	inEffect := newUndos(r.k.key)
	for i := len(r.heads) - 1; i >= r.first; i-- {
		h := r.heads[i]
		isTakenBack := r.isDropped[h.ID] || !inEffect.visit(h)
		if isTakenBack {
			r.isDropped[h.ID] = true
		}
		if isTakenBack && !h.isCorrection(r.k.key) {
			continue
		}
		if target, found := r.firstUndoneBy(h); found {
			r.isDropped[h.ID] = true
			r.inEffect = append(r.inEffect, h)
			r.first = min(r.first, target)
		} else if h.IsUndo {
			r.partialUndos = append(r.partialUndos, h)
		}
	}
	for expiry, cause := range r.causeOfExpiry {
		r.isDropped[expiry] = r.isDropped[expiry] || r.isDropped[cause.ID]
	}
}

// firstUndoneBy returns the index of the first edit that an edit has taken back, or at which a correction has begun.
func (r *replay) firstUndoneBy(undo *Head) (i int, found bool) {
	s, isBulk := undo.span(r.k.key)
	if !isBulk {
		i, found = r.indexOf[undo.ID.undone()]
		return i, found
	}
	if s.isCorrection {
		i = slices.IndexFunc(r.heads, func(h *Head) bool { return tickOf(h.Accepted) >= s.from })
	} else {
		i = slices.IndexFunc(r.heads, s.has)
	}
	return i, i >= 0 && tickOf(r.heads[i].Accepted) == s.from
}

// start returns the index of the first edit to replay.
func (r *replay) start() int {
	i := max(r.first-minLeadIn, 0)
	for i > 0 && (!r.heads[i].IsCurrent || r.mayFollowGap(r.heads[i])) {
		i--
	}
	return i
}

// decide implements Undo.Decide.
func (r *replay) decide(shown Shown, handler Handler) (*Result, error) {
	result, isUnchanged, err := r.run(shown, handler)
	switch {
	case err != nil:
		return nil, err
	case !isUnchanged:
		return result, nil
	case r.isRepeated:
		return nil, nil
	case r.keepsTyping && len(r.overlaps) > 0:
		return nil, r.newest.Refuse(isYjsTyping)
	case r.isAmbiguous, !shown.Exists && len(r.overlaps) > 0:
		return nil, reversal{edit: r.newest}.refuseAt(r.overlaps)
	case !shown.Exists:
		// The value in the trash still has the edits, so they must not count as undone.
		return nil, nil
	}
	// Ben has taken 100 from a sum, and put it back. Without a record, he could still undo only the second edit.
	return result, nil
}

// run returns the key's value without the dropped edits, and whether that is what readers get already.
func (r *replay) run(shown Shown, handler Handler) (_ *Result, isUnchanged bool, _ error) {
	r.use(shown, handler)
	if err := r.checkComplete(); err != nil {
		return nil, false, err
	}
	if err := r.runLeadIn(); err != nil {
		return nil, false, err
	}
	before := r.value
	if err := r.runRest(); err != nil {
		return nil, false, err
	}
	if err := r.keepUntouched(shown, before); err != nil {
		return nil, false, err
	}
	r.keepsTyping = hasYjsUpdate(r.value.Bytes) && addsYjsUpdate(r.value.Bytes, shown.Bytes)
	if r.keepsTyping {
		r.value.Bytes = r.overlaps.keepTyping("", r.value.Bytes, shown.Bytes)
	}
	resetsExpiry := r.hasSetExpiry(shown)
	if r.value.isEquivalent(shown.Value) && !resetsExpiry && shown.Conflict == "" {
		return &Result{Value: shown.Value}, true, nil
	}
	return &Result{r.value, resetsExpiry}, false, nil
}

// use gives the replay what it needs of the engine.
func (r *replay) use(shown Shown, handler Handler) {
	r.handler, r.shape = handler, shown.Shape
	r.shown = shown.Value
}

// checkComplete refuses a replay for which the entries are not enough.
func (r *replay) checkComplete() error {
	staysInSpan := func(h *Head) bool { return r.span.has(h) && !r.isDropped[h.ID] }
	switch {
	case r.k.hasLoss(r.needs), slices.ContainsFunc(r.partialUndos, r.mayUndoTwice):
		return r.newest.Refuse(isIncomplete)
	case r.mayLackFirst && !r.span.has(r.heads[r.first]): // the lead-in ends too early to look for the gap
		return r.newest.Refuse(lacksFirst)
	case slices.ContainsFunc(r.heads, staysInSpan):
		return r.newest.Refuse("the history cannot tell it from another edit of that time: " + adviceToSave)
	}
	return nil
}

// mayUndoTwice reports whether merging a partial undo may subtract an edit that the replay has never added.
func (r *replay) mayUndoTwice(undo *Head) bool {
	begin := r.heads[r.first].Accepted
	if s, isBulk := undo.span(r.k.key); isBulk {
		return s.to >= tickOf(begin)
	}
	return r.k.hasLoss(func(l loss) bool { return l.Latest > begin })
}

// mayHideFirst is for a time in the middle of a user's edits. Ben edits at 9:55, wipes the key at 10:01, and floods its
// history. The wipe is evicted without setting loss.Start, and his first entry since 10:00 has the wiped key as its base.
func (r *replay) mayHideFirst(l loss) bool {
	user := r.newest.User
	isEarlier := func(h *Head) bool { return h.User == user && h.Accepted.Time().Before(r.since) }
	isRecent := l.mayBeOf(user, r.since) || l.mayBeOf(user, r.heads[r.first].Accepted.Time())
	return isRecent && (l.Start != 0 || slices.ContainsFunc(r.heads, isEarlier))
}

func (r *replay) mayFollowGap(h *Head) bool {
	return r.mayLackFirst && !h.Accepted.Time().Before(r.since)
}

// needs reports whether an evicted edit may have been one to replay, or the first to drop.
func (r *replay) needs(l loss) bool {
	lacksStart := l.Start != 0 && !l.Start.Time().Before(r.since)
	lacksLater := l.Latest > r.heads[r.first].Accepted
	switch {
	case r.span.isCorrection:
		return lacksLater
	case l.User == r.newest.User:
		isOfGroup := r.span.author != authorHash(&r.newest.Head)
		return lacksStart || isOfGroup && l.Latest > r.newest.Accepted
	case l.User == anyUser:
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
	return r.span.has(&Head{Accepted: s.Accepted, User: s.User, Device: s.Device})
}

// load returns the edit at an index, in the plugin's shape.
func (r *replay) load(i int) (*Edit, error) {
	e, err := r.read(r.heads[i])
	if err == nil {
		r.shape.upgrade(e)
	}
	return e, err
}

// read returns an edit as it is stored.
func (r *replay) read(h *Head) (*Edit, error) {
	if err := r.checkContext(); err != nil {
		return nil, err
	}
	e, found := r.k.editAt(h.Position)
	if !found { // it has just been removed
		return nil, cmp.Or(r.k.b.err, errBusy)
	}
	e.IsCurrent = h.IsCurrent
	r.bytesRead += e.size()
	return &e, nil
}

func (e *Edit) base() Value  { return Value{e.Base, e.HasBase()} }
func (e *Edit) value() Value { return Value{e.Value, e.HasValue()} }

// runRest applies the edits that stay. The first is one of them if a correction has begun there, and it has since been redone.
func (r *replay) runRest() error {
	r.isPastLeadIn = true
	if r.k.isExpiry(r.heads[r.first]) {
		r.set(r.last) // the key existed until then, so a delete just before has lost
	}
	for i := r.first; i < len(r.heads); i++ {
		r.keepPutBack(i)
		if r.isDropped[r.heads[i].ID] {
			continue
		}
		e, err := r.load(i)
		switch {
		case err != nil:
			return err
		case e.value().isEquivalent(r.value) && !r.seen[xxh3.Hash(e.Base)] && !r.isOwnChangeOfSum(e):
			// Ben has set a sum from 100 to 0, and Anna has saved the old document again. It must not become 200.
			r.listSums(e)
			continue
		case e.LacksBase:
			return r.newest.Refuse(isIncomplete)
		}
		if wentBack.isOn(e.ID) {
			err = r.applyGoingBack(e)
		} else {
			i = r.fold(e, i)
			err = r.apply(e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isOwnChangeOfSum is for an edit that looks like a repair. Ben sells one of 100, Carl adds one, and a single undo of the
// sale gives 101. Only a bulk undo of an edit before Carl's can have taken his for a repair, so other replays must keep it.
func (r *replay) isOwnChangeOfSum(e *Edit) bool {
	if e.Kind != Changed || e.LacksBase {
		return false
	}
	var later spans
	if !r.isRedo {
		later = append(later, r.span)
	}
	for _, undo := range r.inEffect {
		if s, isBulk := undo.span(r.k.key); isBulk && undo.Accepted > e.Accepted {
			later = append(later, s)
		}
	}
	isTakenInBulk := func(h *Head) bool { return later.covering(r.k.key, h) != ID{} }
	if slices.ContainsFunc(r.heads[r.first:r.indexOf[e.ID]], isTakenInBulk) {
		return false
	}
	merged, _, err := r.handler(r.value, e.value(), e.base())
	return err == nil && merged.Exists && !merged.isEquivalent(r.value)
}

// listSums lists the places at which an edit that looks like a repair may be a change of its own. The stock is 100, Ben
// sells one, and Anna adds one. Only she knows whether it should be 100 or 101 without him.
func (r *replay) listSums(e *Edit) {
	if e.Kind != Changed || e.LacksBase {
		return
	}
	merged, _, err := r.handler(r.value, e.value(), e.base())
	if err == nil && merged.isEquivalent(r.value) {
		return
	}
	r.isAmbiguous = true
	differences := placesOf(r.value.Bytes, merged.Bytes)
	if len(differences) == 0 {
		r.overlaps.add("")
	}
	for _, place := range differences {
		r.overlaps.add(place)
	}
}

// fold extends the edit at an index by those that continue it, and returns the last one's index. An hour of typing then
// takes one merge.
func (r *replay) fold(e *Edit, i int) int {
	// An offline edit keeps its own time, which decides whether it loses against one that has arrived first.
	mayLose := func(e *Edit) bool { return len(r.newerBefore(e, r.stays)) > 0 || len(r.newerAtSamePlaces(e)) > 0 }
	canContinue := (e.Kind == Changed || r.isCreatedAgain(e)) && !mayLose(e)
	for ; canContinue && i+1 < len(r.heads) && r.stays(r.heads[i+1]) && !wentBack.isOn(r.heads[i+1].ID); i++ {
		next, err := r.load(i + 1)
		if err != nil || next.Kind != Changed || !next.base().isIdentical(e.value()) || len(r.newerAtSamePlaces(next)) > 0 {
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
		hash := xxh3.Hash(v.Bytes)
		r.reached[hash], r.seen[hash] = true, true
	}
}

// apply merges an edit that stays.
func (r *replay) apply(e *Edit) error {
	if e.HasValue() {
		r.seen[xxh3.Hash(e.Value)] = true
	}
	if r.losesToDelete(e) {
		return r.applyToDeleted(e)
	}
	stamps, err := r.stampsFor(e)
	switch {
	case err != nil:
		return err
	case stamps != "":
		// Even if the value equals the base, a newer edit may have changed a field back.
		return r.merge(e, stamps)
	case e.Kind == Restored && r.last.Exists:
		// What it has put back may contain dropped edits.
		r.set(r.last)
	case e.base().isEquivalent(r.value), e.Kind == Deleted && (!r.value.Exists || r.hasRemovedKey(&e.Head)):
		r.set(e.value())
	case e.base().isEquivalent(r.last):
		// An edit of the deleted value brings the key back.
		r.set(e.value())
	case !r.last.Exists:
		// Ben has created the key, and Anna has edited it. It stays as she has saved it.
		r.overlaps.add("")
		r.set(e.value())
	default:
		return r.merge(e, "")
	}
	return nil
}

func (r *replay) merge(e *Edit, stamps fieldstamp.List) error {
	merged, overlaps, err := r.mergeKeepingAdditions(e, r.handlerWith(Stamps{stamps, e.Time, newerSide}))
	if err == nil && r.isOlderAt(overlaps, e) {
		merged, overlaps, err = r.handlerWith(Stamps{stamps, e.Time, olderSide})(e.value(), r.last, e.base())
	}
	isUndecided := !merged.Exists && e.HasValue()
	hasOpaqueOverlap := len(overlaps) > 0 && !json.Valid(merged.Bytes)
	switch {
	case err != nil:
		return err
	case isUndecided:
		return reversal{edit: r.newest}.refuseAt(overlaps)
	case r.isCreatedAgain(e) && (hasOpaqueOverlap || hasNewNumber(merged, r.last, e.value())):
		// Ben has deleted a list, and Anna has written it again from memory. A merge would add up the counts of both.
		// If her open editor has only saved a note, nothing is added up, and she gets the list back with that note.
		return r.newest.Refuse("the key has been created again since: " + adviceToSave)
	}
	switch {
	case e.Kind == Deleted && merged.isEquivalent(r.last):
		// A delete that has lost is no overlap, because the undo is complete.
		overlaps = nil
	case len(overlaps) == 0 && merged.isEquivalent(e.value()) && !e.base().isEquivalent(r.last):
		// A handler such as lww takes one side whole, and reports no overlap.
		overlaps = []string{""}
	}
	for _, place := range overlaps {
		r.overlaps.add(place)
	}
	r.set(merged)
	return nil
}

func (r *replay) isCreatedAgain(e *Edit) bool {
	at := r.indexOf[e.ID]
	followsDelete := at > r.first && (e.IsCurrent || r.heads[at-1].Kind == Deleted)
	return e.Kind == Created && followsDelete
}

// hasNewNumber reports whether merged JSON has some number more often than both sides together, as after adding up.
func hasNewNumber(merged, older, newer Value) bool {
	inOlder, inNewer := countNumbers(older), countNumbers(newer)
	for number, count := range countNumbers(merged) {
		if count > inOlder[number]+inNewer[number] {
			return true
		}
	}
	return false
}

func countNumbers(v Value) map[json.Number]int {
	counts, decoder := map[json.Number]int{}, json.NewDecoder(bytes.NewReader(v.Bytes))
	decoder.UseNumber()
	for token, err := decoder.Token(); err == nil; token, err = decoder.Token() {
		if number, isNumber := token.(json.Number); isNumber {
			counts[number]++
		}
	}
	return counts
}
