package tables

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// Adoption merges two groups that were bootstrapped independently; package member drives it. One
// group cedes its tables, which freezes them permanently. They are then copied into the other group
// under new names, and that group records the first one's label as adopted.

var errCeded = fmt.Errorf("%w: this node's tables are being handed over; if the adoption was interrupted, repeat it", kv.ErrTwoGroups)

// NameChecker is optionally implemented by the node passed to [New]. It reports name clashes with a
// larger, independently bootstrapped group.
type NameChecker interface {
	// CheckName returns kv.ErrTwoGroups if such a group has a table of this name.
	CheckName(table string) error
}

// AdoptionState is what a replica knows about adoptions. IsCeded says that its own tables are
// frozen, to be adopted by another group.
type AdoptionState struct {
	IsCeded bool
	// Adopted lists the labels of the groups whose tables have been copied into this one.
	Adopted []string
}

// cachedAdoption is the adoption state at one version. It is polled, and a scan can be costly on an idle
// node too, if it has to read a block that also has a large value.
type cachedAdoption struct {
	stateID uint64
	at      shard.Version
	state   AdoptionState
}

// Lineage reads the adoption state from the local replica.
func (s *Store) Lineage(ctx context.Context) (l AdoptionState, err error) {
	view, _, err := s.data.View(ctx, strong.Read{Local: true})
	if err != nil {
		return l, err
	}
	defer view.Close()
	if last := s.lastAdoption.Load(); last != nil && last.stateID == view.StateID() && last.at == view.Version() {
		return AdoptionState{IsCeded: last.state.IsCeded, Adopted: slices.Clone(last.state.Adopted)}, nil
	}
	err = view.Scan(adoptions.Span(), store.Ascending, func(e shard.Entry) bool {
		if e.Key == cededKey() {
			l.IsCeded = true
		} else {
			l.Adopted = append(l.Adopted, e.Key.Name())
		}
		return true
	})
	if err == nil {
		s.lastAdoption.Store(&cachedAdoption{view.StateID(), view.Version(), AdoptionState{IsCeded: l.IsCeded, Adopted: slices.Clone(l.Adopted)}})
	}
	return l, err
}

// Cede freezes all tables permanently. Afterwards they can only be backed up.
func (s *Store) Cede(ctx context.Context) error {
	_, err := s.data.Transact(ctx, strong.TxOptions{}, func(tx *strong.Tx) error {
		for e, err := range tx.Scan(published.Span(), store.Ascending) {
			var r record
			if err := cmp.Or(err, decode(e, r.code)); err != nil {
				return err
			}
			r.isCeded = true // makes every running transaction on the table conflict
			if err := tx.Put(e.Key, codec.Encode(r.code)); err != nil {
				return err
			}
		}
		return tx.Put(cededKey(), []byte{format})
	})
	if err != nil {
		return err
	}
	return s.cedeShards(ctx)
}

// NoteAdoption records that all tables of the group with this label have been copied here.
func (s *Store) NoteAdoption(ctx context.Context, label string) error {
	_, err := s.data.Write(ctx, nil, shard.Write{Key: adoptions.Key(label), Value: []byte{format}})
	return err
}

// Label renames the backup's tables to NAME.LABEL. A name that would be too long is truncated, and
// a hash of it is appended to keep it unique.
func (b *Backup) Label(label string) {
	for i, t := range b.tables {
		if room := tablerules.MaxNameBytes - len(label) - 1; len(t.name) > room {
			t.name = fmt.Sprintf("%s%.8x", t.name[:room-16], sha256.Sum256([]byte(t.name)))
		}
		b.tables[i].name = t.name + "." + label
	}
}

// SkipSharded leaves the sharded tables out of the backup.
func (b *Backup) SkipSharded() {
	b.tables = slices.DeleteFunc(b.tables, func(t record) bool { return t.hasShards() })
}

func cededKey() shard.Key { return adoptions.Key("ceded") }

func refuseCeded(tx *strong.Tx) error {
	_, err := tx.Get(cededKey())
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	}
	return cmp.Or(err, errCeded)
}

func (s *Store) checkName(table string) error {
	if s.names == nil {
		return nil
	}
	return s.names.CheckName(table)
}

// usable returns the record of a table whose keys may be read and written.
func (s *Store) usable(from getter, table string) (record, error) {
	r, err := s.unceded(from, table)
	if err == nil && r.hasShards() && s.scope == nil {
		return r, &shardedError{r.asSharded()}
	}
	return r, err
}

// usableAt is like usable for a view of the data shard, but does not copy the record. It returns nil
// if usable would fail, and in a Store for a scope.
func (s *Store) usableAt(view *shard.View, table string) *cachedRecord {
	if s.scope != nil {
		return nil
	}
	found := s.recordAt(view, table)
	if found == nil || found.record.isCeded || found.record.hasShards() || s.checkName(table) != nil {
		return nil
	}
	return found
}

// unceded is like usable, but also returns the data shard's record of a sharded table.
func (s *Store) unceded(from getter, table string) (record, error) {
	r, err := s.liveRecord(from, table)
	if err == nil && r.isCeded {
		err = errCeded
	}
	return r, cmp.Or(s.checkName(table), err)
}
