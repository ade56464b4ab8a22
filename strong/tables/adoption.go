package tables

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// Of two groups that have met, one cedes its tables: from then on nothing changes them. They are
// copied to the other under new names, and that notes the label of the first as adopted.

// maxNameBytes bounds the name of a table.
const maxNameBytes = 128

var errCeded = fmt.Errorf("%w: this node's tables are being handed over; if that has broken off, repeat it", kv.ErrTwoGroups)

// Rivals is a node that may have met a larger group than its own.
type Rivals interface {
	// CheckName returns kv.ErrTwoGroups for a name that such a group has.
	CheckName(table string) error
}

// Lineage is what a copy knows of adoptions.
type Lineage struct {
	IsCeded bool
	// Adopted are the labels of the groups whose tables are here.
	Adopted []string
}

// Lineage reads the copy here as it is.
func (s *Store) Lineage(ctx context.Context) (l Lineage, err error) {
	view, _, err := s.data.View(ctx, strong.Read{Local: true})
	if err != nil {
		return l, err
	}
	defer view.Close()
	err = view.Scan(adoptions.Span(), store.Ascending, func(e shard.Entry) bool {
		if e.Key == cededKey() {
			l.IsCeded = true
		} else {
			l.Adopted = append(l.Adopted, e.Key.Name())
		}
		return true
	})
	return l, err
}

// Cede closes all tables, at one version and for good, to all but backups.
func (s *Store) Cede(ctx context.Context) error {
	_, err := s.data.Transact(ctx, strong.TxOptions{}, func(tx *strong.Tx) error {
		for e, err := range tx.Scan(published.Span(), store.Ascending) {
			var r record
			if err := cmp.Or(err, decode(e, r.code)); err != nil {
				return err
			}
			r.isCeded = true // whoever has read the record conflicts
			if err := tx.Put(e.Key, codec.Encode(r.code)); err != nil {
				return err
			}
		}
		return tx.Put(cededKey(), []byte{format})
	})
	return err
}

// NoteAdoption says that the tables of a group are all here.
func (s *Store) NoteAdoption(ctx context.Context, label string) error {
	_, err := s.data.Write(ctx, nil, shard.Write{Key: adoptions.Key(label), Value: []byte{format}})
	return err
}

// Label names the tables NAME.LABEL. A name that would be too long is cut, and ends in its hash.
func (b *Backup) Label(label string) {
	for i, t := range b.tables {
		if room := maxNameBytes - len(label) - 1; len(t.name) > room {
			t.name = fmt.Sprintf("%s%.8x", t.name[:room-16], sha256.Sum256([]byte(t.name)))
		}
		b.tables[i].name = t.name + "." + label
	}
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
	if s.rivals == nil {
		return nil
	}
	return s.rivals.CheckName(table)
}

// usable returns the record of a table whose keys may be read and written.
func (s *Store) usable(from getter, table string) (record, error) {
	r, err := s.liveRecord(from, table)
	if err == nil && r.isCeded {
		err = errCeded
	}
	return r, cmp.Or(s.checkName(table), err)
}
