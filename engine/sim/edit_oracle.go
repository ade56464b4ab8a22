package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// The oracle of edits.
//
// The other oracle checks which versions a node holds. This one checks what users care about in a
// three-way table: that the value that they read contains each of their edits exactly once.
//
// A document counts how often it contains each edit (edit_document.go). The oracle notes the dot of
// every attempt that a node applies, and asks a reader's node which of those dots the key's causal
// context covers. A resolved read must then contain each covered edit once, unless a covered delete
// has removed it, and no other. Of an unresolved key, some sibling must contain it. The same holds
// for the field that an edit adds and a later one removes. Equal siblings must give equal results.
//
// Less is required in four cases:
//
//   - An edit is "contested" while it is open whether a delete or an expiry has removed it (edit_deletes.go).
//   - An edit is "unchecked" after it has met a write in the mode "siblings", or has been sent again to a
//     cluster that had lost all its data. It may count any number of times.
//   - An attempt is "lost" if its actor was finalized without it, or if it was made at a standalone
//     node that later joined a cluster. No context says whether it has come back under another dot,
//     so a read may contain the edit or not, but not twice. At the end it must be there, unless all
//     its holders have lost their data.
//     The same holds for the attempts from before a node began a cluster of its own.
//   - An edit is "overtaken" if a partial write without an ID contains it, and was stored where it had
//     not arrived. It then shows before it is covered, and may count twice after a merge by hand.
//
// edit_final.go has the checks at the end of a history.

// editedKey is what the oracle knows of one key.
type editedKey struct {
	name  string
	edits []*edit
	// dots holds the versions that were written or read, including those that nodes write by
	// themselves.
	dots    []*trackedDot
	tracked map[*node]trackedAt
	// results maps siblings to the result of their merge.
	results    map[string]string
	exceptions exceptions
	// mayExpire is set once a value has been written with a time to live.
	mayExpire bool
	// failedAsSiblings is set if the key has been failed in the mode "siblings".
	failedAsSiblings bool
}

// edit is one change that a client has made to a document, or a delete.
type edit struct {
	basis
	priceChange

	index int
	// written is the edited document, or nil for a delete.
	written   []byte
	by        int64
	addsField bool
	expires   bool
	// hasOwnLevel is set if the client has chosen another acknowledgement level than that of the table.
	hasOwnLevel bool
	// isAtDevice is set once a device has pushed the edit, unless a person has discarded it there.
	isAtDevice bool
	// hasLostOnlyDisk is set if the edit was acknowledged, and then lost.
	hasLostOnlyDisk bool

	// attempts are the versions as which nodes have stored the edit.
	attempts []*trackedDot
	// removedBy holds the deletes that saw the edit, and fieldRemovedBy the writes that removed its
	// field.
	removedBy, fieldRemovedBy []*edit
	isUnchecked               bool
	// contestedBy holds the expiring values that saw the edit, and the deletes that saw it and may lose.
	contestedBy []*edit
	decision    decision
	// mayReturn is set if a lost write contains the edit. That write may be reissued without a
	// record, and then undoes a removal. So does a merge by hand that was unsure of the removal, and
	// the edit of a forgotten member after the tombstone is gone.
	mayReturn bool
	// isOvertaken is set if a node that lacked the edit has stored a partial write that contains it.
	isOvertaken bool
	// isInBase is set if a device has discarded the edit, and a node has stored a later write that is based on
	// it.
	isInBase bool
	// wasBack is set if the write is a restore, and has reached a node that still had its document.
	wasBack bool
	// isPutBack is set if a device has discarded the edit, and has delivered a restore of a document that contains it.
	isPutBack bool
	// isCarried is set if an old write has taken the edit to a separate cluster, in its base and so without its field stamps.
	isCarried bool
	// numCopies counts the different writes as which the clones of a device have delivered the edit.
	numCopies int
	// holders are the nodes that had the edit when it was acknowledged.
	holders []editHolder
}

// trackedDot is a version of a key, and what has become of its actor.
type trackedDot struct {
	clock.Dot

	// edit is nil if a node wrote the version by itself.
	edit *edit
	// at is the node that made it, if it is an edit.
	at             holder
	isLost, isOver bool
	// isKept is set if a lost version lives on under another dot, and isReplayed if a standalone node has given it that.
	isKept, isReplayed bool
	// hasLostRecord is set at the end if only the values of later edits have it.
	hasLostRecord bool
	// predatesCluster is set if a node has since begun a new cluster.
	predatesCluster bool
	// time is that of an edit's version. unstamped says why that may lack field stamps, or is empty.
	time      clock.Timestamp
	unstamped string
	// rebasedFrom is 0, or the edit's own time if its base has a discarded edit. A node has then applied it to the key's
	// present value, and dated the version after that.
	rebasedFrom clock.Timestamp
}

func (e *edit) isDelete() bool { return e.written == nil }

func (e *edit) String() string {
	if e.isDelete() {
		return fmt.Sprintf("delete %s#%d", e.key.name, e.index)
	}
	if e.putsBack != nil {
		return fmt.Sprintf("restore %s#%d", e.key.name, e.index)
	}
	return fmt.Sprintf("edit %s#%d", e.key.name, e.index)
}

// held returns a node's state of a key, which is empty if the node lacks the table.
func (k *editedKey) held(n *node) (held engine.Held, hasTable bool) {
	held, err := n.driver.Held(editTable, k.name)
	return held, err == nil
}

// watchWrite is called just before a node is given an edit. The function that it returns is called
// just afterwards. It records the attempt if the node has applied one, and reports whether it has.
func (x *editors) watchWrite(n *node, e *edit) (finish func() bool) {
	before, hasTable := e.key.held(n)
	e.wasBack = e.wasBack || e.isBackAt(n)
	return func() bool {
		held, stillHasTable := e.key.held(n)
		if !hasTable || !stillHasTable || held.Made(n.actor) == before.Made(n.actor) {
			return false
		}
		dot := clock.Dot{Actor: n.actor, Counter: held.Made(n.actor)} // a node that settles the key does so first
		isEdit := func(v replica.Version) bool { return v.Dot == dot && bytes.Equal(v.Value, e.written) }
		if !slices.ContainsFunc(held.Versions, isEdit) && (!e.isDelete() || x.isThreeWay(n)) {
			return false
		}
		x.applied(n, e, dot, held.Versions)
		return true
	}
}

// applied records that a node has stored an edit under a dot, and now has these versions.
func (x *editors) applied(n *node, e *edit, dot clock.Dot, versions []replica.Version) {
	if !x.hasStoredEdit && x.w.devices == nil && x.isOneCluster() {
		x.exceptions &^= standaloneNode // the nodes that started alone have met before there was any history
	}
	x.hasStoredEdit = true
	x.w.note("%s stores %v as %v, siblings %s", n.name, e, dot, n.siblings(editTable, e.key.name))
	if slices.ContainsFunc(e.attempts, func(d *trackedDot) bool { return d.predatesCluster }) && !x.isDurable(e) {
		// The cluster has lost all its data, and may get the edit twice: by itself, and in the base of another.
		e.isUnchecked = true
	}
	if x.carriesValue(n, e) {
		x.noteCarried(e)
	}
	attempt := &trackedDot{Dot: dot, edit: e, at: holder{name: n.name, memory: n.memory}}
	if at := slices.IndexFunc(versions, func(v replica.Version) bool { return v.Dot == dot }); at >= 0 && e.key.name == keptKey {
		attempt.time, attempt.unstamped = versions[at].Time(), x.whyUnstamped(n, e)
	}
	e.attempts, e.key.dots = append(e.attempts, attempt), append(e.key.dots, attempt)
	if len(e.attempts) == 1 {
		x.w.counts[countEdit]++
		x.noteRemovals(e)
	} else {
		x.w.counts[countEditStoredAgain]++
	}
	x.decide(n, e)
	switch {
	case e.isUnrecorded || !x.isThreeWay(n):
		x.noteUnrecorded(n, e.key)
	case e.isMergedByHand:
		e.key.exceptions |= mergedByHand
	}
}

// carriesValue reports whether a node has accepted an old write whose base has an edit that was stored in another cluster.
func (x *editors) carriesValue(n *node, e *edit) bool {
	hasSeparateClusters := x.exceptions&standaloneNode != 0
	if !hasSeparateClusters || e.isDelete() || !x.acceptsOldWrites(n) {
		return false
	}
	base, coverage := decodeDocument(e.value), x.coverage(n, e.key)
	return slices.ContainsFunc(e.key.edits, func(seen *edit) bool {
		return base.contribution(seen.index).times > 0 && len(seen.attempts) > 0 && coverage[seen.index] != present
	})
}

// noteCarried is called for such a write.
func (x *editors) noteCarried(e *edit) {
	e.key.exceptions |= carriedValue
	for i, part := range decodeDocument(e.value).contributions {
		if seen := e.key.edits[i]; part.times > 0 {
			seen.isCarried = true
		}
	}
}

func (x *editors) acceptsOldWrites(n *node) bool {
	return x.w.profile.oneSecret || n.table(editTable).Options.AcceptOldWrites
}

// noteRemovals records what a write does to the edits in the document that its client read.
func (x *editors) noteRemovals(e *edit) {
	before, after := decodeDocument(e.value), decodeDocument(e.written)
	if e.expires {
		e.key.mayExpire = true
		e.contestedBy = append(e.contestedBy, e)
	}
	deleted := decodeDocument(e.deleted)
	for _, seen := range e.key.edits[:e.index] {
		// Anna's hidden delete loses against Bob's edit, and writes nothing. She then creates the key again, with the context
		// of her delete. That replaces what she has read and deleted, as it would if her tombstone had been stored.
		if deleted.contribution(seen.index).times != 0 && after.contribution(seen.index).times == 0 {
			seen.contestedBy, seen.decision = append(seen.contestedBy, e), decision{}
		}
		was := before.contribution(seen.index)
		switch {
		case e.expires && (was.times != 0 || len(seen.removedBy) > 0), x.mayLose(e) && was.times != 0:
			seen.contestedBy = append(seen.contestedBy, e)
		case e.isDelete() && was.times > 0:
			seen.removedBy = append(seen.removedBy, e)
		}
		if was.hasField && !after.contribution(seen.index).hasField {
			seen.fieldRemovedBy = append(seen.fieldRemovedBy, e)
		}
	}
}

// noteUnrecorded records a write that was made or read in the mode "siblings", which may lose or
// repeat any edit that it meets.
func (x *editors) noteUnrecorded(n *node, k *editedKey) {
	k.exceptions |= modeSwitch
	for i, c := range x.coverage(n, k) {
		k.edits[i].isUnchecked = k.edits[i].isUnchecked || c != absent
		k.edits[i].decision = decision{}
	}
}

// onReap records that a node has removed a key's tombstones. If it keeps no history for a member that is forgotten,
// a concurrent edit of that member no longer meets the delete, and brings back all that it had.
func (x *editors) onReap(key string, keepsHistoryFor func(name string) bool) {
	if !slices.ContainsFunc(x.forgotten, func(name string) bool { return !keepsHistoryFor(name) }) {
		return
	}
	for _, k := range x.keys {
		for _, e := range k.edits {
			e.mayReturn = e.mayReturn || k.name == key && len(e.removedBy) > 0
		}
	}
}

// observe notes the versions of all keys that a node holds, and which of them it knows to be lost
// or over.
func (x *editors) observe(n *node) {
	for _, k := range x.keys {
		x.coverage(n, k)
	}
}

// markLost records that a version is lost.
func (x *editors) markLost(k *editedKey, d *trackedDot, why exceptions) {
	if d.isLost {
		return
	}
	d.isLost = true
	if k.exceptions |= why; d.edit != nil && !x.w.isInModel() {
		for i, part := range decodeDocument(d.edit.written).contributions {
			k.edits[i].mayReturn = k.edits[i].mayReturn || part.times > 0
		}
	}
}

// presence says whether something is part of a read.
type presence int

const (
	absent presence = iota
	uncertain
	present
)

// coverage returns, for each edit of a key, whether the key's context at a node covers it.
func (x *editors) coverage(n *node, k *editedKey) []presence {
	out := make([]presence, len(k.edits))
	held, hasTable := k.held(n)
	if !hasTable {
		return out
	}
	k.track(n, held)
	for _, d := range k.dots {
		if d.edit != nil {
			out[d.edit.index] = max(out[d.edit.index], d.presenceAt(n, held))
		}
	}
	return out
}

// track adds a node's versions to k.dots, and notes which dots it knows to be lost or over. That
// takes long, and changes only with the node's catalogue.
func (k *editedKey) track(n *node, held engine.Held) {
	for _, v := range held.Versions {
		if !slices.ContainsFunc(k.dots, func(d *trackedDot) bool { return d.Dot == v.Dot }) {
			k.dots = append(k.dots, &trackedDot{Dot: v.Dot})
			k.voidDecisionsLackingAt(n, held)
		}
	}
	catalogue, from := n.driver.Mark("", ""), 0
	if was := k.tracked[n]; was.catalogue == catalogue {
		from = was.numDots
	}
	k.tracked[n] = trackedAt{catalogue, len(k.dots)}
	for _, d := range k.dots[from:] {
		if d.isOver = d.isOver || held.Over(d.Dot); !d.isLost && held.Lost(d.Dot) {
			n.w.editors.markLost(k, d, lostWrite)
		}
		d.isKept = d.isKept || d.isLost && held.Has(held.Renamed(d.Dot))
	}
}

// trackedAt is the state in which track last saw a node.
type trackedAt struct {
	catalogue engine.Mark
	numDots   int
}

// presenceAt reports whether a node's context covers the version. No context mentions a retired
// actor, so then the answer is certain only if the node has applied the retirement.
func (d *trackedDot) presenceAt(n *node, held engine.Held) presence {
	switch has := held.Known.Covers(d.Dot) || held.Got(d.Dot) || d.isOver && held.Over(d.Dot); {
	case d.isLost, d.isOver && (!has || n.driver.Lags()), d.predatesCluster && has:
		return uncertain
	case has:
		return present
	}
	return absent
}

// expected returns whether a read with the given coverage contains something that the edit has
// added, and that the removers have removed.
func (e *edit) expected(coverage []presence, removers []*edit) presence {
	if len(e.attempts) == 0 {
		return absent
	}
	if e.isUnchecked || e.isContestedIn(coverage) {
		return uncertain
	}
	out := coverage[e.index]
	if e.isOvertaken {
		out = max(out, uncertain)
	}
	for _, r := range removers {
		switch c := coverage[r.index]; {
		case c == present && !r.isUnchecked && len(r.contestedBy) == 0 && !e.mayReturn:
			return absent
		case c != absent:
			out = min(out, uncertain)
		}
	}
	return out
}

// read reads a key at a node that has the table, and checks the result.
func (x *editors) read(n *node, k *editedKey) (entry kv.Entry) {
	err := n.invoke("get "+editTable+"/"+k.name, func(ctx context.Context, e *engine.Engine) (err error) {
		entry, err = e.Get(ctx, editTable, k.name)
		return err
	}, nil)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		x.w.fail("%s reads %s: %w", n.name, k.name, err)
	}
	x.checkRead(n, k, entry)
	return entry
}

// checkRead checks an entry that a node has just returned.
func (x *editors) checkRead(n *node, k *editedKey, entry kv.Entry) {
	siblings := n.siblings(editTable, k.name)
	x.w.note("%s shows %s as %s %s, exists %v, siblings %s", n.name, k.name, entry.State, entry.Reason, entry.Exists(), siblings)
	if n.checkContext(editTable, entry); !x.isThreeWay(n) {
		k.failedAsSiblings = k.failedAsSiblings || entry.State == kv.Failed
		return
	}
	x.w.counts[countEditRead]++
	n.checkNotFailed(editTable, k.name, entry)
	x.checkEdits(n, k, entry, x.coverage(n, k))
	if isResolved(entry) {
		x.checkPrices(n, k, shown(entry))
	}
	switch {
	case entry.State == kv.Resolved:
		x.w.counts[countMergedRead]++
		x.checkSameResult(n, k, siblings, entry)
	case !isResolved(entry):
		x.w.counts[countUnresolvedRead+": "+string(entry.State)]++
	}
	if entry.State == kv.Failed && x.excusesOf(k) == 0 {
		x.checkPassingFailure(n, k, entry)
	}
}

// checkPassingFailure checks a key that is failed without an excuse. The node must be cut off from an edit, or that edit
// must have died with its node, which is not known before its actor is finalized.
func (x *editors) checkPassingFailure(n *node, k *editedKey, entry kv.Entry) {
	x.w.counts[countPassingFailure]++
	held, _ := k.held(n)
	isLacking := func(d *trackedDot) bool {
		isMissing := !held.Has(held.Renamed(d.Dot)) && !d.isReplayed && !d.predatesCluster
		return isMissing || x.isOnlyCovered(k, d, held)
	}
	if !x.mayLackEdits(n) && !slices.ContainsFunc(k.dots, isLacking) {
		x.w.fail("%s shows %s as failed (%s), although it has all its edits and reaches all members", n.name, k.name, entry.Reason)
	}
}

// isOnlyCovered reports whether a node's context covers a version that no node has got. Its author has passed on only the
// second of two edits, and has crashed.
func (x *editors) isOnlyCovered(k *editedKey, d *trackedDot, held engine.Held) bool {
	hasGot := func(n *node) bool {
		theirs, hasTable := k.held(n)
		return hasTable && theirs.Got(theirs.Renamed(d.Dot))
	}
	return held.Known.Covers(d.Dot) && !d.isOver && !slices.ContainsFunc(x.w.up(), hasGot)
}

// checkSameResult checks that equal siblings give equal results, on all nodes and at all times.
func (x *editors) checkSameResult(n *node, k *editedKey, siblings string, entry kv.Entry) {
	result := fmt.Sprintf("count %d, checksum %016x, deleted %v", decodeDocument(entry.Value).count, xxh3.Hash(entry.Value), entry.Deleted)
	if before, isKnown := k.results[siblings]; isKnown && before != result {
		x.w.fail("%s merges the siblings %s of %s to %s, and others to %s", n.name, siblings, k.name, result, before)
	}
	k.results[siblings] = result
}

// shown returns the document of a resolved key, or the union of the siblings of an unresolved one.
func shown(entry kv.Entry) (out document) {
	if isResolved(entry) {
		if entry.Exists() {
			out = decodeDocument(entry.Value)
		}
		return out
	}
	for _, v := range entry.Siblings {
		for i, part := range decodeDocument(v.Value).contributions {
			if i == len(out.contributions) {
				out.contributions = append(out.contributions, contribution{})
			}
			out.contributions[i] = contribution{times: max(out.contributions[i].times, part.times), hasField: out.contributions[i].hasField || part.hasField}
		}
	}
	return out
}

// checkEdits checks that an entry contains the edits that it should, given their coverage.
func (x *editors) checkEdits(n *node, k *editedKey, entry kv.Entry, coverage []presence) {
	d, isMerged := shown(entry), isResolved(entry)
	sum, isSumKnown := int64(0), isMerged && k.name == keptKey
	for _, e := range k.edits {
		part := d.contribution(e.index)
		sum, isSumKnown = sum+e.by*int64(part.times), isSumKnown && !e.isUnchecked
		problem := x.problemWith(e, part, coverage, isMerged)
		if problem == "" && isMerged {
			problem = e.problemWithDecided(part, coverage, entry.Exists())
		}
		if problem != "" && x.w.err == nil {
			x.noteEdit(e, coverage)
			x.w.fail("%s reads %s (%s, siblings %s), and it %s", n.name, k.name, entry.State, n.siblings(editTable, k.name), problem)
			return
		}
	}
	if isSumKnown && sum != d.count {
		x.w.fail("%s reads the count %d at %s, and its edits add up to %d", n.name, d.count, k.name, sum)
	}
}

// problemWith describes what is wrong with an edit's contribution in a read, or returns "". The siblings of
// an unresolved key, unlike a merged value, may contain what another sibling has removed.
func (x *editors) problemWith(e *edit, part contribution, coverage []presence, isMerged bool) string {
	if e.isDelete() || e.putsBack != nil {
		return ""
	}
	itself, field := e.expected(coverage, e.removedBy), e.expected(coverage, e.fieldRemovedBy)
	// A removal may have seen only one of the attempts that count.
	isOtherAttempt := max(int(part.times), 1) < x.mostAttempts(e)
	// One old write has carried the edit from another cluster, and is still a sibling of the one that removes its field.
	isInSibling := e.isOvertaken && !isMerged
	isFieldDue := e.addsField && field == present && !e.isDeletedWhole(part, coverage)
	switch isRemovalDue := isMerged && !isOtherAttempt || coverage[e.index] == absent && !isInSibling; {
	case part.times == 1 && e.mayShowUndelivered(coverage, isMerged):
	case part.times > 0 && len(e.attempts) == 0:
		return fmt.Sprintf("contains %v, which no node has accepted", e)
	case int(part.times) > x.mostTimes(e), part.times < 0 && itself != uncertain:
		return fmt.Sprintf("contains %v %d times", e, part.times)
	case part.times == 0 && itself == present:
		return fmt.Sprintf("lacks %v, which its context covers", e)
	case part.times > 0 && itself == absent && isRemovalDue:
		return fmt.Sprintf("contains %v, which is deleted or not covered by its context", e)
	case !part.hasField && isFieldDue:
		return fmt.Sprintf("lacks the field of %v, which its context covers", e)
	case part.hasField && field == absent && isRemovalDue && !x.isFieldAddedAgain(e, part, coverage):
		return fmt.Sprintf("has the field of %v, which is removed or not covered by its context", e)
	}
	return ""
}

// mayShowUndelivered reports whether a read may have an edit only because the value of another write contains it.
func (e *edit) mayShowUndelivered(coverage []presence, isMerged bool) bool {
	isInSibling := e.isInBase && !isMerged && coverage[e.index] == absent
	return isInSibling || e.isPutBack && len(e.attempts) == 0
}

// isDeletedWhole reports whether a covered delete has removed an edit. Its client may not have seen the edit's field, if it
// had removed that in another cluster.
func (e *edit) isDeletedWhole(part contribution, coverage []presence) bool {
	return part.times == 0 && slices.ContainsFunc(e.removedBy, func(r *edit) bool { return coverage[r.index] == present })
}

// isFieldAddedAgain reports whether a document contains a repeated edit more often than any of the covered
// writes that removed its field had seen it.
func (x *editors) isFieldAddedAgain(e *edit, part contribution, coverage []presence) bool {
	hasSeenAll := func(r *edit) bool {
		return coverage[r.index] == present && decodeDocument(r.value).contribution(e.index).times >= part.times
	}
	return part.times > 1 && x.mostAttempts(e) > 1 && coverage[e.index] != absent && !slices.ContainsFunc(e.fieldRemovedBy, hasSeenAll)
}

// mostTimes returns how often a document may contain an edit.
func (x *editors) mostTimes(e *edit) int {
	switch {
	case e.isUnchecked && (e.key.exceptions&modeSwitch != 0 || x.w.devices != nil):
		return maxTimes
	case e.isUnchecked:
		return len(e.attempts) + len(e.contestedBy)
	case len(e.contestedBy) > 0 && (x.hidesDeletes() || e.key.mayExpire): // each time that it is hidden, a concurrent edit may bring it back
		return x.mostAttempts(e) + len(e.contestedBy)
	case e.isOvertaken && e.key.exceptions&mergedByHand != 0:
		return x.mostAttempts(e) + 1
	}
	return x.mostAttempts(e)
}

// mostAttempts returns how many of an edit's attempts may count.
func (x *editors) mostAttempts(e *edit) int {
	most := max(e.numCopies, 1)
	for _, d := range e.attempts {
		if d.isReplayed { // a standalone node and the cluster have each accepted an attempt before they met
			most++
		}
	}
	return min(most, len(e.attempts))
}

// noteOvertaken is called when a node has stored a write without waiting for its parents. If the
// write is partial, it contains edits that the key's context does not cover.
func (x *editors) noteOvertaken(n *node, e *edit) {
	if x.w.isInModel() {
		return
	}
	coverage, read := x.coverage(n, e.key), e.value
	if e.putsBack != nil { // its client has found the key absent, and writes what it had read before
		read = e.putsBack
	}
	for i, part := range decodeDocument(read).contributions {
		e.key.edits[i].isOvertaken = e.key.edits[i].isOvertaken || part.times > 0 && coverage[i] == absent
	}
}

// noteNotRemoved is called when a node has stored a rebased write or a device's delete. That cannot remove those of
// the candidates that the node has never had, which a person may yet deliver from an older image of the device.
func (x *editors) noteNotRemoved(n *node, e *edit, candidates []*edit) {
	coverage := x.coverage(n, e.key)
	for _, other := range candidates {
		isRemoved := slices.Contains(other.removedBy, e) || slices.Contains(other.fieldRemovedBy, e)
		other.mayReturn = other.mayReturn || isRemoved && coverage[other.index] == absent
	}
}

// noteBase is called when a node has stored a save. If that counts by its base alone, the sibling also shows the edits
// in its base, which the key's context need not cover.
func (x *editors) noteBase(n *node, e *edit) {
	held, _ := e.key.held(n)
	isDeleted := slices.ContainsFunc(held.Versions, func(v replica.Version) bool { return v.Deleted })
	isAtItsNode := func(d *trackedDot) bool { return x.w.node(d.at.name).memory == d.at.memory }
	coverage := x.coverage(n, e.key)
	for i, part := range decodeDocument(e.value).contributions {
		seen := e.key.edits[i]
		if part.times == 0 || coverage[i] != absent {
			continue
		}
		// In a new cluster the key may be absent, and then gets the whole value.
		isOfOldCluster := slices.ContainsFunc(seen.attempts, func(d *trackedDot) bool { return d.predatesCluster })
		// So does a deleted key, which can thus show an edit that was lost with its node's data.
		isRevived := isDeleted && len(seen.attempts) > 0 && !slices.ContainsFunc(seen.attempts, isAtItsNode)
		seen.isInBase = true
		if !x.w.isInModel() {
			seen.isOvertaken = seen.isOvertaken || isOfOldCluster || seen.isCarried || isRevived
		}
	}
}

// noteEdit writes the oracle's view of an edit, and of those that remove it, to the trace.
func (x *editors) noteEdit(e *edit, coverage []presence) {
	for _, e := range slices.Concat([]*edit{e}, e.removedBy, e.fieldRemovedBy) {
		x.w.note("%v is %s, holders %v, exceptions %v", e, []string{"not covered", "perhaps covered", "covered"}[coverage[e.index]], e.holders, x.exceptionsOf(e.key))
		for _, d := range e.attempts {
			x.w.note("  %s stored it as %v: lost %v, over %v", d.at.name, d.Dot, d.isLost, d.isOver)
		}
	}
}

// mergeByHand returns the document with which a careful user would end a conflict: all that the
// siblings contain, without what one of them has removed.
func (x *editors) mergeByHand(n *node, k *editedKey, entry kv.Entry) []byte {
	d, coverage := shown(entry), x.coverage(n, k)
	for i := range d.contributions {
		e, part := k.edits[i], &d.contributions[i]
		itself, field := e.expected(coverage, e.removedBy), e.expected(coverage, e.fieldRemovedBy)
		if itself == absent {
			part.times = 0
		}
		part.hasField = part.hasField && field != absent
		e.mayReturn = e.mayReturn || part.times > 0 && itself == uncertain || part.hasField && field == uncertain
		d.count += e.by * int64(part.times)
	}
	for price := range d.prices {
		if _, newest := k.changesOf(price, d); newest != nil {
			d.prices[price] = newest.index + 1
		}
	}
	return x.w.wrap(d.encode())
}

// checkCall checks the arguments of a call of the handler. After a switch of the mode, open
// conflicts are still resolved as before.
func (x *editors) checkCall(n *node, key string, versions []replica.Version, base *replica.Version) {
	x.w.counts[countEditCall]++
	switch {
	case x.hidesDeletes() && slices.ContainsFunc(versions, func(v replica.Version) bool { return v.Deleted }):
		x.w.fail("%s shows the handler a hidden delete of %s", n.name, key)
	case x.switches, x.w.bug.siblings:
	case len(versions) != 2 || base == nil:
		x.w.fail("%s calls the three-way handler on %s with %d versions, base known %v", n.name, key, len(versions), base != nil)
	case versions[0].Stamp > versions[1].Stamp:
		x.w.fail("%s calls the three-way handler on %s with the newer version first", n.name, key)
	}
}

// checkRefusal checks that a write is refused with one of the errors that a client must expect.
func (x *editors) checkRefusal(k *editedKey, err error) {
	if errors.Is(err, kv.ErrErased) && x.mayRefuseAsErased() {
		return
	}
	for _, expected := range []error{
		kv.ErrStaleContext, kv.ErrNotReady, kv.ErrClosed, kv.ErrNoTable, kv.ErrNoQuorum, kv.ErrDiskFull,
		kv.ErrBadContext, kv.ErrOldMembers, kv.ErrOverloaded, kv.ErrTooManySiblings, context.Canceled,
	} {
		if errors.Is(err, expected) {
			x.w.counts["edit refused: "+expected.Error()]++
			return
		}
	}
	x.w.fail("a write of %s is refused: %w", k.name, err)
}
