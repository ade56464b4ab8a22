package tables

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// CreateTable creates a table, or finds it with the options that are given; else kv.ErrTableExists.
func (s *Store) CreateTable(ctx context.Context, name string, o kv.TableOptions) error {
	if err := Check(name, o); err != nil {
		return err
	}
	r, _, err := s.decide(ctx, record{name: name, isLive: true, options: recorded(o, kv.TableOptions{})})
	return cmp.Or(err, agree(r.options, o))
}

// DropTable removes a table at one moment. Tidy frees the room of its keys.
func (s *Store) DropTable(ctx context.Context, name string) error {
	if err := refuseKey(ctx, "a drop"); err != nil {
		return err
	}
	_, isNew, err := s.decide(ctx, record{name: name})
	if err == nil && !isNew {
		return kv.ErrNoTable
	}
	return err
}

// Names returns the names of all tables, in order.
func (s *Store) Names(ctx context.Context) ([]string, error) {
	view, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	all, err := liveRecords(view)
	return namesOf(all), err
}

// Table describes a table. It reads all its keys to count them.
func (s *Store) Table(ctx context.Context, name string) (info kv.TableInfo, err error) {
	err = s.read(ctx, name, func(view *shard.View, t record) error {
		info = kv.TableInfo{Name: name, Epoch: uint64(t.number), Options: t.options}
		info.Options.Consistency, info.Options.Ack = kv.Strong, kv.AckQuorum
		return cmp.Or(view.Scan(t.number.Span(), store.Ascending, func(e shard.Entry) bool {
			info.Keys++
			info.Bytes += int64(len(e.Key.Name()) + len(e.Value))
			return ctx.Err() == nil
		}), ctx.Err())
	})
	return info, err
}

// decide makes a name live or dropped, unless it is, and returns its record once that is in effect.
func (s *Store) decide(ctx context.Context, wanted record) (r record, isNew bool, err error) {
	_, err = s.meta.Transact(ctx, strong.TxOptions{}, func(tx *strong.Tx) (err error) {
		r = record{}
		_, err = load(tx, decided.Key(wanted.name), r.code)
		if isNew = r.isLive != wanted.isLive; err != nil || !isNew {
			return err
		}
		r = wanted
		if r.number, err = nextNumber(tx); err != nil {
			return err
		}
		return tx.Put(decided.Key(r.name), codec.Encode(r.code))
	})
	if errors.Is(err, kv.ErrConflict) {
		err = kv.ErrLocked
	}
	if err != nil || r.number == 0 {
		return r, false, err
	}
	// Also what somebody else has decided: an answer must not tell of it before readers see it.
	if err = s.publish(ctx, r); err != nil && isNew {
		err = fmt.Errorf("%w: it is decided, and takes effect when a majority answers again", kv.ErrOutcomeUnknown)
	}
	return r, isNew, err
}

// nextNumber relies on records never being removed.
func nextNumber(tx *strong.Tx) (shard.Table, error) {
	last := lastReserved
	for e, err := range tx.Scan(decided.Span(), store.Ascending) {
		var r record
		if err := cmp.Or(err, decode(e, r.code)); err != nil {
			return 0, err
		}
		last = max(last, r.number)
	}
	return last + 1, nil
}

// publish puts a decision into effect, unless it or a later one is.
func (s *Store) publish(ctx context.Context, r record) error {
	_, err := s.data.Transact(ctx, strong.TxOptions{}, func(tx *strong.Tx) error {
		var old record
		_, err := load(tx, published.Key(r.name), old.code)
		if err != nil || old.number >= r.number {
			return err
		}
		if old.isLive {
			err = tx.Put(litterKey(old.number), codec.Encode(old.code))
		}
		return cmp.Or(err, tx.Put(published.Key(r.name), codec.Encode(r.code)))
	})
	return err
}

func litterKey(t shard.Table) shard.Key { return litter.Key(strconv.FormatUint(uint64(t), 10)) }
