package engine

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// ContentSource returns the access to an engine that content tables need. It is for package kvnode.
func ContentSource(e *Engine) source.Engine { return contentSource{e: e, store: e.shared.store} }

// contentSource implements source.Engine, which documents its methods. Those of source.Cluster are
// in api_content_cluster.go.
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
