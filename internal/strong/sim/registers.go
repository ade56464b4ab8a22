package sim

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/check"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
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

// swaps is the workload for strong.Queues. It replaces the value of a register in bursts of calls,
// so that they share commits. For the linearizability check, each swap is a put that is conditional
// on the value that it read, or just a read if it aborts.
type swaps struct {
	w         *world
	registers *registers
	queues    map[*process]*strong.Queues
}

// burst runs a few concurrent swaps of one register on one node.
func (s *swaps) burst(ctx context.Context, p *process, expect func(error)) {
	if s.queues[p] == nil {
		s.queues[p] = strong.NewQueues(strong.Client{Node: timeoutCaller{p, pick(s.w, 100*ms, 500*ms)}, Shard: strong.Data}, impatient{p})
	}
	r := pick(s.w, s.registers.all[1:3]...)
	var actors []*actor
	for range 2 + s.w.rand.IntN(3) {
		actors = append(actors, s.w.spawn(func() { expect(s.swap(ctx, s.queues[p], r)) }))
	}
	s.w.join(actors...)
}

func (s *swaps) swap(ctx context.Context, queues *strong.Queues, r *register) error {
	var read shard.Entry
	began, key, refuses := s.w.nextSeq(), r.seen.Key, s.w.chance(0.25)
	value := strconv.FormatInt(began, 10)
	version, err := queues.Transact(ctx, strong.QueuedCall{Queue: string(key), Do: func(tx *strong.Tx) (err error) {
		if read, err = tx.Get(key); err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		if err := tx.Put(key, []byte(value)); err != nil || !refuses {
			return err
		}
		return errAborted
	}})
	a := check.Access{Began: began, Ended: s.w.nextSeq(), Writes: true, Value: value, IsConditional: true, Expects: string(read.Value)}
	switch {
	case errors.Is(err, errAborted):
		r.ops = append(r.ops, check.Access{Began: began, Ended: a.Ended, Value: a.Expects})
	case errors.Is(err, strong.ErrOutcomeUnknown) && !refuses:
		r.ops = append(r.ops, check.Access{Began: began, Writes: true, Value: value, IsUnknown: true})
	case errors.Is(err, kv.ErrOverloaded): // it gave up behind other calls, and must not be applied
		return nil
	case err == nil:
		// The extra read tells the check which writes of unknown outcome were observed.
		r.ops = append(r.ops, check.Access{Began: began, Ended: a.Ended, Value: a.Expects}, a)
		r.seen = shard.Entry{Key: key, Value: []byte(value), Version: version} // for later conditions
		if strong.AbsoluteVersion(read.Version, version) != read.Version {
			s.w.counts["calls that built on another of their series"]++
		}
	}
	return err
}

// impatient is a scheduler under which some calls give up early.
type impatient struct{ *process }

func (i impatient) Await(ctx context.Context, done <-chan struct{}, timeout time.Duration) {
	i.process.Await(ctx, done, min(timeout, pick(i.n.w, 10*ms, 50*ms, timeout, timeout, timeout)))
}
