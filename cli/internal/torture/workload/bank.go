package workload

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/strong/check"
	"github.com/kvnode/kvnode/kv"
)

const numAccounts = 12

// bank is the workload that transfers money in transactions. Accounts start absent, which counts as
// 0, so their sum is always 0. Each value includes the ID of the transaction that wrote it.
type bank struct {
	*recorder
	txnLog
}

// account is a key of the bank as it was read, or as it is to be written.
type account struct {
	key     string
	version uint64
	author  int
	balance int64
}

// valueBy returns the value with which a transaction stores the account.
func (a account) valueBy(author int) string { return fmt.Sprintf("%d %d", author, a.balance) }

// transfer moves an amount that depends on a third account, on condition that none of the three has
// changed.
func (b *bank) transfer(ctx context.Context, c caller) error {
	names := b.accountNames()
	c.rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	read, err := b.read(ctx, c, names[:3])
	if err != nil {
		return err
	}
	amount := 1 + read[2].balance&7
	written := slices.Clone(read[:2])
	written[0].balance -= amount
	written[1].balance += amount
	if err = b.commit(ctx, c, read, written); err == nil {
		b.count(countTransfers)
	}
	return err
}

// audit reads all accounts in a transaction.
func (b *bank) audit(ctx context.Context, c caller) error {
	all, err := b.read(ctx, c, b.accountNames())
	if err == nil {
		b.checkSum(all)
	}
	return err
}

// query reads all accounts with a function. That shows no versions, so only the sum is checked.
func (b *bank) query(ctx context.Context, c caller) error {
	names := b.accountNames()
	values, err := b.callList(ctx, c, b.table(bankTable), names...)
	if err != nil {
		return err
	}
	all := make([]account, len(names))
	for i, value := range values {
		all[i] = b.accountOf(kv.Entry{Key: names[i], Value: []byte(value), Deleted: value == "", Context: "0"})
	}
	b.checkSum(all)
	return nil
}

// scan scans the bank, half the time from a node's local replica. That may be stale, but must be a
// consistent snapshot.
func (b *bank) scan(ctx context.Context, c caller) error {
	began := b.tick()
	if c.rand.IntN(2) == 0 {
		if b.isSharded {
			return b.scanAnyCopy(ctx, c)
		}
		began, ctx = 0, kv.WithCallOptions(ctx, kv.CallOptions{Local: true, AtLeast: b.opened})
	}
	page, err := c.api.ScanPage(ctx, b.table(bankTable), kv.Query{})
	if err == nil {
		b.checkSum(b.note(began, b.accountNames(), page.Entries))
	}
	return err
}

// scanAnyCopy checks only the sum, because a local read of a sharded table may be from an earlier
// round.
func (b *bank) scanAnyCopy(ctx context.Context, c caller) error {
	page, err := c.api.ScanPage(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), shardedTable, kv.Query{})
	if err == nil {
		b.checkSum(b.accountsIn(b.accountNames(), page.Entries))
	}
	return err
}

// close rewrites all accounts. No transfer with an unknown outcome can commit after that, so the
// next round needs to know only this transaction.
func (b *bank) close(ctx context.Context, c caller) error {
	all, err := b.read(ctx, c, b.accountNames())
	if err != nil {
		return err
	}
	b.checkSum(all)
	return b.commit(ctx, c, all, all)
}

func (b *bank) read(ctx context.Context, c caller, names []string) ([]account, error) {
	var txn kv.Txn
	for _, name := range names {
		txn.Then = append(txn.Then, kv.Step{Op: kv.OpGet, Table: b.table(bankTable), Key: name})
	}
	began := b.tick()
	result, err := c.api.Txn(ctx, txn)
	if err != nil {
		return nil, err
	}
	return b.note(began, names, result.Entries), nil
}

// note records a read of some accounts.
func (b *bank) note(began int64, names []string, entries []kv.Entry) []account {
	read := b.accountsIn(names, entries)
	b.end(b.begin(began, read, nil), b.tick(), 0)
	return read
}

// accountsIn returns the named accounts. Those without an entry are absent.
func (b *bank) accountsIn(names []string, entries []kv.Entry) []account {
	found := map[string]account{}
	for _, e := range entries {
		if b.isAccount(e.Key) {
			found[e.Key] = b.accountOf(e)
		}
	}
	read := make([]account, len(names))
	for i, name := range names {
		read[i] = found[name]
		read[i].key = name
	}
	return read
}

// commit writes accounts if those that were read are unchanged. The written accounts must be the
// first of those, in the same order.
func (b *bank) commit(ctx context.Context, c caller, read, written []account) error {
	id, began := b.begin(b.tick(), read, written), time.Now()
	commit := pick(c.rand, b.commitByTxn, b.commitByFunction)
	if b.isSharded { // a function call reports the main shard's version, and the checks need the shard's
		commit = b.commitByTxn
	}
	version, err := commit(ctx, c, id, read, written)
	if err != nil {
		b.abandon(id, isUnknown(err))
		return err
	}
	b.end(id, b.tick(), version)
	b.wrote(began)
	return nil
}

func (b *bank) commitByTxn(ctx context.Context, c caller, id int, read, written []account) (version uint64, _ error) {
	var txn kv.Txn
	for _, a := range read {
		txn.If = append(txn.If, kv.Condition{Table: b.table(bankTable), Key: a.key, Version: &a.version})
	}
	for _, a := range written {
		txn.Then = append(txn.Then, kv.Step{Op: kv.OpPut, Table: b.table(bankTable), Key: a.key, Value: []byte(a.valueBy(id))})
	}
	result, err := c.api.Txn(ctx, txn)
	if err == nil && !result.Succeeded {
		err = kv.ErrConflict
	}
	return result.Version, err
}

// commitByFunction compares values instead of versions, which is the same because none is written
// twice.
func (b *bank) commitByFunction(ctx context.Context, c caller, id int, read, written []account) (version uint64, _ error) {
	swaps := make([]swap, len(read))
	for i, a := range read {
		if swaps[i] = (swap{key: a.key, next: wildcard}); a.version != 0 {
			swaps[i].expected = a.valueBy(a.author)
		}
	}
	for i, a := range written {
		swaps[i].next = a.valueBy(id)
	}
	return b.callSwap(ctx, c, b.table(bankTable), swaps...)
}

func (b *bank) checkSum(all []account) {
	var sum int64
	for _, a := range all {
		sum += a.balance
	}
	if b.count(countSums); sum != 0 {
		b.fail("the accounts add up to %d instead of 0\n  %+v", sum, all)
	}
}

func (r *recorder) accountOf(e kv.Entry) account {
	a := account{key: e.Key}
	if e.Deleted {
		return a
	}
	if _, err := fmt.Sscanf(string(e.Value), "%d %d", &a.author, &a.balance); err != nil {
		r.fail("account %s holds %.40q, which nobody wrote", e.Key, e.Value)
	}
	a.version = r.versionOf(e)
	return a
}

type (
	run         = check.Run[string]
	observation = check.Observation[string]
)

// txnLog holds the transactions of one round, starting with the one that closed the previous round.
// begin, end and abandon are safe for concurrent use. The other methods require that no client is
// active.
type txnLog struct {
	// first is the ID of runs[0], and opened is the version that it committed. Both are 0 in the
	// first round.
	first  int
	opened uint64

	mu   sync.Mutex // guards runs
	runs []*run
}

// begin records a transaction as uncommitted, and returns its ID.
func (l *txnLog) begin(began int64, read, written []account) int {
	r := &run{Began: began, Reads: l.observationsOf(read)}
	for _, a := range written {
		r.Writes = append(r.Writes, a.key)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runs = append(l.runs, r)
	return l.first + len(l.runs) - 1
}

func (l *txnLog) end(id int, ended int64, version uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runs[id-l.first].Ended, l.runs[id-l.first].Version = ended, version
}

func (l *txnLog) abandon(id int, isUnknown bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runs[id-l.first].IsUnknown = isUnknown
}

func (l *txnLog) observationsOf(read []account) (all []observation) {
	for _, a := range read {
		all = append(all, observation{Key: a.key, Version: a.version, Author: a.author - l.first})
	}
	return all
}

// closing returns the transaction that closed the round.
func (l *txnLog) closing() *run { return l.runs[len(l.runs)-1] }

// check verifies that the transactions are serializable. It also verifies that the watcher saw
// exactly those of their writes that are newer than the given version.
func (l *txnLog) check(watched []account, since uint64) error {
	// Model the watcher as an uncommitted transaction: it needs no place in the order, but may see
	// only committed writes.
	watcher := &run{Reads: l.observationsOf(watched)}
	runs := append(slices.Clone(l.runs), watcher)
	for _, r := range runs {
		for _, s := range r.Reads {
			if s.Author < 0 || s.Author >= len(l.runs) || s.Version != 0 && !slices.Contains(l.runs[s.Author].Writes, s.Key) {
				return fmt.Errorf("version %d of account %s was seen, which was overwritten in an earlier round or never written", s.Version, s.Key)
			}
		}
	}
	if err := check.Serializable(runs); err != nil {
		return err
	}
	return l.checkWatched(watcher.Reads, since)
}

func (l *txnLog) checkWatched(watched []observation, since uint64) error {
	seen := map[observation]bool{}
	for _, s := range watched {
		seen[s] = true
	}
	for i, r := range l.runs {
		for _, key := range r.Writes {
			if r.Version > since && !seen[observation{Key: key, Version: r.Version, Author: i}] {
				return fmt.Errorf("the watcher was not told of version %d of account %s", r.Version, key)
			}
		}
	}
	return nil
}

// forget keeps only the closing transaction.
func (l *txnLog) forget() {
	last := l.closing()
	last.Reads = nil
	l.first, l.opened, l.runs = l.first+len(l.runs)-1, last.Version, []*run{last}
}
