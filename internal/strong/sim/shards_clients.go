package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// Each key of the sharded table is one of keyPrefixes, followed by one of the other constants.
const (
	keyPrefixes = "abcdef"
	// A register is put, swapped and deleted.
	registerSuffix = ""
	// The two keys of a pair are always written together. The constant between them is written once,
	// and may be so large that a remote scan fetches them separately.
	leftSuffix, constantSuffix, rightSuffix = "/1", "/2", "/3"
	// A lease is written once, and soon expires. A digit follows.
	leaseSuffix = "~"
)

func (s *shardHistory) drawPrefix() string { return string(pick(s.w, []byte(keyPrefixes)...)) }

// writeConstants writes the constant keys, and waits until every copy has them.
func (s *shardHistory) writeConstants(ctx context.Context) {
	var all []kv.KV
	for prefix := range strings.SplitSeq(keyPrefixes, "") {
		leases := []string{prefix + leaseSuffix + "1", prefix + leaseSuffix + "2"}
		s.unusedLeases = append(s.unusedLeases, leases...)
		s.ledger.addKeys(append(leases, prefix+registerSuffix, prefix+leftSuffix, prefix+constantSuffix, prefix+rightSuffix)...)
		item := kv.KV{Key: prefix + constantSuffix, Value: []byte(constantValue), Persistent: true}
		if s.w.chance(0.05) {
			item.Value = fmt.Appendf(nil, "%-9000s", constantValue)
		}
		all = append(all, item)
	}
	s.eventually("write the constants", func() error {
		_, err := s.cluster.any().tables().Put(ctx, shardedTable, all, kv.WriteOptions{})
		return err
	})
	s.w.sleep(shardStepInterval)
}

func (s *shardHistory) operate(ctx context.Context) {
	w := s.w
	do := pick(w, s.get, s.get, s.put, s.put, s.swap, s.transact, s.transact, s.repeatWrite, s.scan, pick(w, s.lease, s.remove, s.putPairs))
	err := do(context.WithValue(ctx, callTimeout{}, pick(w, 100*ms, 500*ms, strong.DefaultTimeout)))
	if s.expect(err); err == nil {
		s.cluster.count(CountOperations)
	}
	w.sleep(w.upTo(pick(w, 0, 200*ms)))
}

func (s *shardHistory) get(ctx context.Context) error {
	_, err := s.read(ctx, pick(s.w, s.ledger.keys...))
	return err
}

func (s *shardHistory) read(ctx context.Context, key string) (kv.Entry, error) {
	began := s.w.nextSeq()
	e, err := s.cluster.any().tables().Get(ctx, shardedTable, key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return e, err
	}
	s.ledger.read(key, began, e)
	return e, nil
}

func (s *shardHistory) put(ctx context.Context) error {
	return s.write(ctx, s.ledger.begin(s.defaultTTL, s.drawPrefix()), kv.WriteOptions{})
}

func (s *shardHistory) swap(ctx context.Context) error {
	key := s.drawPrefix()
	e, err := s.read(ctx, key)
	if err != nil {
		return err
	}
	a := s.ledger.begin(s.defaultTTL, key)
	a.IsConditional, a.Expects = true, string(e.Value)
	return s.write(ctx, a, kv.WriteOptions{Context: cmp.Or(e.Context, "0"), Unchanged: true})
}

func (s *shardHistory) lease(ctx context.Context) error {
	if len(s.unusedLeases) == 0 {
		return nil
	}
	i, ttl := s.w.rand.IntN(len(s.unusedLeases)), kv.MinTTL+s.w.upTo(2*time.Second)
	key := s.unusedLeases[i]
	s.unusedLeases = slices.Delete(s.unusedLeases, i, i+1)
	// An expiry is a delete that happens at most once, and not before the fastest clock allows it.
	s.w.after(time.Duration(float64(ttl)/maxSpeed), func() { s.ledger.begin(0, key).Value = "" })
	return s.write(ctx, s.ledger.begin(0, key), kv.WriteOptions{TTL: &ttl})
}

// write puts one key. If it uses an idempotency key, any client may repeat it later.
func (s *shardHistory) write(ctx context.Context, a *shardAccess, o kv.WriteOptions) error {
	options := kv.CallOptions{OmitPrevious: s.w.chance(0.5), IdempotencyKey: pick(s.w, "", "", a.Value)}
	send := func(ctx context.Context) error {
		if s.ledger.predatesLoss(a.Began) { // its receipt may be lost
			return nil
		}
		a.numInFlight++
		defer func() { a.numInFlight-- }()
		written, err := s.cluster.any().tables().Put(kv.WithCallOptions(ctx, options), shardedTable, []kv.KV{{Key: a.keys[0], Value: []byte(a.Value)}}, o)
		if a.repeatedUntil = s.w.seq; err == nil && !a.IsUnknown {
			s.cluster.count("write answered again")
		}
		if err == nil && !options.OmitPrevious {
			s.ledger.replaced(a, written.Previous[0])
		}
		if err == nil || options.IdempotencyKey == "" {
			s.ledger.end(a, written.Contexts, err)
		}
		return err
	}
	if options.IdempotencyKey != "" {
		s.repeatable = append(s.repeatable, send)
	}
	return send(ctx)
}

func (s *shardHistory) repeatWrite(ctx context.Context) error {
	if i := len(s.repeatable) - 1 - s.w.rand.IntN(pick(s.w, 2, 10)); i >= 0 {
		return s.repeatable[i](ctx)
	}
	return nil
}

func (s *shardHistory) remove(ctx context.Context) error {
	a := s.ledger.begin(0, s.drawPrefix())
	a.Value = ""
	_, err := s.cluster.any().tables().Delete(ctx, shardedTable, a.keys, kv.WriteOptions{})
	s.ledger.end(a, nil, err)
	return err
}

// putPairs writes two key groups in one batch.
func (s *shardHistory) putPairs(ctx context.Context) error {
	var pairs []*shardAccess
	var items []kv.KV
	for _, prefix := range slices.Compact([]string{s.drawPrefix(), s.drawPrefix()}) {
		a := s.ledger.begin(s.defaultTTL, prefix+leftSuffix, prefix+rightSuffix)
		pairs, items = append(pairs, a), append(items, kv.KV{Key: a.keys[0], Value: []byte(a.Value)}, kv.KV{Key: a.keys[1], Value: []byte(a.Value)})
	}
	written, err := s.cluster.any().tables().Put(ctx, shardedTable, items, kv.WriteOptions{})
	for i, a := range pairs {
		s.ledger.end(a, written.Contexts[min(2*i, len(written.Contexts)):], err)
	}
	return err
}

// transact reads a pair and replaces it, sometimes under a lock.
func (s *shardHistory) transact(ctx context.Context) error {
	w, prefix := s.w, s.drawPrefix()
	a, locks := s.ledger.begin(s.defaultTTL, prefix+leftSuffix, prefix+rightSuffix), w.chance(0.4)
	var left kv.Entry
	err := s.cluster.any().tables().Transact(ctx, strong.TxOptions{KeyGroup: kv.KeyGroup{Table: shardedTable, Key: a.keys[0]}}, func(tx *tables.Tx) (err error) {
		if locks {
			if err := tx.Lock(shardedTable, a.keys[0]); err != nil {
				return err
			}
		}
		if left, err = s.readPair(tx, prefix); err != nil {
			return err
		}
		w.sleep(w.upTo(pick(w, 0, 100*ms)))
		return cmp.Or(tx.Put(shardedTable, a.keys[0], []byte(a.Value)), tx.Put(shardedTable, a.keys[1], []byte(a.Value)))
	})
	if err == nil {
		s.ledger.replaced(a, left)
	}
	if s.ledger.end(a, nil, err); err == nil && locks {
		s.cluster.count("transaction with a lock")
	}
	return err
}

// readPair returns the left key of a pair, from a read of that key or a scan of the group.
func (s *shardHistory) readPair(tx *tables.Tx, prefix string) (kv.Entry, error) {
	if s.w.chance(0.5) {
		e, err := tx.Get(shardedTable, prefix+leftSuffix)
		if errors.Is(err, kv.ErrNotFound) {
			err = nil
		}
		return e, err
	}
	found := map[string]kv.Entry{}
	for e, err := range tx.Scan(shardedTable, kv.Query{}) {
		if found[e.Key] = e; err != nil {
			return e, err
		}
		if !strings.HasPrefix(e.Key, prefix+"/") {
			s.w.fail("a transaction in the group %s/ has found %q", prefix, e.Key)
		}
	}
	s.ledger.checkPairs(found)
	return found[prefix+leftSuffix], nil
}

func (s *shardHistory) scan(ctx context.Context) error {
	a, b := s.drawPrefix(), s.drawPrefix()
	_, err := s.scanRange(ctx, kv.Query{From: pick(s.w, "", min(a, b)), To: pick(s.w, "", max(a, b)+leaseSuffix), Reverse: s.w.chance(0.3)})
	return err
}

func (s *shardHistory) scanRange(ctx context.Context, q kv.Query) (keys []string, _ error) {
	began, found := s.w.nextSeq(), map[string]kv.Entry{}
	for e, err := range s.cluster.any().tables().Scan(ctx, shardedTable, q) {
		if err != nil {
			return nil, err
		}
		keys, found[e.Key] = append(keys, e.Key), e
	}
	if q.Reverse {
		slices.Reverse(keys)
	}
	asked := backend.Range{From: q.From, To: q.To}
	if !slices.IsSorted(keys) || len(keys) != len(found) || slices.ContainsFunc(keys, func(key string) bool { return !asked.Has(key) }) {
		s.w.fail("the scan %+v has found %q", q, keys)
	}
	s.ledger.readAll(asked.Has, began, found)
	s.cluster.count("scan")
	return keys, nil
}

// checkExpired reads the whole table, and returns an error if a lease is left.
func (s *shardHistory) checkExpired(ctx context.Context) error {
	keys, err := s.scanRange(ctx, kv.Query{})
	if i := slices.IndexFunc(keys, func(key string) bool { return strings.Contains(key, leaseSuffix) }); i >= 0 {
		s.w.sleep(shardStepInterval)
		return fmt.Errorf("%s has not expired", keys[i])
	}
	return err
}
