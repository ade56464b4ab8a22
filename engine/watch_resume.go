package engine

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/sync/feed/summary"
	"github.com/kvnode/kvnode/kv"
)

const (
	// resumeTimeout is how long a watch waits for the changes that its token has seen. It polls
	// every resumePause.
	resumeTimeout = 2 * time.Second
	resumePause   = 20 * time.Millisecond
	// maxListedBytes bounds the changed keys that a member lists for another.
	maxListedBytes = 16 << 20
)

// resumption takes a watcher from a position to the present: first the keys that a peer has listed,
// if the local log does not reach back far enough, and then a reader of the local log.
type resumption struct {
	from     changes.Position
	peerKeys [][]byte
	reader   *changes.Reader
}

// keyPrefixes selects the keys that have one of its prefixes. They are sorted, and none begins with another.
type keyPrefixes [][]byte

func keysWithPrefixes(prefixes ...string) (all keyPrefixes) {
	for _, prefix := range slices.Sorted(slices.Values(prefixes)) {
		if !all.has([]byte(prefix)) {
			all = append(all, []byte(prefix))
		}
	}
	return all
}

func everyKey() keyPrefixes { return keyPrefixes{{}} }

func (all keyPrefixes) hasEveryKey() bool { return all.has(nil) }

func (all keyPrefixes) has(key []byte) bool {
	i, isEqual := slices.BinarySearchFunc(all, key, bytes.Compare)
	isUnderPrevious := i > 0 && bytes.HasPrefix(key, all[i-1])
	return isEqual || isUnderPrevious
}

// awaitFirstEra waits for a step if the table's log has no era yet, since a token from before the
// first era cannot be resumed. A step begins the era of a new table, and CreateTable may return earlier.
func (e *Engine) awaitFirstEra(ctx context.Context, t *table) {
	r := t.log.Follow()
	isNew := r.Position().IsZero()
	r.Close()
	if isNew {
		e.awaitStep(ctx)
	}
}

// resume returns nil if neither this node nor a peer can list the changes since a position. A peer
// need not list keys that are not wanted.
func (e *Engine) resume(ctx context.Context, t *table, from changes.Position, wanted keyPrefixes) *resumption {
	ctx, cancel := context.WithTimeout(ctx, resumeTimeout)
	defer cancel()
	own := func(p changes.Position) (*changes.Reader, error) { return t.awaitPosition(ctx, p) }
	var others []func(queryFrame) replyFrame
	for _, p := range e.shared.published.Load().peers {
		others = append(others, func(q queryFrame) replyFrame { return e.queryPeer(ctx, p.actor, q, wanted) })
	}
	return t.resume(from, own, others)
}

// awaitPosition resumes the table's log at p, waiting until this node has everything that p has
// seen.
func (t *table) awaitPosition(ctx context.Context, p changes.Position) (*changes.Reader, error) {
	for {
		r, err := t.log.Resume(p)
		if !errors.Is(err, changes.ErrAhead) || !t.isReplicated() {
			return r, err
		}
		if !wait.Sleep(ctx, resumePause) {
			return nil, err
		}
	}
}

// resume tries the local log, and then each peer. A node that has just started, or has received the
// table by a full transfer, does not know which keys were deleted before.
func (t *table) resume(from changes.Position, own func(changes.Position) (*changes.Reader, error), others []func(queryFrame) replyFrame) *resumption {
	switch r, err := own(from); {
	case err == nil:
		return &resumption{reader: r}
	case !errors.Is(err, changes.ErrForgotten) || !t.isReplicated():
		return nil
	}
	for _, ask := range others {
		reply := ask(queryFrame{Table: t.name, Epoch: t.epoch, Since: from.AppendBinary(nil)})
		if reached, err := changes.ParsePosition(reply.Position); err == nil {
			if r, err := own(reached); err == nil {
				return &resumption{from: from.Seeing(reached), peerKeys: reply.Keys, reader: r}
			}
		}
	}
	return nil
}

// changeListing collects, for a peer, the keys changed since a position and the position after
// them.
type changeListing struct {
	reader *changes.Reader
	wanted keyPrefixes
	reply  replyFrame
	bytes  int
}

// listChanges starts a changeListing. It returns nil if the local log cannot answer the query
// either.
func (s *store) listChanges(f queryFrame, wanted keyPrefixes) *changeListing {
	t, err := s.tableAt(f.Table, f.Epoch)
	if err != nil {
		return nil
	}
	from, err := changes.ParsePosition(f.Since)
	if err != nil {
		return nil
	}
	r, err := t.log.Resume(from)
	if err != nil {
		return nil
	}
	return &changeListing{reader: r, wanted: wanted}
}

// gather examines up to the given number of keys, and reports whether the reply is complete.
func (r *changeListing) gather(keys int) (done bool) {
	for range keys {
		key, news, err := r.reader.Next()
		if err != nil || r.bytes > maxListedBytes {
			r.reply = replyFrame{}
			return true
		}
		if news == nil && r.wanted.has([]byte(key)) {
			r.reply.Keys, r.bytes = append(r.reply.Keys, []byte(key)), r.bytes+len(key)
		}
		if r.reader.IsCaughtUp() {
			r.reply.Knows, r.reply.Position = true, r.reader.Position().AppendBinary(nil)
			return true
		}
	}
	return false
}

// watchToken is a decoded resume token: the table's epoch, the rules under which its conflicts were
// seen, and the position.
type watchToken struct {
	epoch, rulesHash uint64
	position         changes.Position
}

func (t watchToken) text(table string) string {
	b := binary.AppendUvarint(make([]byte, 0, 256), t.epoch)
	return backend.WatchToken.Wrap(table, t.position.AppendBinary(binary.BigEndian.AppendUint64(b, t.rulesHash)))
}

func parseWatchToken(table, text string) (watchToken, error) {
	b, err := backend.WatchToken.Unwrap(table, text)
	if err != nil {
		return watchToken{}, err
	}
	if epoch, n := binary.Uvarint(b); n > 0 && len(b) >= n+8 {
		if position, err := changes.ParsePosition(b[n+8:]); err == nil {
			return watchToken{epoch: epoch, rulesHash: binary.BigEndian.Uint64(b[n:]), position: position}, nil
		}
	}
	return watchToken{}, fmt.Errorf("%w: it was not issued by a watch", kv.ErrBadToken)
}

// unknownRules differs from every result of viewRulesHash.
const unknownRules = 0

// viewRulesHash hashes everything that determines how a table's siblings are resolved. It is the
// same on all nodes.
func (sh *sharedState) viewRulesHash(t *table) uint64 {
	t = sh.store.current(t)
	rec, _ := sh.store.handler(t)
	r := viewRules{rec, t.options.Unresolved, t.options.Deletes, t.expiryRule(), planRules{}}
	isThreeWay := rec.RecordsEdits()
	if isThreeWay {
		r.plan = sh.planRules(t)
		r.plan.skipsDeletedCreations = sh.store.understands(level17) && t.mergesDeletesOfValues() // so the hash stays while an older member restarts
	}
	return t.views.rulesHash.of(r, func() uint64 {
		text := fmt.Append(nil, handlerText(r.handler), r.unresolved, r.deletes, true) // all releases must hash the same text
		if isThreeWay && !r.plan.HidesDeletes {
			text = append(text, " winner keeps time"...)
		}
		if isThreeWay {
			text = append(text, " notes"...)
		}
		if isThreeWay && needsUndosCompared(rec.Plugin) {
			text = append(text, " compares undos"...)
		}
		if r.plan.skipsDeletedCreations {
			text = append(text, " skips deleted creations"...)
		}
		// ExpireWithLast is the seed 0, which gives the hash that earlier releases compute.
		return xxh3.HashSeed(text, uint64(r.expiry)) | 1
	})
}

// handlerText formats a record exactly as version 0.4.0 does, whatever fields its type has now.
func handlerText(h catalogue.Handler) string {
	l := h.Limits
	if h == h.WithoutAdditions() {
		return fmt.Sprintf("{{} %d %s %s %d %d {%d %d %d %s} %d %t %t}",
			h.TableEpoch, h.Plugin, h.SHA256, h.Epoch, h.Time, l.MemoryBytes, l.Fuel, l.OutputBytes, l.Reset, h.Rewriter, h.Disabled, h.ByHand)
	}
	return fmt.Sprintf("{{} {} %d %s %s %d %d {%d %d %d %s %d %d} %d %t %t %s %s %t}",
		h.TableEpoch, h.Plugin, h.SHA256, h.Epoch, h.Time, l.MemoryBytes, l.Fuel, l.OutputBytes, l.Reset, l.FuelPerByte, l.MemoryPerByte,
		h.Rewriter, h.Disabled, h.ByHand, h.Merge, h.Config, h.ChecksWrites())
}

// invalidateViews makes the watchers of a table check whether viewRulesHash has changed.
func (s *store) invalidateViews(t *table) {
	s.viewsVersion.Add(1)
	t.log.Wake()
}

// eraOf hashes the finalized actors with their accepted mutations, regardless of their order.
func eraOf(records []catalogue.Retirement) (name uint64) {
	var b []byte
	for _, s := range records {
		id := s.Actor.Bytes()
		name += xxh3.Hash(id[:])
		for _, e := range s.Entries {
			if e.IsFinalizedAt() { // retiring an actor begins no era
				continue
			}
			b = append(append(append(b[:0], id[:]...), e.ID.Table...), byte(e.ID.Index))
			for _, n := range e.Known {
				b = binary.AppendUvarint(b, n)
			}
			name += xxh3.Hash(b)
		}
	}
	return name | 1
}

// startLogEra begins the current era in the change log of each table that has exactly the mutations
// that the retirement records accept.
func (rt *retirement) startLogEra() {
	if rt.isEraStarted || rt.era == 0 || !rt.boot.ready || rt.stopped {
		return
	}
	rt.isEraStarted = true
	for _, t := range rt.shared.store.sortedTables() {
		switch {
		case !t.isReplicated(): // retirement records do not cover local tables
			t.log.Turn(eraOf(nil), func(clock.Actor) bool { return false })
		case t.log.IsIn(rt.era):
			// It has begun the era at an earlier call.
		case len(rt.deferred) == 0 && t.hasAllFinalized():
			t.log.Turn(rt.era, func(a clock.Actor) bool {
				_, isDead := rt.recorded[a]
				return isDead
			})
		default:
			rt.isEraStarted = false
		}
	}
}

// suspendResumption prevents watches from moving between this node and others while it has missed a
// retirement. It may then show an outdated version of a retired actor as a sibling of the write
// that replaced it, because that write's context no longer mentions the actor. Other nodes do not
// show that version, and no mutation would tell a watcher of the difference.
func (rt *retirement) suspendResumption() {
	if len(rt.deferred) == 0 {
		return
	}
	for _, t := range rt.shared.store.sortedTables() {
		if t.isReplicated() {
			t.log.Withdraw(rt.shared.cfg.Actor)
		}
	}
}

// What a feed needs to compare a table with a device's copy, without reading values.

// Summary describes what Get would return, and reuses the memory of out. That stays true until a Bookmark shows a change.
// It returns false if the entry also depends on a handler or on the time, so that the caller needs Get.
func (r TableReader) Summary(key string, out *summary.Entry) bool {
	t := r.engine.shared.store.current(r.table)
	v, hash, isSole := t.partition(key).soleHash(key)
	isConstant := isSole && v.Ends.IsNever() && !t.hasTypedValues()
	if !isConstant {
		return false
	}
	tag := appendTag(make([]byte, 0, 64), tokenBinding(t, key), replica.VersionTagOf([]replica.Version{v}))
	*out = summary.Entry{
		Exists: !v.Deleted, Persistent: t.options.TTL != "",
		Tag: base64.RawURLEncoding.AppendEncode(out.Tag[:0], tag), ValueHash: hash,
	}
	return true
}

// Bookmark starts to track the changes of the keys that have one of the prefixes. The caller must close the result.
func (r TableReader) Bookmark(prefixes ...string) summary.Bookmark {
	return r.table.log.Bookmark(prefixes...)
}

func (p *partition) soleHash(key string) (replica.Version, uint64, bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.SoleHash(key)
}
