package engine

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// ContentSource returns the access to an engine that content tables need. It is for package kvnode.
func ContentSource(e *Engine) source.Engine { return contentSource{e: e, store: e.shared.store} }

// contentSource implements source.Engine, which documents its methods. Those of source.Cluster follow them.
type contentSource struct {
	e     *Engine
	store *store
}

func (s contentSource) InUse() <-chan struct{} { return s.store.contentInUse }

func (s contentSource) IsInUse() bool { return s.store.hasContent() }

func (s contentSource) Options(name string) (kv.TableOptions, bool) {
	t, err := s.store.table(name)
	if err != nil {
		return kv.TableOptions{}, false
	}
	return t.options, t.hasReferences()
}

func (s contentSource) Marker(ctx context.Context) (ref.Marker, error) {
	m, isKnown := s.store.firstMarker()
	if isKnown {
		return m, nil
	}
	_, _ = rand.Read(m[:]) // it never fails
	// The key may appear in the log, so it must not reveal the marker.
	key := catalogue.KeyMarker + ref.Sum(m[:]).String()
	err := s.e.decide(ctx, key, func([]replica.Version) ([]byte, error) { return m[:], nil })
	return m, err
}

func (s contentSource) HasMarker(m ref.Marker) bool {
	return s.store.hasMarker(m)
}

func (s contentSource) CheckCreate(name string, o kv.TableOptions) error {
	if !tablerules.IsName(name) {
		return kv.ErrBadTableName
	}
	o, err := kinds.NormalizeEventual(o, name)
	if err == nil {
		_, err = s.e.shared.creatable(o, "create the table with --storage memory")
	}
	return err
}

func (s contentSource) CheckWrite(ctx context.Context, name, key string, o kv.WriteOptions) error {
	ws := []replica.Write{{Key: key}}
	t, err := s.e.writable(source.WithReferences(ctx), name, ws, o)
	if err != nil {
		return err
	}
	if err := s.e.shared.checkLevel(t, ws, operationFor(t, o).Level); err != nil {
		return err
	}
	if err := s.e.shared.checkNewKey(t, key); err != nil {
		return err
	}
	return s.checkCondition(ctx, t, key, o)
}

// checkCondition refuses an invalid token, and a condition that is false. The local copy may be stale,
// so it asks the home node before it refuses the latter.
func (s contentSource) checkCondition(ctx context.Context, t *table, key string, o kv.WriteOptions) (err error) {
	switch {
	case o.Unchanged, t.ordersAtHome() && strings.TrimSpace(o.Context) != "":
		err = s.checkUnchanged(ctx, t, key, o)
	case o.Exists != nil && s.e.read(ctx, t, key).Exists() != *o.Exists:
		_, err = s.e.update(ctx, t, key, operationFor(t, o), func(there kv.Entry) (replica.Write, error) {
			return replica.Write{}, cmp.Or(checkExists(there, *o.Exists), kv.ErrLeaveKey)
		})
	}
	return err
}

func (s contentSource) checkUnchanged(ctx context.Context, t *table, key string, o kv.WriteOptions) error {
	seen, err := s.e.shared.readCondition(t, key, o.Context)
	if err != nil || !t.hasChanged(key, seen, s.e.shared.time()) {
		return err
	}
	_, err = s.e.update(ctx, t, key, operationFor(t, o), func(kv.Entry) (replica.Write, error) {
		if t.hasChanged(key, seen, s.e.shared.time()) {
			return replica.Write{}, refusal(key, kv.ErrConflict)
		}
		return replica.Write{}, kv.ErrLeaveKey
	})
	return err
}

// hasChanged reports whether the local copy of a key is later than each of the reads. It is false if
// one of them may have seen a write that has not arrived here yet.
func (t *table) hasChanged(key string, seen []replica.Precondition, now replica.Instant) bool {
	var err error
	t.partition(key).update(func(r *replica.Replica) { err = r.Check(replica.Write{Key: key, If: seen, Time: now}) })
	return errors.Is(err, kv.ErrConflict) && !errors.Is(err, replica.ErrBehind) &&
		!slices.ContainsFunc(seen, func(read replica.Precondition) bool { return read.Standing == nil })
}

func (s contentSource) Conflicts(name string) []string {
	t, err := s.store.table(name)
	if err != nil {
		return nil
	}
	return t.conflicts()
}

func (s contentSource) Settle(ctx context.Context, name, key string, out *kv.Settlement, prepare func([]byte) error) error {
	t, err := s.e.writable(source.WithReferences(ctx), name, []replica.Write{{Key: key}}, kv.WriteOptions{})
	if err != nil {
		return err
	}
	w, id, isDecided := s.e.settlement(ctx, t, key, out)
	if !isDecided {
		return nil
	}
	if err := cmp.Or(s.e.shared.reachable(t, t.options.Ack), prepare(w.Value)); err != nil {
		return err
	}
	return s.e.writeSettlements(ctx, t, []replica.Write{w}, []string{id}, out)
}

func (s contentSource) Export(name string) (archive.Table, iter.Seq[source.ReadEntry], error) {
	t, err := s.store.table(name)
	if err != nil {
		return archive.Table{}, nil, err
	}
	about := s.e.shared.archived(t)
	about.Earlier = nil
	return about, func(yield func(source.ReadEntry) bool) {
		t.allKeys()(func(key string) bool {
			return yield(func() *archive.Entry { return s.e.shared.contentEntry(t, key) })
		})
	}, nil
}

// contentEntry returns the backup record of a key of a content table, with its references, or nil if it has no value.
func (sh *sharedState) contentEntry(t *table, key string) *archive.Entry {
	versions := t.archivable(t.siblings(key))
	if len(versions) == 0 {
		return nil
	}
	return sh.withNotes(sh.archivedEntry(key, versions), t, versions)
}

func (s contentSource) Expire(ctx context.Context, name, key string, o kv.WriteOptions, prepare func([]byte) error) (kv.Written, error) {
	return s.e.expire(source.WithReferences(ctx), name, key, o, func(item kv.KV) error {
		err := prepare(item.Value)
		for i := 0; err == nil && i < len(item.Siblings); i++ {
			err = prepare(item.Siblings[i].Value)
		}
		return err
	})
}

// The part of contentSource that implements source.Cluster.

var (
	errDiskFailed    = errors.New("its disk has failed")
	errWritesMissing = errors.New("the write has not reached it in time")
)

func (s contentSource) Ready() bool { return s.e.Ready() && s.e.ctx.Err() == nil }

func (s contentSource) Members() []source.Member {
	cfg, v := &s.e.shared.cfg, s.e.shared.published.Load()
	all := append(make([]source.Member, 0, len(v.known)+1), source.Member{
		Placement: cfg.Placement, Name: cfg.Name, ID: cfg.Actor.String(), IsConnected: true, IsReady: v.ready, HasDisk: v.hasDisk,
	})
	for _, p := range v.peers {
		all = append(all, source.Member{
			Placement: s.store.placementOf(p.name), Name: p.name, ID: p.actor.String(),
			IsConnected: p.awaited, IsReady: p.ready, HasDisk: p.disk,
		})
	}
	for _, m := range v.known {
		if m.Name != cfg.Name && !v.isConnected(m) {
			all = append(all, source.Member{Placement: s.store.placementOf(m.Name), Name: m.Name, ID: m.Actor.String(), HasDisk: v.hasDiskByActor[m.Actor]})
		}
	}
	for i := range all {
		all[i].Site = v.siteOf(all[i].Name)
	}
	slices.SortStableFunc(all, func(a, b source.Member) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(all, func(a, b source.Member) bool { return a.Name == b.Name })
}

// placementOf gives no chunks to a new member until its records have arrived.
func (s *store) placementOf(member string) source.Placement {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if _, isKnown := s.facts.Members[member]; !isKnown {
		return source.Placement{Slots: source.NoSlots}
	}
	p := s.facts.Placements[member]
	return source.Placement{Slots: p.Slots, Weight: p.Weight}
}

// asContent describes a content table. A staged one has a name that no client can use.
func (t *table) asContent() source.Table {
	if t.isStaged {
		return source.Table{Name: t.name + " (being restored)", Copies: t.options.Copies}
	}
	return source.Table{Name: t.name, Copies: t.options.Copies}
}

// named returns one content table or, for the empty name, all. Renamed and staged ones are included.
func (s contentSource) named(name string) []*table {
	return slices.DeleteFunc(s.store.allTables(), func(t *table) bool { return !t.hasReferences() || name != "" && name != t.asContent().Name })
}

func (s contentSource) Tables() (all []source.Table) {
	for _, t := range s.named("") {
		all = append(all, t.asContent())
	}
	return all
}

func (s contentSource) Scan(ctx context.Context, name string, visit func(source.Table, string, []byte)) error {
	tables := s.named(name)
	wasMoving := slices.ContainsFunc(tables, func(t *table) bool {
		return s.store.isRenamed(t) && slices.ContainsFunc(t.parts[:], (*partition).hasKeys)
	})
	for _, t := range tables {
		about := t.asContent()
		for key := range t.allKeys() {
			if err := ctx.Err(); err != nil {
				return fmt.Errorf("scan table %s: %w", t.name, err)
			}
			visitValues(t, about, key, visit)
		}
	}
	isNew := func(t *table) bool {
		return !slices.ContainsFunc(tables, func(old *table) bool { return old.log == t.log })
	}
	switch {
	case !s.Ready():
		return kv.ErrNotReady // the next incarnation may have set the tables aside
	case wasMoving || slices.ContainsFunc(s.named(name), isNew):
		return source.ErrMoving
	}
	return nil
}

// visitValues visits the value of each version of a key. It allocates only if there are siblings.
func visitValues(t *table, about source.Table, key string, visit func(source.Table, string, []byte)) {
	p := t.partition(key)
	if v, ok := p.sole(key); ok {
		visit(about, key, v.Value)
		return
	}
	for _, v := range p.versions(key) {
		visit(about, key, v.Value)
	}
}

func (s contentSource) CatchUp(ctx context.Context, members []source.Member) error {
	w := &catchUp{hasFixedSources: true, isBackground: true, done: make(chan struct{})}
	for _, m := range members {
		p, err := s.peerOf(m)
		if err != nil {
			return err
		}
		if m.Name != s.e.shared.cfg.Name {
			w.sources = append(w.sources, &catchUpSource{name: p.name, actor: p.actor, restarts: p.restarts, targets: []*targetClocks{{}}})
		}
	}
	s.e.post(w)
	defer w.canceled.Store(true)
	return s.poll(ctx, catchUpTimeout, func() (isFinal bool, _ error) {
		for _, m := range members {
			if _, err := s.peerOf(m); err != nil {
				return true, err
			}
		}
		select {
		case <-w.done:
			return true, nil
		default:
			return false, w.timeoutError()
		}
	})
}

// peerOf fails unless a member is this node, or is connected in the same incarnation.
func (s contentSource) peerOf(m source.Member) (peerView, error) {
	for _, p := range s.e.shared.published.Load().peers {
		if p.name == m.Name && p.actor.String() == m.ID {
			return p, nil
		}
	}
	if m.Name == s.e.shared.cfg.Name {
		return peerView{}, nil
	}
	return peerView{}, fmt.Errorf("node %s: it is down or has restarted", m.Name)
}

// poll calls check with growing pauses until its result is final or the time is up, and returns the
// last error. Polling keeps these rare waits out of the path of every mutation.
func (s contentSource) poll(ctx context.Context, timeout time.Duration, check func() (isFinal bool, _ error)) error {
	for pause := 250 * time.Microsecond; ; pause = min(2*pause, TickInterval) {
		if isFinal, err := check(); isFinal || timeout <= 0 {
			return err
		}
		select {
		case <-time.After(pause):
			timeout -= pause
		case <-ctx.Done():
			return ctx.Err()
		case <-s.e.ctx.Done():
			return kv.ErrClosed
		}
	}
}

// awaitDurable is the input that reports when everything that is known now is on disk.
type awaitDurable chan error

func (done awaitDurable) apply(c *Core) {
	c.persister.whenDurable(func(failed error) {
		if !c.shared.store.hasDisk() {
			failed = cmp.Or(failed, errDiskFailed)
		}
		done <- failed
	})
}

func (s contentSource) Sync(ctx context.Context) error {
	if s.e.shared.cfg.Disk == nil {
		return nil
	}
	done := make(awaitDurable, 1)
	s.e.post(done)
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-s.e.ctx.Done():
		return kv.ErrClosed
	}
}

// positionPart is the clock of one partition. A position is a list of them.
type positionPart struct {
	_     struct{} `cbor:",toarray"`
	ID    catalogue.PartitionID
	Clock []byte
}

func (s contentSource) Position(name string, keys []string) []byte {
	var position []positionPart
	for _, t := range s.named(name) {
		keysOf := map[*partition][]string{}
		for _, key := range keys {
			keysOf[t.partition(key)] = append(keysOf[t.partition(key)], key)
		}
		for _, p := range t.parts {
			switch {
			case len(keys) == 0:
				position = append(position, positionPart{ID: p.id, Clock: allWritesOf(p).AppendBinary(nil)})
			case keysOf[p] != nil:
				position = append(position, positionPart{ID: p.id, Clock: writesOf(p, keysOf[p]).AppendBinary(nil)})
			}
		}
	}
	return s.store.codec.Encode(position)
}

// allWritesOf returns a partition's clock together with the versions of its keys. The answer of a
// home node may have brought a version ahead of the clock.
func allWritesOf(p *partition) (seen clock.Clock) {
	var keys []string
	p.view(func(r *replica.Replica) { seen, keys = r.Clock(), r.Keys("", math.MaxInt) })
	for _, key := range keys {
		for _, v := range p.versions(key) {
			seen.Add(v.Dot)
		}
	}
	return seen
}

// writesOf returns only the versions of some keys, so that a put does not wait for a backlog of
// unrelated writes. If a key has none left, the whole clock stands in for them.
func writesOf(p *partition, keys []string) (seen clock.Clock) {
	for _, key := range keys {
		versions := p.versions(key)
		if len(versions) == 0 {
			seen.Join(p.clock())
		}
		for _, v := range versions {
			seen.Add(v.Dot)
		}
	}
	return seen
}

func (s contentSource) Await(ctx context.Context, position []byte) error {
	parts, err := record.Decode[[]positionPart](s.store.codec, position)
	if err != nil {
		return fmt.Errorf("decode a position: %w", err)
	}
	return s.poll(ctx, s.e.shared.cfg.AckTimeout, func() (bool, error) {
		if parts = slices.DeleteFunc(parts, s.hasSeen); len(parts) > 0 {
			return false, errWritesMissing
		}
		return true, nil
	})
}

func (s contentSource) hasSeen(part positionPart) bool {
	theirs, _, err := clock.ParseClock(part.Clock)
	p := s.store.find(part.ID)
	if t := s.store.openAt(part.ID.Table, part.ID.Epoch); err != nil || p == nil || t == nil || !t.hasReferences() {
		return false
	}
	for _, a := range theirs.Actors() {
		if s.store.isRetired(a) {
			theirs.Drop(a)
		}
	}
	return p.clock().Covers(theirs)
}
