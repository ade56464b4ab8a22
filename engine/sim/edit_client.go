package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/partial"
	"github.com/kvnode/kvnode/kv"
)

// The three-way table and its keys, which share a partition. Only deletedKey is deleted or expires.
// The table's plugin has the table's name.
const (
	editTable  = "edits"
	keptKey    = "k3"
	deletedKey = "k5"
)

const (
	// clientTimeout is how long a client waits for an answer.
	clientTimeout = 3 * time.Second
	// repeatWindow is the time within which a repetition need not be marked.
	repeatWindow = 10 * time.Minute
	// maxSends limits how often a client sends one write.
	maxSends = 6
	// editPadding is the length of long documents. A dozen records of them exceed a frame.
	editPadding = 20 << 10
)

// editors simulates the clients of a three-way table; edit_oracle.go has the overview. Each client
// reads a key, edits the document and writes it back, one write at a time.
type editors struct {
	editProfile

	w      *world
	keys   []*editedKey
	people []*person
	// settling counts, for each node, its calls of Settle that have not returned.
	settling map[*node]int
	// exceptions holds those that apply to all keys.
	exceptions exceptions
	// lastChange is when a node last became ready, found a member or lost one.
	lastChange time.Time
	// served lists the nodes that have been ready, with the data that they had then.
	served []holder
	// hasStoredEdit is set once a node has stored an edit.
	hasStoredEdit bool
	// forgotten names the members that were forgotten and may return.
	forgotten []string
	// verdicts has recent results of the handler, by the hash of the call.
	verdicts map[uint64]engine.Verdict
	// fingerprints has the fingerprint of deletedKey when each node was last observed.
	fingerprints map[*node]engine.Mark
}

// basis is what a client bases a write on: a document, and the causal context that came with it.
type basis struct {
	key     *editedKey
	value   []byte // nil if the key was absent
	context string
	// versions are the dots of what was read.
	versions []clock.Dot
	// isMergedByHand is set if the client has computed the value from the siblings of an unresolved
	// key.
	isMergedByHand bool
	// isUnrecorded is set if the context comes from a node at which the table was not three-way.
	isUnrecorded bool
	// putsBack is the document that the client has just deleted, if it is going to save that again.
	putsBack []byte
	// deleted is the document that the client has just deleted, if that has written nothing.
	deleted []byte
}

// request is a client's write of one edit, through all the times that it is sent.
type request struct {
	*edit

	client  int
	options []kv.WriteOption
	id      string
	sends   int
	// unansweredSince is when the first attempt with an unknown outcome was sent, or zero.
	unansweredSince time.Time
	sendsBase       bool
	lastSent        time.Time
	// isUnmarked is set if repetitions do not say that they are, as those of a proxy do not.
	isUnmarked bool
	// isAcknowledged is set if the client has its answer, and somebody else repeats the request.
	isAcknowledged bool
	// person is set for a save; see edit_save.go.
	person *person
	// isConditional is set if the write is decided by the key's home node.
	isConditional bool
}

func newEditors(w *world, length time.Duration) *editors {
	x := &editors{
		editProfile: drawEditProfile(w, length), w: w,
		settling: map[*node]int{}, verdicts: map[uint64]engine.Verdict{}, fingerprints: map[*node]engine.Mark{},
	}
	for _, name := range []string{keptKey, deletedKey} {
		x.keys = append(x.keys, &editedKey{name: name, tracked: map[*node]trackedAt{}, results: map[string]string{}})
	}
	return x
}

func (x *editors) start() {
	x.w.note("edit profile %+v", x.editProfile)
	for client := range x.numClients {
		x.startOver(client)
	}
	for i := range x.numPeople {
		x.people = append(x.people, &person{client: x.numClients + i})
		x.openForm(x.people[i])
	}
	x.operate()
}

// later schedules a client's next action, unless the history is over by then.
func (x *editors) later(d time.Duration, do func()) {
	x.w.after(d, func() {
		if !x.w.faultsStopped {
			do()
		}
	})
}

// nodeFor picks the node for a client's call: its usual one or, with the given probability, any. It
// returns nil if no node serves.
func (x *editors) nodeFor(client int, roam float64) *node {
	serving := slices.DeleteFunc(x.w.up(), func(n *node) bool { return n.paused || !n.driver.Ready() })
	if len(serving) == 0 {
		return nil
	}
	if usual := x.w.nodes[client%len(x.w.nodes)]; slices.Contains(serving, usual) && !x.w.chance(roam) {
		return usual
	}
	return pick(x.w, serving)
}

// anyKey picks the key of an edit. deletedKey gets half of them, or a third if its deletes can lose, since less can be
// checked of those edits.
func (x *editors) anyKey() *editedKey {
	kept, deleted := x.keys[0], x.keys[1]
	if x.subtractsDeletes(deletedKey) && x.expiry == 0 {
		return pick(x.w, x.keys)
	}
	return pick(x.w, []*editedKey{kept, kept, deleted})
}

// startOver makes a client begin its next edit with a read, after a pause.
func (x *editors) startOver(client int) {
	x.later(time.Millisecond+x.w.upTo(x.pause), func() {
		if n := x.nodeFor(client, x.roam); n == nil || !x.hasTable(n) || !x.beginEdit(client, n, x.anyKey()) {
			x.startOver(client)
		}
	})
}

// beginEdit reads a key and schedules the write. It returns false if the client cannot use what it
// has read.
func (x *editors) beginEdit(client int, n *node, k *editedKey) bool {
	entry := x.read(n, k)
	b, isUsable := x.basisOf(n, k, entry)
	switch isWhole := isResolved(entry) || b.isMergedByHand; {
	case !isUsable:
		return false
	case isResolved(entry) && x.w.chance(x.home/2):
		x.update(client, n, k)
	case isWhole && x.table.Order != kv.HomeOrder && x.w.chance(x.blind):
		b.context = "" // nothing happens at the node between the read and the write
		x.send(x.newRequest(client, b), n)
	default:
		x.thinkAndWrite(client, b)
	}
	return true
}

// basisOf returns what a client makes of a read. Of an unresolved key, it may edit only the newest
// sibling, as a program does that does not ask for siblings, or merge them itself. It leaves a key
// failed if no exception explains that, so that the final check finds it.
func (x *editors) basisOf(n *node, k *editedKey, entry kv.Entry) (b basis, isUsable bool) {
	b = x.shownAt(n, k, entry)
	switch {
	case isResolved(entry):
	case b.isUnrecorded, x.mergesByHand && entry.State != kv.Unavailable && (entry.State != kv.Failed || x.excusesOf(k) != 0):
		b.value, b.isMergedByHand = x.mergeByHand(n, k, entry), true
	case x.w.chance(0.5):
		b.context = partial.Context(entry)
	default:
		return b, false
	}
	return b, true
}

// shownAt returns the value and the context of an entry that a node has just returned.
func (x *editors) shownAt(n *node, k *editedKey, entry kv.Entry) basis {
	b := basis{key: k, context: entry.Context, isUnrecorded: !x.isThreeWay(n)}
	if entry.Exists() {
		b.value = entry.Value
	}
	held, _ := k.held(n)
	for _, v := range held.Versions {
		b.versions = append(b.versions, v.Dot)
	}
	return b
}

// hasArrivedAt reports whether a node has all the versions that were read.
func (b basis) hasArrivedAt(n *node) bool {
	held, hasTable := b.key.held(n)
	return hasTable && len(b.versions) > 0 && !slices.ContainsFunc(b.versions, func(d clock.Dot) bool { return !held.Has(d) })
}

func isResolved(e kv.Entry) bool {
	return len(e.Siblings) == 0 || e.State == kv.Single || e.State == kv.Resolved
}

func (x *editors) thinkAndWrite(client int, b basis) {
	think := x.w.upTo(x.think)
	if client == 0 && x.late > 0 {
		think = x.late
	}
	x.later(think, func() { x.send(x.newRequest(client, b), x.nodeForWrite(client, b)) })
}

// newEdit draws an edit of a document. A put adds to the count, and may add a field, remove one and set a price.
func (x *editors) newEdit(b basis, mayDelete bool) *edit {
	e := &edit{basis: b, index: len(b.key.edits)}
	b.key.edits = append(b.key.edits, e)
	if b.putsBack != nil {
		x.w.counts[countPutBack]++
		e.written = b.putsBack
		return e
	}
	if mayDelete && b.key.name == deletedKey && x.w.chance(x.deletes) {
		return e
	}
	d := decodeDocument(b.value)
	e.by, e.addsField = 1+x.w.rand.Int64N(3), x.w.chance(0.6)
	d.count, d.padding = d.count+e.by, 0
	if len(d.contributions) > 0 && x.w.chance(0.5) {
		d.contributions[len(d.contributions)-1-x.w.rand.IntN(min(len(d.contributions), 8))].hasField = false
	}
	*d.contributionToChange(e.index) = contribution{times: 1, hasField: e.addsField}
	x.maySetPrices(e, &d)
	if x.w.usesPatches() {
		d.padding = x.w.patchedPadding()
	}
	if x.w.profile.bulky && x.w.chance(0.3) {
		d.padding = editPadding
	}
	e.written = x.w.wrap(d.encode())
	x.w.net.noteDocument(e.written)
	return e
}

func (x *editors) newRequest(client int, b basis) *request {
	r := &request{edit: x.newEdit(b, true), client: client}
	if !x.w.chance(x.withoutID) {
		r.id, r.isUnmarked = r.edit.String(), x.mayRepeatUnmarked(r.edit)
	}
	switch {
	case b.context == "":
	case x.w.chance(x.home / 2):
		r.options, r.isConditional = append(r.options, kv.IfUnchanged(b.context)), true
	default:
		r.options, r.isConditional = append(r.options, kv.WithContext(b.context)), x.table.Order == kv.HomeOrder
	}
	if x.w.chance(0.3) {
		level := pick(x.w, kv.AckLevels())
		r.options, r.hasOwnLevel = append(r.options, kv.WithAck(level)), level != x.table.Ack
	}
	if r.expires = !r.isDelete() && b.key.name == deletedKey && x.w.chance(x.expiry); r.expires {
		r.options = append(r.options, kv.WithTTL(time.Second))
	}
	return r
}

// mayRepeatUnmarked draws whether the repetitions of an edit are unmarked. Across a gap in the ID log, such a
// repetition of a creation may create a deleted key again.
func (x *editors) mayRepeatUnmarked(e *edit) bool {
	mayCreateAgain := e.value == nil && e.key.name == deletedKey
	return x.w.chance(x.unmarked) && !mayCreateAgain && !x.switches
}

// sendLater sends a request after a delay, to the node that nodeFor picks then.
func (x *editors) sendLater(r *request, d time.Duration, roam float64) {
	x.later(d, func() { x.send(r, x.nodeFor(r.client, roam)) })
}

// send makes one attempt at a write. n is nil if no node serves. The client gives up waiting after
// a while, and always if the answer is lost.
func (x *editors) send(r *request, n *node) {
	r.sends, r.lastSent = r.sends+1, x.w.now
	if n == nil || r.isDelete() && x.settling[n] > 0 { // such a delete would block, which a call on a Driver cannot
		x.onAnswer(r, x.w.now, basis{}, kv.ErrNotReady)
		return
	}
	n.countContext(editTable, r.key.name, r.context)
	sentAt, isUnrecorded, isLost := x.w.now, !x.isThreeWay(n), x.w.chance(x.loseAnswer)
	hear := once(func(a answer) { x.onAnswer(r, sentAt, r.next(a.written, isUnrecorded), a.err) })
	tell := func(a answer) {
		if a.err == nil {
			x.acknowledged(n, r.edit)
		}
		if !isLost {
			hear(a)
		}
	}
	if r.isConditional && !n.driver.Home(editTable, r.key.name).IsZero() {
		x.runAtHome(n, r.key, r.String(), &r.edit, func(ctx context.Context, e *engine.Engine) (kv.Written, error) { return r.call(ctx, e, sentAt) }, tell)
	} else {
		x.writeHere(n, r, tell)
	}
	timeout := clientTimeout
	if isLost {
		timeout = x.w.upTo(pick(x.w, []time.Duration{10 * time.Millisecond, time.Second, 3 * clientTimeout}))
	}
	x.later(timeout, func() { hear(answer{err: kv.ErrNotAcknowledged}) })
}

// answer is the result of an attempt.
type answer struct {
	written kv.Written
	err     error
}

// writeHere makes an attempt that the node decides itself.
//
// A call on a Driver is canceled as soon as it would wait for the members, and the client tries
// again later. But a real node stores a write without an ID even if the members do not answer, so
// such a write is sometimes repeated at once with a context that lets it go on.
func (x *editors) writeHere(n *node, r *request, tell func(answer)) {
	var written kv.Written
	var isApplied bool
	onAck := func(nodes int, err error) {
		x.w.answered(n, r.String(), nodes, err)
		tell(answer{written, err})
	}
	waits, err := n.begin(r.String(), func(ctx context.Context, e *engine.Engine) (err error) {
		finish := x.watchWrite(n, r.edit)
		written, err = r.call(ctx, e, x.w.now)
		if errors.Is(err, context.Canceled) && !errors.Is(err, kv.ErrNotAcknowledged) && r.id == "" && x.w.chance(0.5) {
			x.w.note("%s stops waiting for what %v has read", n.name, r.edit)
			isAhead := !r.hasArrivedAt(n)
			r.mayLackBase = true
			written, err = r.call(unanswered{ctx}, e, x.w.now)
			if isAhead && !errors.Is(err, kv.ErrStaleContext) {
				r.key.exceptions |= unknownBase
			}
			x.noteOvertaken(n, r.edit)
		}
		if isApplied = finish(); !isApplied {
			x.checkFirstSave(n, r, err)
		} else if r.person != nil {
			x.noteBase(n, r.edit)
		}
		return err
	}, onAck)
	switch {
	case err != nil && isApplied:
		x.w.fail("%s has applied %v, and refuses it: %w", n.name, r, err)
	case err == nil && !isApplied && !r.unansweredSince.IsZero():
		x.w.counts[countEditRecognized]++
	}
	if !waits {
		onAck(1, err)
	}
}

// unanswered is the context of a call whose waits end at once, as if no member had answered in
// time, although the call itself is not canceled.
type unanswered struct {
	context.Context //nolint:containedctx // it is a context
}

// Err implements context.Context.
func (unanswered) Err() error { return nil }

// once returns a function that calls do only the first time.
func once[T any](do func(T)) func(T) {
	isDone := false
	return func(v T) {
		if !isDone {
			isDone = true
			do(v)
		}
	}
}

func (r *request) String() string {
	return fmt.Sprintf("%v, send %d (context %v, conditional %v, ID %v, base %v, retry %v, unmarked %v, save %q, expires %v)",
		r.edit, r.sends, r.context != "", r.isConditional, r.id != "", r.sendsBase, !r.unansweredSince.IsZero(), r.isUnmarked, r.saveHeader(), r.expires)
}

// call makes the write on an engine.
func (r *request) call(ctx context.Context, e *engine.Engine, now time.Time) (kv.Written, error) {
	o := kv.CallOptions{IdempotencyKey: r.id}
	if age := now.Sub(r.unansweredSince); !r.unansweredSince.IsZero() && (!r.isUnmarked || age >= repeatWindow) {
		o.Retry = age + 1
	}
	options := r.options
	if r.person != nil {
		options = append(slices.Clone(options), asSave(r.saveHeader()))
	}
	if r.sendsBase && r.value != nil && !r.isMergedByHand {
		options = append(slices.Clone(options), kv.WithBase(r.value))
	}
	return r.write(kv.WithCallOptions(ctx, o), e, options...)
}

func asSave(kind caller.Save) kv.WriteOption {
	return func(o *kv.WriteOptions) { o.Internal.Save = kind }
}

// write puts the edited document, or deletes the key.
func (e *edit) write(ctx context.Context, on *engine.Engine, options ...kv.WriteOption) (kv.Written, error) {
	if e.isDelete() {
		return on.Delete(ctx, editTable, []string{e.key.name}, options...) //nolint:wrapcheck // the client's own call
	}
	return on.Put(ctx, editTable, []kv.KV{{Key: e.key.name, Value: e.written}}, options...) //nolint:wrapcheck // the client's own call
}

// next returns the basis of a client that continues from its own write, without a read.
func (e *edit) next(written kv.Written, isUnrecorded bool) basis {
	b := basis{key: e.key, value: e.written, isUnrecorded: isUnrecorded}
	if e.isDelete() && len(e.attempts) == 0 {
		b.deleted = e.value
		if e.value == nil {
			b.deleted = e.deleted
		}
	}
	for _, d := range e.attempts {
		b.versions = append(b.versions, d.Dot)
	}
	if len(written.Contexts) > 0 {
		b.context = written.Contexts[0]
	}
	return b
}

// onAnswer continues after an attempt. If its outcome is unknown, the client repeats that very
// request, provided that it has an ID and a context.
func (x *editors) onAnswer(r *request, sentAt time.Time, next basis, err error) {
	switch {
	case r.isAcknowledged:
	case r.person != nil:
		x.onSaveAnswer(r, sentAt, next, err)
	case err == nil && next.context != "" && x.mayPutBack(r.edit):
		next.putsBack = r.value
		x.thinkAndWrite(r.client, next)
	case err == nil:
		x.maybeRepeatLater(r)
		x.continueFrom(r.client, next)
	case !errors.Is(err, kv.ErrNotAcknowledged):
		x.onRefusal(r, err)
	case r.id == "" || r.context == "" || r.sends == maxSends:
		x.startOver(r.client)
	default:
		if r.unansweredSince.IsZero() {
			r.unansweredSince = sentAt
		}
		if x.w.counts[countEditRetried]++; x.w.bug.dropsID {
			r.id, r.unansweredSince = "", time.Time{}
		}
		x.sendLater(r, x.w.upTo(100*time.Millisecond), 0.7)
	}
}

// maybeRepeatLater sends an acknowledged edit again, as a job runner does that has not recorded its success. By then the
// edit may have been replaced, its record collected, and its node restarted.
func (x *editors) maybeRepeatLater(r *request) {
	isEditOfValue := r.context != "" && r.value != nil && !r.isDelete() && !r.isMergedByHand
	if !r.isUnmarked || r.isConditional || !isEditOfValue || !x.w.chance(0.2) {
		return
	}
	again := *r
	again.isAcknowledged, again.sendsBase = true, true
	again.unansweredSince = cmp.Or(r.unansweredSince, r.lastSent) // beyond repeatWindow it says that it is a repetition
	x.w.counts[countEditRepeatedLate]++
	x.sendLater(&again, x.w.upTo(15*time.Second), 0.5)
}

// continueFrom begins a client's next edit after an acknowledged one.
func (x *editors) continueFrom(client int, b basis) {
	if b.context == "" || !x.w.chance(x.reuse) && (!x.autosaves || client != x.numClients-1) {
		x.startOver(client)
		return
	}
	x.w.counts[countContextReused]++
	x.later(x.w.upTo(100*time.Millisecond), func() { x.thinkAndWrite(client, b) })
}

// onRefusal continues after an attempt that wrote nothing. The node may be fetching what it lacks,
// so the client tries again, sooner or later with the base.
func (x *editors) onRefusal(r *request, err error) {
	isConflict := r.isConditional && errors.Is(err, kv.ErrConflict)
	if !isConflict {
		x.checkRefusal(r.key, err)
	}
	if r.context == "" || r.sends == maxSends || (isConflict || errors.Is(err, kv.ErrBadContext)) && r.unansweredSince.IsZero() {
		x.startOver(r.client)
		return
	}
	r.sendsBase = r.sendsBase || r.id != "" && errors.Is(err, kv.ErrStaleContext) && x.w.chance(0.5)
	x.sendLater(r, x.w.upTo(400*time.Millisecond), x.roam)
}
