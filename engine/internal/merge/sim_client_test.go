package merge_test

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// read is what a client has got: a value, which is the base of edit, and a context.
type read struct {
	edit       merge.Edit
	seen       clock.Context
	shown      []byte
	isResolved bool
	err        error
}

var errBroken = errors.New("the handler is broken")

// read merges the key's siblings. If that fails, it shows the newest with a partial context.
func (n *node) read() read {
	r := n.merged()
	if errors.Is(r.err, merge.ErrIncomplete) {
		fromAll := n.fetch(clock.Clock{})
		if r = n.merged(); errors.Is(r.err, merge.ErrIncomplete) && fromAll && !n.mayWithhold() {
			n.fail("a merge is withheld although all members were asked")
		}
	}
	if r.err == nil {
		if !n.isForCosts {
			n.checkRead(r)
		}
		return r
	}
	values := slices.DeleteFunc(replica.Canonical(n.rep.Get(theKey)), func(v replica.Version) bool { return v.Deleted })
	out := partialRead(values[len(values)-1].Dot, values[len(values)-1].Value)
	out.err = r.err
	return out
}

func partialRead(d clock.Dot, value []byte) read {
	e := merge.Edit{Read: merge.PartialRead, Parents: []clock.Dot{d}, Base: merge.Value{Bytes: value}}
	if value == nil {
		e.Base.Kind = merge.Absent
	}
	return read{edit: e, seen: clock.Context{}, shown: value}
}

func (n *node) merged() (r read) {
	versions := n.rep.Get(theKey)
	r.seen, r.edit = n.rep.Context(theKey), merge.Edit{Read: merge.FullRead, IsMerged: len(versions) > 1, Base: merge.Value{Kind: merge.Absent}}
	values := 0
	for _, v := range versions {
		if r.edit.Parents = append(r.edit.Parents, v.Dot); !v.Deleted {
			r.edit.Base, values = merge.Value{Bytes: v.Value}, values+1
		}
	}
	if n.reads++; values > 1 || values == 1 && len(versions) > 1 && !n.hidesDeletes {
		r.edit.Base, r.err = n.runPlan(versions)
	}
	r.shown, r.isResolved = r.edit.Base.Bytes, r.err == nil
	return r
}

func (n *node) runPlan(versions []replica.Version) (merge.Value, error) {
	if n.isBroken {
		return merge.Value{}, errBroken
	}
	plan, err := n.rep.PlanMerge(theKey, versions)
	if err != nil {
		return merge.Value{}, err
	}
	n.calls, n.mostCalls = n.calls+plan.Len(), max(n.mostCalls, plan.Len())
	result, err := plan.Run(merge.Rules{HidesDeletes: n.hidesDeletes}, n.handle)
	if err == nil && !n.isForCosts {
		n.checkRestored(plan, versions, result)
	}
	return result, err
}

// mergedByHand is the read of a client that gets the siblings of an unresolved key, and merges them
// correctly.
func (n *node) mergedByHand() read {
	r := n.merged()
	if !r.isResolved {
		r.edit.Base, r.shown = merge.Value{Kind: merge.Unknown}, n.expected(r.seen)
	}
	return r
}

// request is one write of a client.
type request struct {
	read

	client   int
	value    []byte // nil for a delete
	made     *clientEdit
	firstAt  int64
	attempts int
	written  replica.Written
}

func (w *world) newRequest(client int, r read) *request {
	q := &request{read: r, client: client, made: &clientEdit{}}
	if len(w.made) >= slots && w.deletes > 0 || w.now <= w.duration && w.chance(w.deletes) {
		return q
	}
	q.value = make([]byte, w.valueBytes)
	copy(q.value, r.shown)
	q.value[len(w.made)%slots]++
	binary.BigEndian.PutUint64(q.value[slots:], w.random.Uint64())
	w.made = append(w.made, q.made)
	return q
}

// runClient makes one edit. It reads first, unless it continues with the context of its last put.
func (w *world) runClient(client int, last *read) {
	if w.now > w.duration || client > 0 && w.stopOthers > 0 && w.now > w.stopOthers {
		return
	}
	n, think := w.members[client%w.nodes], w.random.Int64N(w.think+1)
	if client == 0 && w.late > 0 {
		think = w.late
	}
	isBlind := last == nil && w.chance(w.blind)
	if last == nil {
		if last = new(n.read()); !last.isResolved && w.mergesItself {
			*last = n.mergedByHand()
		}
	}
	q := w.newRequest(client, *last)
	if isBlind && last.isResolved {
		q.edit.Writer, q.edit.Read, q.edit.Waived = merge.BlindClient, merge.ExactRead, merge.Unsettled
		w.submit(q, n)
		return
	}
	if w.chance(w.roam) {
		n = w.anyNode()
	}
	if w.chance(w.retry) {
		binary.BigEndian.PutUint64(q.edit.ID[:], w.random.Uint64()|1)
	}
	w.after(think, func() { w.submit(q, n) })
}

// submit sends a request. The answer to the first attempt of one with an ID is lost.
func (w *world) submit(q *request, n *node) {
	if w.now > w.duration {
		return
	}
	if q.attempts++; q.attempts == 1 {
		q.firstAt = w.now
	} else {
		q.edit.RetryAge = w.now - q.firstAt + 1
	}
	err := n.write(q)
	if err == nil && q.edit.ID != (merge.ID{}) && q.attempts == 1 {
		w.after(w.random.Int64N([]int64{10, second, 10 * second}[w.random.IntN(3)]), func() { w.submit(q, w.anyNode()) })
		return
	}
	var next *read
	if err == nil && q.written.New && (w.chance(w.reuse) || w.autosaves && q.client == 0) {
		if next = new(partialRead(q.written.Dot, q.value)); len(q.written.Versions) == 1 {
			next.edit.Read, next.seen, next.isResolved = merge.FullRead, q.written.Context, true
		}
	}
	w.after(1+w.random.Int64N(w.pause+1), func() { w.runClient(q.client, next) })
}

// write applies a request, and removes obstacles as the engine does.
func (n *node) write(q *request) (err error) {
	edit := q.edit
	edit.Waived |= merge.Uncollected
	if !edit.IsMerged && edit.Base.Kind == merge.Present {
		edit.Base = merge.Value{Kind: merge.Missing}
	}
	try := func() { q.written, err = n.apply(q.value, q.seen, edit) }
	if try(); errors.Is(err, merge.ErrParentsMissing) {
		n.fetch(n.rep.Clock())
		try()
	}
	if errors.Is(err, merge.ErrBaseMissing) {
		edit.Base = q.edit.Base
		try()
	}
	if errors.Is(err, merge.ErrMustSettle) {
		n.settle()
		edit.Waived |= merge.Unsettled
		try()
	}
	n.note(q, err)
	return err
}

func (n *node) apply(value []byte, seen clock.Context, e merge.Edit) (replica.Written, error) {
	w := replica.Write{Key: theKey, Value: value, Delete: value == nil, Visible: !n.hidesDeletes, IsForced: true, Edit: &e, Now: n.stamp()}
	w.Context, w.Over = seen.Clone(), clock.Context{}
	for a := range n.isRetired {
		delete(w.Context, a)
		w.Over[a] = 1 << 60
	}
	defer n.flush()
	return n.rep.Write(w)
}

func (n *node) settle() {
	if r := n.read(); r.isResolved {
		r.edit.Writer, r.edit.Waived = merge.Settler, merge.Unsettled|merge.Uncollected
		if _, err := n.apply(r.shown, r.seen, r.edit); !errors.Is(err, merge.ErrFull) {
			n.must(err)
		}
	}
}

// note tells the checks what has become of an attempt.
func (n *node) note(q *request, err error) {
	isExpected := errors.Is(err, merge.ErrParentsMissing) || errors.Is(err, merge.ErrUndecidable) ||
		(errors.Is(err, merge.ErrFull) || errors.Is(err, replica.ErrTooManySiblings)) && (n.mayWithhold() || n.breaksHandler)
	switch {
	case err != nil && !isExpected:
		n.fail("a write is refused: %v", err)
	case err != nil:
		n.refused++
	case !q.written.New:
	case q.value == nil:
		for i, e := range n.made {
			e.isDeleted = e.isDeleted || q.shown != nil && q.shown[i] != 0
		}
	default:
		if q.made.dots = append(q.made.dots, q.written.Dot); len(q.made.dots) > 1 {
			n.duplicates++
		} else {
			n.edits++
		}
	}
}
