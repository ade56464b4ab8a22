package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// Histories with erasures.
//
// In some histories of edits, an operator erases keys and prefixes of erasedTable. Meanwhile its writers create, edit
// and delete those keys, long after they have read them. Half of them save, and half push as devices do. They lose
// answers, and repeat their writes at any node. erase_oracle.go has the checks.
//
// In some histories of every kind, all tables are erased before the first write. Nothing else changes, so the usual
// oracles notice if a version loses its creation time on some path, and is then removed.

// A seed's remainder by erasuresOneIn says whether its histories have erasures.
const (
	erasuresOneIn       = 7
	seedErasesAtStart   = 5
	seedErasesMeanwhile = 6
)

const (
	erasedTable      = "patients"
	numErasedWriters = 8
)

func (h *history) startErasures() {
	switch remainder := h.options.Seed % erasuresOneIn; {
	case h.options.Seed < erasuresOneIn: // the quick tests need these few seeds to reach their own cases
	case h.options.GracefulStops: // these begin at once, so eraseAtStart would never find the cluster quiescent
	case remainder == seedErasesAtStart:
		h.eraseAtStart()
	case remainder == seedErasesMeanwhile && h.editors != nil:
		h.erasers = h.startErasers()
	}
}

// eraseAtStart waits until the first nodes have formed a cluster, and gives them all a mark for each table.
func (h *history) eraseAtStart() {
	h.awaitQuiescence()
	if h.err != nil {
		return
	}
	for _, table := range []string{"carts", "lists", editTable, notesTable, stockTable} {
		if err := h.nodes[0].driver.MarkErased(table); err != nil {
			h.fail("erase %s at the start: %w", table, err)
		}
	}
	h.counts[countErasedAtStart]++
	h.awaitQuiescence()
}

// erasers simulates the operator and the writers of erasedTable.
type erasers struct {
	w    *world
	x    *editors
	keys []*erasedKey
	// open has each writer's unanswered write, or nil.
	open      [numErasedWriters]*lateWrite
	numWrites uint64
}

func (h *history) startErasers() *erasers {
	s := &erasers{w: h.world, x: h.editors}
	for _, name := range []string{"anna/1", "anna/2", "bob/1"} {
		s.keys = append(s.keys, &erasedKey{name: name})
	}
	h.after(formationTime, func() {
		h.repeat(pick(s.w, []time.Duration{time.Second, 4 * time.Second}), func() {
			if n := s.x.nodeFor(0, 1); s.hasTable(n) {
				s.erase(n, pick(s.w, []string{"anna/", "anna/1", "anna/2", "bob/", "bob/1"}))
			}
		})
		for writer := range s.open {
			h.repeat(300*time.Millisecond, func() { s.work(writer, s.x.nodeFor(writer, 0.3)) })
		}
	})
	return s
}

// hasTable reports whether a node, which may be nil, has the table. If not, it creates it.
func (s *erasers) hasTable(n *node) bool {
	if n == nil {
		return false
	}
	if _, exists := n.driver.TableEpoch(erasedTable); !exists && n.install(erasedTable, editModule) == nil {
		o := s.x.table
		o.Handler, o.Merge, o.Order = erasedTable, kv.MergeThreeWay, ""
		_ = n.create(erasedTable, o) // create checks the outcome itself
	}
	return n.hasThreeWay(erasedTable)
}

// erase erases the key with a name, or else the prefix.
func (s *erasers) erase(n *node, name string) {
	keys := slices.DeleteFunc(slices.Clone(s.keys), func(k *erasedKey) bool { return !strings.HasPrefix(k.name, name) })
	names, seen := make([]string, len(keys)), make([][]*lateWrite, len(keys))
	for i, k := range keys {
		names[i], seen[i] = k.name, k.storedAt(n)
	}
	err := n.invoke(fmt.Sprintf("erase %q", name), func(ctx context.Context, e *engine.Engine) error {
		remove := func() error {
			_, err := e.Delete(ctx, erasedTable, names, kv.WithAck(kv.AckLocal))
			if errors.Is(err, kv.ErrNotAcknowledged) { // a call on a Driver cannot wait for the disk
				return nil
			}
			return err //nolint:wrapcheck // the operator's own call
		}
		if name == names[0] {
			return e.Erase(ctx, erasedTable, names, remove)
		}
		return e.ErasePrefix(ctx, erasedTable, name, remove)
	}, func(int, error) {})
	if err != nil {
		s.x.checkRefusal(&keys[0].editedKey, err)
		return
	}
	for i, k := range keys {
		s.noteErasure(n, k, seen[i])
	}
}

// work makes a writer read a key, or send its write if that is due.
func (s *erasers) work(writer int, n *node) {
	switch w := s.open[writer]; {
	case !s.hasTable(n):
	case w == nil:
		k := pick(s.w, s.keys)
		if entry := s.read(n, k); isResolved(entry) && entry.Exists() {
			s.begin(writer, k, entry.Value, entry.Context)
		} else if isResolved(entry) {
			s.begin(writer, k, nil, entry.Context)
		}
	case s.w.faultsStopped || s.w.now.After(w.due):
		s.send(w, n)
	}
}

// begin gives a writer its next write. value is nil if the key was absent.
func (s *erasers) begin(writer int, k *erasedKey, value []byte, context string) {
	s.numWrites++
	w := &lateWrite{edit: s.x.newEdit(basis{key: &k.editedKey, value: value, context: context}, false), of: k, writer: writer, number: s.numWrites}
	w.due = s.w.now.Add(s.w.upTo(pick(s.w, []time.Duration{0, 0, 0, time.Second, 4 * time.Second, 15 * time.Second})))
	if value != nil && s.w.chance(0.1) {
		w.written = nil
	}
	w.contained = k.writesIn(decodeDocument(value))
	k.writes, s.open[writer] = append(k.writes, w), w
	s.w.note("writer %d begins %v from %v", writer, w, w.contained)
}

// send makes one attempt at a write.
func (s *erasers) send(w *lateWrite, n *node) {
	before, isLost := w.of.heldAt(n), !s.w.faultsStopped && s.w.chance(0.25)
	hear := func(context string, err error) {
		s.checkAnswer(n, w, err)
		isFinal := err == nil || errors.Is(err, kv.ErrErased) || errors.Is(err, kv.ErrBadContext)
		if isLost || !isFinal || s.open[w.writer] != w {
			return
		}
		s.open[w.writer] = nil
		if err == nil && context != "" && !s.w.faultsStopped && s.w.chance(0.4) {
			s.begin(w.writer, w.of, w.written, context)
		}
	}
	if w.writer%2 == 0 {
		s.save(w, n, hear)
	} else {
		s.push(w, n, hear)
	}
	w.firstSent = cmp.Or(w.firstSent, s.w.now)
	s.noteAttempt(n, w, before)
}

func (s *erasers) save(w *lateWrite, n *node, hear func(context string, err error)) {
	call, mark, options := kv.CallOptions{IdempotencyKey: w.String()}, caller.FirstSave, []kv.WriteOption{kv.WithContext(w.context)}
	if !w.firstSent.IsZero() {
		call.Retry, mark = s.w.now.Sub(w.firstSent)+1, caller.AnySave
	}
	if w.value != nil {
		options = append(options, kv.WithBase(w.value))
	}
	var written kv.Written
	onAck := func(_ int, err error) { hear(w.next(written, false).context, err) }
	waits, err := n.begin("save "+w.String(), func(ctx context.Context, e *engine.Engine) (err error) {
		if ctx = kv.WithCallOptions(ctx, call); w.isDelete() {
			written, err = e.Delete(ctx, erasedTable, []string{w.of.name}, options...)
		} else {
			written, err = e.Put(ctx, erasedTable, []kv.KV{{Key: w.of.name, Value: w.written}}, append(options, asSave(mark))...)
		}
		return err //nolint:wrapcheck // the client's own call
	}, onAck)
	if !waits {
		s.w.after(0, func() { onAck(1, err) }) // the oracle must see the attempt first
	}
}

// isErasedWriter reports whether an ID is that of a writer of erasedTable, which sends no send times.
func isErasedWriter(id push.DeviceID) bool { return id == push.DeviceID{id[0]} }

func (s *erasers) push(w *lateWrite, n *node, hear func(context string, err error)) {
	p := push.Write{
		Device: push.DeviceID{byte(w.writer)}, Number: w.number, Mark: w.number, Table: erasedTable, Key: w.of.name, EditTime: w.due,
		Value: w.written, IsDelete: w.isDelete(), Base: w.value, IsNew: w.value == nil, Context: w.context,
	}
	switch {
	case p.IsNew:
		p.Context = ""
	case w.number%4 == 0:
		p.Context = push.WithoutVersions(push.CreationOf(w.context), false)
	}
	p.TableID = n.tableID(erasedTable)
	err := n.driver.Push(deviceUser, []push.Write{p}, func(answers []push.Answer) {
		a := answers[0]
		s.w.note("%s answers %v: %d %s", n.name, w, a.Outcome, a.Message)
		if a.Outcome == push.Delivered {
			hear(a.Context, nil)
		} else if a.Reason == push.BlockedErased {
			hear("", kv.ErrErased)
		}
	})
	s.w.note("%s: push %v (names versions %v) -> %v", n.name, w, push.NamesVersions(p.Context), err)
	n.wake(0)
}

// finish sends the open writes to a quiescent cluster, and runs the final checks. Then it erases the whole table,
// which must leave none of its history for editors.check to find.
func (s *erasers) finish() {
	for _, w := range s.open {
		if n := pick(s.w, s.w.staying()); w != nil && s.w.err == nil {
			s.work(w.writer, n)
			s.w.run(100 * time.Millisecond)
		}
	}
	s.w.awaitQuiescence()
	if s.w.err != nil || !s.w.staying()[0].hasThreeWay(erasedTable) {
		return
	}
	for _, n := range s.w.staying() {
		for _, k := range s.keys {
			s.checkFinal(n, k)
		}
	}
	s.erase(s.w.staying()[0], "")
}
