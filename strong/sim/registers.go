package sim

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/check"
	"github.com/kvnode/kvnode/strong/shard"
)

// registers is the single-key workload: gets, puts, deletes and conditional puts. No value is
// written twice.
type registers struct {
	w   *world
	all []*register
}

type register struct {
	shard shard.ID
	// seen is the entry that any client read most recently.
	seen shard.Entry
	ops  []check.Access
}

func newRegisters(w *world) registers {
	rs := registers{w, []*register{{shard: strong.Meta, seen: shard.Entry{Key: shard.Table(0).Key("r")}}}}
	for i := range 4 {
		rs.all = append(rs.all, &register{shard: strong.Data, seen: shard.Entry{Key: registerTable.Key(strconv.Itoa(i))}})
	}
	return rs
}

func (rs *registers) get(ctx context.Context, c strong.Client) error {
	r, began := pick(rs.w, rs.all...), rs.w.nextSeq()
	c.Shard = r.shard
	view, _, err := c.View(ctx, strong.Read{})
	if err != nil {
		return err
	}
	defer view.Close()
	r.seen, err = view.Get(r.seen.Key)
	r.ops = append(r.ops, check.Access{Began: began, Ended: rs.w.nextSeq(), Value: string(r.seen.Value)})
	return err
}

func (rs *registers) write(ctx context.Context, c strong.Client) error {
	r, began := pick(rs.w, rs.all...), rs.w.nextSeq()
	c.Shard = r.shard
	a := check.Access{Began: began, Writes: true, Value: strconv.FormatInt(began, 10)}
	var conditions []shard.Read
	switch {
	case rs.w.chance(0.4):
		a.IsConditional, a.Expects = true, string(r.seen.Value)
		conditions = []shard.Read{{Key: r.seen.Key, Version: r.seen.Version}}
	case rs.w.chance(0.15):
		a.Value = ""
	}
	_, err := c.Write(ctx, conditions, shard.Write{Key: r.seen.Key, Value: []byte(a.Value), Delete: a.Value == ""})
	a.IsRefused, a.IsUnknown = errors.Is(err, kv.ErrConflict), errors.Is(err, strong.ErrOutcomeUnknown)
	switch {
	case a.IsUnknown:
		r.ops = append(r.ops, a)
	case err == nil || a.IsRefused:
		a.Ended = rs.w.nextSeq()
		r.ops = append(r.ops, a)
	}
	return err
}

func (rs *registers) check() error {
	for _, r := range rs.all {
		if !check.IsLinearizable(r.ops) {
			return fmt.Errorf("the %d operations on key %v are not linearizable", len(r.ops), r.seen.Key)
		}
	}
	return nil
}
