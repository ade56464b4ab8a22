package sim

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/check"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// numNames is the number of distinct keys in each of the bank's tables.
const numNames = 16

var errAborted = errors.New("aborted by the client")

type run = check.Run[shard.Key]

// bank is the transactional workload. Accounts start out absent, which is a balance of 0, so their
// sum must always be 0. To allow the serializability check, each value names the run that wrote it,
// and each key is read before it is written.
type bank struct {
	w    *world
	runs []*run
}

// txRun records one run of a transaction. After the first error it does nothing.
type txRun struct {
	*run
	w   *world
	tx  *strong.Tx
	id  int
	err error
}

func nth(t shard.Table, i int) shard.Key { return t.Key(string(rune('a' + i))) }

func (b *bank) anyOf(t shard.Table) shard.Key { return nth(t, b.w.rand.IntN(numNames)) }

// transfer moves an amount that depends on a third account, which is read by a nested transaction
// that then aborts.
func (b *bank) transfer(ctx context.Context, c strong.Client) error {
	from, to, third := b.anyOf(accountTable), b.anyOf(accountTable), b.anyOf(accountTable)
	return b.transact(ctx, c, func(t *txRun) {
		var amount int64
		_ = t.tx.Nest(func(tx *strong.Tx) error {
			amount = 1 + t.get(third)&7
			return errors.Join(tx.Put(third, t.value(1e6)), errAborted)
		})
		t.move(from, to, amount)
		if t.err == nil && b.w.chance(0.05) {
			t.err = errAborted
		}
	})
}

// transferLocked locks everything that it reads, in any order. It may lose its locks, but its reads
// must never be stale.
func (b *bank) transferLocked(ctx context.Context, c strong.Client) error {
	from, to := b.anyOf(accountTable), b.anyOf(accountTable)
	c.Node = conflictChecker{c.Node, b.w}
	return b.transact(ctx, c, func(t *txRun) {
		t.err = t.tx.Lock(from.Span())
		t.get(from)
		t.err = t.tx.Lock(to.Span())
		b.w.sleep(b.w.upTo(50 * ms))
		t.move(from, to, 1)
	})
}

type conflictChecker struct {
	strong.Caller
	w *world
}

func (u conflictChecker) Call(ctx context.Context, call strong.Call) strong.Reply {
	reply := u.Caller.Call(ctx, call)
	if reply.Answer.Verdict == shard.Stale {
		u.w.fail("one of %v has changed under a lock", call.Request.Reads)
	}
	if reply.Answer.Verdict == shard.LocksLost {
		u.w.counts["locks lost"]++
	}
	return reply
}

// audit reads everything and writes nothing.
func (b *bank) audit(ctx context.Context, c strong.Client) error {
	return b.transact(ctx, c, func(t *txRun) {
		t.checkSum()
		t.scan(sparseTable, numNames)
	})
}

// longTransfer is a long transaction: it reads all accounts, pauses, and then writes.
func (b *bank) longTransfer(ctx context.Context, c strong.Client) error {
	from, to := b.anyOf(accountTable), b.anyOf(accountTable)
	return b.transact(ctx, c, func(t *txRun) {
		t.checkSum()
		b.w.sleep(b.w.upTo(100 * ms))
		t.move(from, to, 3)
		t.checkSum()
	})
}

// scanAndWrite scans one end of a sparse table, and writes anywhere in it. This provokes phantoms.
func (b *bank) scanAndWrite(ctx context.Context, c strong.Client) error {
	target, limit := b.anyOf(sparseTable), 1+b.w.rand.IntN(numNames/2)
	return b.transact(ctx, c, func(t *txRun) { t.add(target, t.scan(sparseTable, limit)&7) })
}

func (b *bank) transact(ctx context.Context, c strong.Client, do func(*txRun)) error {
	var last *run
	began, runs := b.w.nextSeq(), 0
	version, err := c.Transact(ctx, strong.TxOptions{Attempts: pick(b.w, 0, 0, 1, 4)}, func(tx *strong.Tx) error {
		last = &run{Began: began}
		t := &txRun{run: last, w: b.w, tx: tx, id: len(b.runs)}
		b.runs = append(b.runs, last)
		runs++
		do(t)
		return t.err
	})
	last.IsUnknown = errors.Is(err, strong.ErrOutcomeUnknown)
	if err == nil {
		last.Ended, last.Version = b.w.nextSeq(), uint64(version)
		b.w.counts["transactions"]++
		if runs > 3 {
			b.w.counts["transactions of over three runs"]++
		}
	}
	return err
}

func (t *txRun) move(from, to shard.Key, amount int64) {
	t.add(from, -amount)
	t.add(to, amount)
}

func (t *txRun) add(k shard.Key, amount int64) {
	if balance := t.get(k); t.err == nil {
		t.err = t.tx.Put(k, t.value(balance+amount))
		t.Writes = append(t.Writes, k)
	}
}

func (t *txRun) value(balance int64) []byte {
	return binary.AppendVarint(binary.AppendVarint(nil, int64(t.id)), balance)
}

func (t *txRun) get(k shard.Key) int64 {
	e, err := t.tx.Get(k)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		t.err = err
		return 0
	}
	e.Key = k
	return t.note(e)
}

// note records a read, unless it is of the run's own write, and returns the balance.
func (t *txRun) note(e shard.Entry) int64 {
	author, size := binary.Varint(e.Value)
	balance, _ := binary.Varint(e.Value[size:])
	if e.Version != 0 || e.Value == nil {
		t.Reads = append(t.Reads, check.Observation[shard.Key]{Key: e.Key, Version: uint64(e.Version), Author: int(author)})
	}
	return balance
}

// scan sums up to limit entries from either end of a table. The keys that it skips are recorded as
// read while absent.
func (t *txRun) scan(table shard.Table, limit int) (sum int64) {
	order, at, step := store.Ascending, 0, 1
	if t.w.chance(0.5) {
		order, at, step = store.Descending, numNames-1, -1
	}
	passTo := func(name string) {
		for ; at >= 0 && at < numNames && string(rune('a'+at)) != name; at += step {
			t.note(shard.Entry{Key: nth(table, at)})
		}
		at += step
	}
	for e, err := range t.tx.Scan(table.Span(), order) {
		if err != nil {
			t.err = err
			return 0
		}
		passTo(e.Key.Name())
		sum += t.note(e)
		if limit--; limit == 0 {
			return sum
		}
	}
	passTo("")
	return sum
}

func (t *txRun) checkSum() {
	if sum := t.scan(accountTable, numNames); sum != 0 {
		t.w.fail("the accounts add up to %d instead of 0", sum)
	}
}
