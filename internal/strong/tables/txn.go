package tables

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

var (
	_ kv.Transactor            = (*Store)(nil)
	_ kv.InteractiveTransactor = (*Store)(nil)
)

// Txn implements kv.Transactor.
func (s *Store) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	req, err := requestOf(t)
	if err != nil {
		return kv.TxnResult{}, err
	}
	if callOpts := kv.CallOptionsOf(ctx); callOpts.IdempotencyKey != "" && !writes(t) {
		callOpts.IdempotencyKey = "" // a receipt is a write, which the caller may not be allowed
		ctx = kv.WithCallOptions(ctx, callOpts)
	}
	group := groupOf(t)
	result, err := inGroup(ctx, s, group.Table, group.Key, func(s *Store) (kv.TxnResult, error) { return s.txn(ctx, t, req) })
	if errors.Is(err, kv.ErrBadKey) && group.Key == "" && len(t.If) == 0 && !slices.ContainsFunc(slices.Concat(t.Then, t.Else), hasKey) {
		if slices.ContainsFunc(slices.Concat(t.Then, t.Else), readsIndex) {
			return result, errShardedIndex
		}
		err = fmt.Errorf("%w: %s is sharded, so a transaction stays within one key group: start the scan at a key of that group", kv.ErrBadTxn, group.Table)
	}
	return result, err
}

func hasKey(s kv.Step) bool { return s.Op != kv.OpScan }

func readsIndex(s kv.Step) bool { return !s.Query.Index.IsZero() }

// groupOf returns the first key of a transaction that is not empty. If it only scans, that is where
// the first scan starts.
func groupOf(t kv.Txn) kv.KeyGroup {
	if len(t.If) > 0 {
		return kv.KeyGroup{Table: t.If[0].Table, Key: t.If[0].Key}
	}
	steps := slices.Concat(t.Then, t.Else)
	if i := slices.IndexFunc(steps, hasKey); i >= 0 {
		return kv.KeyGroup{Table: steps[i].Table, Key: steps[i].Key}
	}
	selection, _ := backend.Select(steps[0].Table, steps[0].Query) // the scan reports a bad query
	return kv.KeyGroup{Table: steps[0].Table, Key: selection.Range.From}
}

func (s *Store) txn(ctx context.Context, t kv.Txn, req request) (kv.TxnResult, error) {
	out, err := s.transact(ctx, strong.TxOptions{Guess: writes(t)}, req, func(tx *Tx, out *outcome) error { return tx.runTxn(t, out) })
	if out.isShortened {
		return kv.TxnResult{}, explainGoneResult(t, out, err)
	}
	if err != nil {
		return kv.TxnResult{}, err
	}
	setOwnVersions(out.rows, out.version)
	for _, p := range out.pages {
		setOwnVersions(p.rows, out.version)
	}
	return s.txnResult(out), nil
}

// setOwnVersions gives the rows that a transaction has written the version of its commit.
func setOwnVersions(rows []row, v shard.Version) {
	for i, r := range rows {
		rows[i].Version = cmp.Or(r.Version, v)
	}
}

func (s *Store) txnResult(out outcome) kv.TxnResult {
	result := kv.TxnResult{Succeeded: out.effect == stored, Version: uint64(out.version), Entries: s.entries(out.rows)}
	for _, p := range out.pages {
		entries := make([]kv.Entry, len(p.rows))
		for i, r := range p.rows {
			entries[i] = s.scannedEntry(r, p.keysOnly)
		}
		result.Pages = append(result.Pages, kv.Page{Entries: entries, Next: p.next})
	}
	return result
}

// Converse implements kv.InteractiveTransactor.
func (s *Store) Converse(ctx context.Context, session func(kv.TxnPart) error) (uint64, error) {
	if err := refuseIdempotencyKey(ctx, "an interactive transaction"); err != nil {
		return 0, err
	}
	out, err := s.transactInGroup(ctx, strong.TxOptions{Attempts: 1}, nil, func(tx *Tx) error { return session(tx.part) })
	return uint64(out.version), err
}

func (tx *Tx) part(t kv.Txn) (kv.TxnResult, error) {
	var out outcome
	tx.memory.releaseReads() // of the previous part
	tx.memory.mayWait = true
	_, err := requestOf(t)
	if err == nil {
		err = tx.Nest(func(tx *Tx) error { return tx.runTxn(t, &out) })
	}
	if errors.Is(tx.abort, kv.ErrOverloaded) { // the part has had no effect, and may be repeated
		tx.abort = nil
	}
	switch {
	case sharding.MustReroute(err):
		return kv.TxnResult{}, fmt.Errorf("%w: %s", kv.ErrConflict, err.Error())
	case errors.Is(err, kv.ErrNoTable):
		return kv.TxnResult{}, &NoTableError{tx.missing, err}
	case err != nil:
		return kv.TxnResult{}, err
	}
	return tx.store.txnResult(out), nil
}

func writes(t kv.Txn) bool {
	return slices.ContainsFunc(slices.Concat(t.Then, t.Else), func(s kv.Step) bool { return s.Op != kv.OpGet && s.Op != kv.OpScan })
}

// requestOf validates a transaction, and returns the request that identifies it for idempotency.
func requestOf(t kv.Txn) (request, error) {
	switch most := max(len(t.If), len(t.Then), len(t.Else)); {
	case most == 0:
		return nil, fmt.Errorf("%w: it is empty: give a condition or a step", kv.ErrBadTxn)
	case most > kv.MaxBatch:
		return nil, kv.ErrTxnTooLarge
	}
	req := request{"txn", t}
	for i, c := range t.If {
		if c.Version == nil && c.Exists == nil && c.Value == nil && c.Min == nil && c.Max == nil {
			return nil, fmt.Errorf("%w: condition %d needs a version, exists, value, min or max", kv.ErrBadTxn, i+1)
		}
		req = append(req, []byte(c.Key))
	}
	for i, step := range slices.Concat(t.Then, t.Else) {
		if err := checkStep(step); err != nil {
			return nil, fmt.Errorf("step %d: %w", i+1, err)
		}
		req = append(req, []byte(step.Key))
	}
	return req, nil
}

func checkStep(s kv.Step) error {
	switch isPut, isIncr, isScan := s.Op == kv.OpPut, s.Op == kv.OpIncr, s.Op == kv.OpScan; {
	case !slices.Contains([]kv.Op{kv.OpGet, kv.OpPut, kv.OpDelete, kv.OpIncr, kv.OpRemove, kv.OpScan}, s.Op):
		return fmt.Errorf("%w: op is get, put, del, incr, remove or scan, not %.40q", kv.ErrBadTxn, s.Op)
	case s.Value != nil && !isPut && s.Op != kv.OpRemove, s.By != 0 && !isIncr, s.TTL != "" && !isPut && !isIncr:
		return fmt.Errorf("%w: value is for put and remove, by for incr, and ttl for put and incr", kv.ErrBadTxn)
	case isScan && s.Key != "", !isScan && s.Query != kv.Query{}:
		return fmt.Errorf("%w: a scan has a query and no key, and the other steps a key and no query", kv.ErrBadTxn)
	}
	_, err := s.TTL.Duration()
	return err
}

func (tx *Tx) runTxn(t kv.Txn, out *outcome) error {
	tx.refusesRedis = true
	for _, step := range slices.Concat(t.Then, t.Else) { // report a bad table or key whichever branch is taken
		t, err := tx.table(step.Table)
		if err == nil && step.Op != kv.OpScan {
			_, err = t.key(step.Key)
		}
		if err != nil {
			return err
		}
	}
	branch := t.Then
	for _, c := range t.If {
		if isMet, err := tx.evaluate(c); err != nil {
			return err
		} else if !isMet {
			branch, out.effect = t.Else, untouched
		}
	}
	for _, step := range branch {
		if err := tx.applyStep(step, out); err != nil {
			return err
		}
	}
	return nil
}

func (tx *Tx) evaluate(c kv.Condition) (bool, error) {
	r, err := tx.get(c.Table, c.Key)
	if c.Value != nil || c.Min != nil || c.Max != nil {
		err = cmp.Or(err, tx.refuseBag(c.Table, kinds.CompareValue))
	}
	switch {
	case err != nil,
		c.Version != nil && *c.Version != uint64(r.Version),
		c.Exists != nil && *c.Exists != r.exists,
		c.Value != nil && (!r.exists || !bytes.Equal(c.Value, r.Value)):
		return false, err
	case c.Min == nil && c.Max == nil:
		return true, nil
	}
	n, err := r.number()
	return *cmp.Or(c.Min, &n) <= n && n <= *cmp.Or(c.Max, &n), err
}

func (tx *Tx) applyStep(s kv.Step, out *outcome) error {
	var ttl *time.Duration
	if d, _ := s.TTL.Duration(); s.TTL != "" { // validated by checkStep
		ttl = &d
	}
	switch s.Op {
	case kv.OpPut:
		return tx.put(s.Table, s.Key, s.Value, ttl)
	case kv.OpDelete:
		return tx.Delete(s.Table, s.Key)
	case kv.OpRemove:
		_, err := tx.remove(s.Table, s.Key, s.Value)
		return err
	case kv.OpScan:
		if err := tx.checkScanInGroup(s); err != nil {
			return err
		}
		return tx.appendPage(out, s.Table, s.Query)
	case kv.OpIncr:
		if _, err := tx.incr(s.Table, s.Key, s.By, ttl); err != nil {
			return err
		}
	case kv.OpGet:
	}
	return tx.appendRow(out, s.Table, s.Key)
}

// checkScanInGroup refuses a step that scans beyond the transaction's key group. Its caller has not
// necessarily named that group, and could take part of the result for all of it.
func (tx *Tx) checkScanInGroup(s kv.Step) error {
	sc := tx.store.scope
	if sc == nil {
		return nil
	}
	selection, err := backend.Select(s.Table, s.Query)
	if err == nil && intersect(selection.Range, sc.group) != selection.Range {
		return fmt.Errorf("%w: a scan reaches beyond the key group %.64q of the sharded table %s: give it a prefix that includes the separator of that group", kv.ErrBadTxn, sc.group.From, s.Table)
	}
	return err
}

// page is the result of a step that scans.
type page struct {
	rows     []row
	keysOnly bool
	// next is the cursor of the following page, or empty.
	next string
}

func (p *page) code(c *codec.Coder) {
	codec.List(c, &p.rows, (*row).code)
	c.Bool(&p.keysOnly)
	codec.Bytes(c, &p.next)
}

// appendPage reads one page of a query and adds it to the outcome.
func (tx *Tx) appendPage(out *outcome, table string, q kv.Query) (tooLarge error) {
	p, limit, last := page{keysOnly: q.KeysOnly}, q.Limit, ""
	q.Limit = min(limit, 0) // look at one more row, but leave a negative limit to be refused
	err := tx.scan(&scan{take: func(r row, position string) bool {
		if limit > 0 && len(p.rows) == limit {
			p.next = backend.Cursor(table, q, last)
			return false
		}
		if q.KeysOnly {
			r.Value = nil
		}
		p.rows, last, tooLarge = append(p.rows, r), position, cmp.Or(out.count(r), tx.memory.keep(r.memoryBytes()))
		return tooLarge == nil
	}}, table, q)
	out.pages = append(out.pages, p)
	return cmp.Or(err, tooLarge)
}
