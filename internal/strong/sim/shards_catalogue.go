package sim

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

func (s *shardHistory) handOver(ctx context.Context) {
	if s.splitOrMerge(ctx, shardedTable) == nil {
		s.cluster.count("handover by hand")
	}
	s.w.sleep(s.w.upTo(pick(s.w, 100*ms, 500*ms)))
}

func (s *shardHistory) splitOrMerge(ctx context.Context, table string) error {
	at := s.cluster.any().tables()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.w.after(2*time.Second, cancel)
	err := pick(s.w, at.SplitShard, at.MergeShard)(ctx, table, pick(s.w, s.ledger.keys...))
	if !errors.Is(err, kv.ErrUnsupported) && (table == shardedTable || !errors.Is(err, kv.ErrNoTable)) {
		s.expect(err)
	}
	return err
}

// alter raises the table's time to live, by which each key shows the options under which it was written.
func (s *shardHistory) alter(ctx context.Context) {
	if s.w.within(s.w.upTo(4*time.Second), func() bool { return s.injector.isOver }) {
		return
	}
	s.askedTTL += time.Hour
	ttl, began := s.askedTTL, s.w.nextSeq()
	s.atOneOrTwoNodes(func(at *tables.Store) {
		err := at.AlterTable(ctx, shardedTable, kv.TableOptions{TTL: kv.TTLOf(ttl), Shards: s.drawPolicy()})
		s.w.tracef("alter to %v: error %v", ttl, err)
		if s.expect(err); err == nil && !s.ledger.predatesLoss(began) {
			s.defaultTTL = ttl
			s.cluster.count("altered")
		}
	})
}

// checkOptions verifies that writes get the time to live which the table reports. A recovery of the
// main shard may have lost alterations that the shards still had.
func (s *shardHistory) checkOptions(ctx context.Context) error {
	a, at := s.ledger.begin(0, s.drawPrefix()), s.cluster.any().tables()
	if err := s.write(ctx, a, kv.WriteOptions{}); err != nil {
		return err
	}
	e, err := s.read(ctx, a.keys[0])
	if err != nil {
		return err
	}
	info, err := at.Table(ctx, shardedTable)
	if err == nil && kv.TTLOf(e.TTL.Round(time.Hour)) != info.Options.TTL {
		s.w.sleep(time.Second)
		return fmt.Errorf("a new key lives for %v, but the table has %v", e.TTL, info.Options.TTL)
	}
	return err
}

func (s *shardHistory) atOneOrTwoNodes(do func(*tables.Store)) {
	var actors []*actor
	for range pick(s.w, 1, 2) {
		actors = append(actors, s.w.spawn(func() { do(s.cluster.any().tables()) }))
	}
	s.w.join(actors...)
}

const scratchTableName = "scratch"

// scratchTable is a sharded table that is created, split and dropped over and over.
type scratchTable struct {
	*shardHistory

	// exists has been certain since the point settled. That is 0 while a change is in progress.
	exists  bool
	settled int64
	// asked is when the latest change began, and written when each value's write was acknowledged.
	asked   int64
	written map[string]int64
}

func (s *shardHistory) startScratchTable(ctx context.Context) []*actor {
	t := &scratchTable{shardHistory: s, written: map[string]int64{}}
	return []*actor{s.repeat(func() { t.use(ctx) }), s.repeat(func() {
		t.change(ctx, true)
		for range s.w.rand.IntN(4) {
			s.w.spawn(func() { _ = s.splitOrMerge(ctx, scratchTableName) }) // the drop may interrupt it
			s.w.sleep(s.w.upTo(time.Second))
		}
		t.change(ctx, false)
		s.cluster.count("dropped")
		s.w.sleep(s.w.upTo(time.Second))
	})}
}

// change creates or drops the table, and repeats that until it is acknowledged.
func (t *scratchTable) change(ctx context.Context, exists bool) {
	t.exists, t.settled, t.asked = exists, 0, t.w.nextSeq()
	t.eventually("create or drop a table", func() (err error) {
		t.atOneOrTwoNodes(func(at *tables.Store) {
			if exists {
				err = at.CreateTable(ctx, scratchTableName, kv.TableOptions{Shards: kv.ShardPolicy{Min: 2, Max: 3}})
			} else if err = at.DropTable(ctx, scratchTableName); errors.Is(err, kv.ErrNoTable) {
				err = nil
			}
			t.w.tracef("make the scratch table exist: %t, error %v", exists, err)
			if t.expect(err); err == nil && t.settled == 0 {
				t.settled = t.w.nextSeq()
			}
		})
		return err
	})
}

// use writes a key at one node, and reads it at another.
func (t *scratchTable) use(ctx context.Context) {
	w, key, began := t.w, t.drawPrefix(), t.w.nextSeq()
	// A recovery may undo a creation or a drop.
	isCertain := func() bool { return t.settled != 0 && t.settled < began && t.ledger.lostAt == 0 }
	value := strconv.FormatInt(began, 10)
	err := t.cluster.any().tables().Set(ctx, scratchTableName, key+value, []byte(value), kv.WriteOptions{})
	if err == nil {
		t.written[key+value] = w.nextSeq()
	}
	if isCertain() && (err == nil && !t.exists || errors.Is(err, kv.ErrNoTable) && t.exists) {
		w.fail("the table exists: %t, but a write has got the error: %w", t.exists, err)
	}
	isFound := err != nil
	for e, err := range t.cluster.any().tables().Scan(ctx, scratchTableName, kv.Query{Prefix: key}) {
		isFound = isFound || err != nil || e.Key == key+value
		if at, ok := t.written[e.Key]; ok && isCertain() && at < t.asked {
			w.fail("the key %s has survived the drop of its table", e.Key)
		}
	}
	if isCertain() && !isFound {
		w.fail("the key %s is missing from a new table", key+value)
	}
	w.sleep(w.upTo(200 * ms))
}
