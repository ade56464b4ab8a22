package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

var sequenceCount = flag.Int("sim.sequences", testsize.Pick(50, 1000), "number of sequences of TestIndexesBagsAndTransformsMatchAModel") //nolint:gochecknoglobals // a flag of the test binary

const (
	sequenceOperations = 30
	// period is the unit of the model's clock. All operations between two pauses take a small part
	// of it, and keys expire in its middle.
	period = 500 * ms
)

// tableModel is a table as a map.
type tableModel struct {
	isBag bool
	keys  map[string]keyModel
	// indexes says for each indexed field whether it is unique.
	indexes map[string]bool
}

type keyModel struct {
	values []string // sorted, and never modified
	// periods is the number of pauses until the key expires, or 0.
	periods int
}

func (m *tableModel) entries() (all []kv.Entry) {
	for _, name := range slices.Sorted(maps.Keys(m.keys)) {
		e := kv.Entry{Key: name}
		for _, v := range m.keys[name].values {
			e.Values = append(e.Values, []byte(v))
		}
		all = append(all, e)
	}
	return all
}

// change keeps what do changes, unless do fails or violates a unique index.
func (m *tableModel) change(do func() error) error {
	keys, indexes := maps.Clone(m.keys), maps.Clone(m.indexes)
	err := do()
	for field, isUnique := range m.indexes {
		if err == nil && isUnique && hasDuplicate(indexOf(m.entries(), field)) {
			err = kv.ErrDuplicate
		}
	}
	if err != nil {
		m.keys, m.indexes = keys, indexes
	}
	return err
}

func (m *tableModel) set(name string, values []string, periods int) {
	if m.keys[name] = (keyModel{slices.Compact(slices.Sorted(slices.Values(values))), periods}); len(values) == 0 {
		delete(m.keys, name)
	}
}

// put is without a time to live if periods is negative.
func (m *tableModel) put(name, value string, periods int) error {
	var old keyModel
	if m.isBag {
		old = m.keys[name]
	}
	if periods < 0 {
		periods = old.periods
	}
	return m.change(func() error {
		m.set(name, append([]string{value}, old.values...), periods)
		return nil
	})
}

func (m *tableModel) remove(name, value string) bool {
	old := m.keys[name]
	m.set(name, slices.DeleteFunc(slices.Clone(old.values), func(v string) bool { return v == value }), old.periods)
	return slices.Contains(old.values, value)
}

// read returns what a query of the table or of an index yields, as describe would.
func (m *tableModel) read(q kv.Query) ([]string, error) {
	entries, x := m.entries(), q.Index
	if _, isIndexed := m.indexes[x.Field]; !isIndexed && x.Field != "" {
		return nil, kv.ErrNoIndex
	}
	if x.Field != "" {
		hits := indexOf(entries, x.Field)
		entries = nil
		for _, h := range hits {
			order := func(bound any) int { return compareScalars(h.scalar, scalarOf(bound)) }
			if (x.Equal == nil || order(x.Equal) == 0) && (x.From == nil || order(x.From) >= 0) && (x.To == nil || order(x.To) < 0) {
				entries = append(entries, kv.Entry{Key: h.key, Values: h.values})
			}
		}
	}
	if q.Reverse {
		slices.Reverse(entries)
	}
	return describe(slices.DeleteFunc(entries, func(e kv.Entry) bool { return !strings.HasPrefix(e.Key, q.Prefix) })), nil
}

func scalarOf(bound any) any {
	if bound == (kv.Null{}) {
		return nil
	}
	return bound
}

// sequence applies random operations to the table t on a single node, and to its model.
type sequence struct {
	*scenario
	store *tables.Store
	model tableModel
	seed  int
}

func TestIndexesBagsAndTransformsMatchAModel(t *testing.T) {
	t.Parallel()
	counts := map[string]int{}
	for seed := range *sequenceCount {
		w := newWorld(uint64(seed), nil)
		n := w.addNode(strong.Config{})
		w.counts, w.net.latency, n.disk.latency = counts, time.Microsecond, time.Microsecond
		n.start()
		w.run(func() {
			s := sequence{scenario: &scenario{w, operator{w: w}, t}, store: tables.New(n.process), seed: seed}
			s.play(t.Context())
		})
		require.NoError(t, w.err, "seed %d", seed)
	}
	t.Log(counts)
	for _, what := range []string{"duplicates", "keys expired", "further pages", "index hits", "transforms", "rollbacks"} {
		require.Positive(t, counts[what], what)
	}
}

func (s *sequence) play(ctx context.Context) {
	s.model = tableModel{isBag: s.chance(0.5), keys: map[string]keyModel{}, indexes: map[string]bool{}}
	o := kv.TableOptions{}
	if s.model.isBag {
		o.Type = kv.Bag
	}
	s.bootstrap(ctx, shard.Rules{}, s.nodes[0])
	s.expect(nil, s.store.CreateTable(ctx, "t", o))
	s.addIndex(ctx)
	for range sequenceOperations {
		pick(s.world, s.putOne, s.putOne, s.putOne, s.putTwo, s.putTwo, s.removeValue, s.deleteKey, s.setExpiry, s.runTransaction, s.runTransaction,
			s.readPages, s.readPages, s.readPages, s.pause, s.addIndex, pick(s.world, s.dropIndex, s.clear, s.transform, s.transform))(ctx)
		s.compareTable(ctx)
	}
	s.expect(nil, s.store.Tidy(ctx))
	view, _, err := s.nodes[0].client().View(ctx, strong.Read{})
	s.expect(nil, err)
	defer view.Close()
	s.expect(nil, checkNoLeftovers(ctx, view))
}

func (s *sequence) expect(want, got error) {
	s.t.Helper()
	require.ErrorIs(s.t, got, want, "seed %d", s.seed)
	if errors.Is(got, kv.ErrDuplicate) {
		s.counts["duplicates"]++
	}
}

func (s *sequence) equal(want, got any) {
	s.t.Helper()
	require.Equal(s.t, want, got, "seed %d", s.seed)
}

// compareTable compares the keys, their expiry times, and the number of rows of each index.
func (s *sequence) compareTable(ctx context.Context) {
	entries, err := collect(s.store.Scan(ctx, "t", kv.Query{}))
	s.expect(nil, err)
	s.equal(describe(s.model.entries()), describe(entries))
	for _, e := range entries {
		s.equal(s.model.keys[e.Key].periods, int((e.TTL+period-1)/period))
	}
	info, err := s.store.Table(ctx, "t")
	s.expect(nil, err)
	s.equal(len(s.model.indexes), len(info.Indexes))
	for _, x := range info.Indexes {
		s.equal(len(indexOf(entries, x.Field)), x.Rows)
	}
}

func (s *sequence) anyKey() string { return pick(s.world, "a", "a\x00", "ab", "b", "c", "\xff") }

func (s *sequence) anyField() string { return pick(s.world, "x", "y.z") }

func (s *sequence) anyValue() string {
	scalar := func() string {
		return pick(s.world, "null", "false", "true", "-10", "-1.5", "0", "1", "1.0", "1e1", "9", `""`, `"1"`, `"a"`, `"\u0061"`, `"a\u0000"`, `"ab"`, "[1]")
	}
	if s.chance(0.1) {
		return pick(s.world, "", "text", `{"x":1`, `{"y":1}`, "1")
	}
	return fmt.Sprintf(`{"x":%s,"y":{"z":%s}}`, scalar(), scalar())
}

// likelyValue usually returns a value that the key has.
func (s *sequence) likelyValue(name string) string {
	return pick(s.world, slices.Concat(s.model.keys[name].values, s.model.keys[name].values, []string{s.anyValue()})...)
}

func (s *sequence) anyQuery() kv.Query {
	bounds := []any{kv.Null{}, false, true, -10.0, -2.0, 0.0, 1.0, 10.0, "", "1", "a", "ab"}
	from := s.rand.IntN(len(bounds))
	to, field := pick(s.world, bounds[from:]...), s.anyField()
	return kv.Query{Reverse: s.chance(0.5), Prefix: pick(s.world, "", "", "", "a"), Index: pick(s.world,
		kv.IndexQuery{}, kv.IndexQuery{Field: field, From: kv.Null{}}, kv.IndexQuery{Field: field, Equal: to}, kv.IndexQuery{Field: field, To: to},
		kv.IndexQuery{Field: field, From: bounds[from]}, kv.IndexQuery{Field: field, From: bounds[from], To: to},
	)}
}

// ttlOf returns nil for a negative number of periods.
func ttlOf(periods int) *time.Duration {
	switch {
	case periods < 0:
		return nil
	case periods == 0:
		return new(kv.Forever)
	}
	return new(time.Duration(periods)*period - period/2)
}

func (s *sequence) putOne(ctx context.Context) {
	name, value, periods := s.anyKey(), s.anyValue(), pick(s.world, -1, -1, 0, 1, 2)
	s.expect(s.model.put(name, value, periods), s.store.Set(ctx, "t", name, []byte(value), kv.WriteOptions{TTL: ttlOf(periods)}))
}

func (s *sequence) putTwo(ctx context.Context) {
	a, b := kv.KV{Key: s.anyKey(), Value: []byte(s.anyValue())}, kv.KV{Key: s.anyKey(), Value: []byte(s.anyValue())}
	want := s.model.change(func() error {
		return cmp.Or(s.model.put(a.Key, string(a.Value), -1), s.model.put(b.Key, string(b.Value), -1))
	})
	s.expect(want, errOf(s.store.Put(ctx, "t", []kv.KV{a, b}, kv.WriteOptions{})))
}

func (s *sequence) removeValue(ctx context.Context) {
	name := s.anyKey()
	value := s.likelyValue(name)
	removal, err := s.store.Remove(ctx, "t", name, []byte(value), kv.WriteOptions{})
	s.expect(nil, err)
	s.equal(s.model.remove(name, value), removal.Removed)
}

func (s *sequence) deleteKey(ctx context.Context) {
	name := s.anyKey()
	delete(s.model.keys, name)
	s.expect(nil, errOf(s.store.Delete(ctx, "t", []string{name}, kv.WriteOptions{})))
}

func (s *sequence) clear(ctx context.Context) {
	prefix, before := pick(s.world, "", "a"), len(s.model.keys)
	maps.DeleteFunc(s.model.keys, func(name string, _ keyModel) bool { return strings.HasPrefix(name, prefix) })
	n, err := s.store.DeleteMatching(ctx, "t", kv.Pattern{Key: prefix + "*"})
	s.expect(nil, err)
	s.equal(before-len(s.model.keys), n)
}

func (s *sequence) setExpiry(ctx context.Context) {
	name, periods := s.anyKey(), s.rand.IntN(3)
	old, exists := s.model.keys[name]
	s.model.set(name, old.values, periods)
	s.expect(errorIf(!exists, kv.ErrNotFound), errOf(s.store.Expire(ctx, "t", name, *ttlOf(periods), kv.WriteOptions{})))
}

func (s *sequence) pause(context.Context) {
	s.sleep(period)
	for name, k := range s.model.keys {
		if s.model.set(name, k.values, max(k.periods-1, 0)); k.periods == 1 {
			delete(s.model.keys, name)
			s.counts["keys expired"]++
		}
	}
}

// readPages reads a query page by page, as steps of transactions, and then in one piece.
func (s *sequence) readPages(ctx context.Context) {
	q := s.anyQuery()
	want, wantErr := s.model.read(q)
	all, err := collect(s.store.Scan(ctx, "t", q))
	s.expect(wantErr, err)
	s.equal(want, describe(all))
	if q.Index.Field != "" {
		s.counts["index hits"] += len(all)
	}
	var paged []kv.Entry
	for q.Limit = 1 + s.rand.IntN(3); wantErr == nil; s.counts["further pages"]++ {
		result, err := s.store.Txn(ctx, kv.Txn{Then: []kv.Step{{Op: kv.OpScan, Table: "t", Query: q}}})
		s.expect(nil, err)
		s.equal(min(q.Limit, len(want)-len(paged)), len(result.Pages[0].Entries))
		if paged, q.After = append(paged, result.Pages[0].Entries...), result.Pages[0].Next; q.After == "" {
			break
		}
	}
	s.equal(want, describe(paged))
}

func (s *sequence) runTransaction(ctx context.Context) {
	var want error
	got := s.store.Transact(ctx, firstAttempt(), func(tx *tables.Tx) error {
		want = s.runSteps(tx)
		return want
	})
	s.expect(want, got)
}

// runSteps runs a few operations in a transaction, ignoring their refusals, and may then abort it.
func (s *sequence) runSteps(tx *tables.Tx) error {
	return s.model.change(func() error {
		for range 1 + s.rand.IntN(5) {
			s.runStep(tx)
		}
		if !s.chance(0.3) {
			return nil
		}
		s.counts["rollbacks"]++
		return errAborted
	})
}

func (s *sequence) runStep(tx *tables.Tx) {
	name := s.anyKey()
	switch value := s.likelyValue(name); s.rand.IntN(8) {
	case 0, 1:
		value = s.anyValue()
		s.expect(s.model.put(name, value, -1), tx.Put("t", name, []byte(value)))
	case 2:
		periods := s.rand.IntN(3)
		s.expect(s.model.put(name, value, periods), tx.PutFor("t", name, []byte(value), *ttlOf(periods)))
	case 3:
		isRemoved, err := tx.Remove("t", name, []byte(value))
		s.expect(nil, err)
		s.equal(s.model.remove(name, value), isRemoved)
	case 4:
		delete(s.model.keys, name)
		s.expect(nil, tx.Delete("t", name))
	case 5:
		_ = tx.Nest(s.runSteps) // its only error is errAborted, which the model has seen
	default:
		q := s.anyQuery()
		want, wantErr := s.model.read(q)
		all, err := collect(tx.Scan("t", q))
		s.expect(wantErr, err)
		s.equal(want, describe(all))
	}
}

func (s *sequence) addIndex(ctx context.Context) {
	x := kv.Index{Field: s.anyField(), Unique: s.chance(0.5)}
	j, err := s.store.AddIndex(ctx, "t", x)
	if isUnique, exists := s.model.indexes[x.Field]; exists {
		s.expect(errorIf(isUnique != x.Unique, kv.ErrIndexExists), err)
		return
	}
	s.expect(nil, err)
	s.expect(s.model.change(func() error {
		s.model.indexes[x.Field] = x.Unique
		return nil
	}), s.finishJob(s.store, goPlugin{}, j))
}

func (s *sequence) dropIndex(ctx context.Context) {
	field := s.anyField()
	_, exists := s.model.indexes[field]
	delete(s.model.indexes, field)
	s.expect(errorIf(!exists, kv.ErrNoIndex), s.store.DropIndex(ctx, "t", field))
}

// transform swaps the two fields. It keeps other values, and deletes, replaces or refuses one value.
func (s *sequence) transform(ctx context.Context) {
	special, replacement, fate := s.likelyValue(s.anyKey()), s.anyValue(), pick(s.world, functions.Delete, functions.Set, functions.Keep)
	rewrite := func(value []byte) (functions.Write, error) {
		var doc struct {
			X json.RawMessage
			Y struct{ Z json.RawMessage }
		}
		switch {
		case string(value) == special:
			return functions.Write{Action: fate, Value: []byte(replacement)}, errorIf(fate == functions.Keep, kv.ErrRefused)
		case json.Unmarshal(value, &doc) == nil:
			return functions.Write{Action: functions.Set, Value: fmt.Appendf(nil, `{"x":%s,"y":{"z":%s}}`, doc.Y.Z, doc.X)}, nil
		}
		return functions.Write{Action: functions.Keep, Value: value}, nil
	}
	p := rewriting(rewrite)
	j, err := s.store.Transform(ctx, p, "t", kv.Transform{Plugin: "p"})
	s.expect(nil, err)
	s.expect(s.model.change(func() error { return s.model.transform(rewrite) }), s.finishJob(s.store, p, j))
	s.counts["transforms"]++
}

func (m *tableModel) transform(rewrite func([]byte) (functions.Write, error)) error {
	for name, k := range maps.Clone(m.keys) {
		var values []string
		for _, value := range k.values {
			switch w, err := rewrite([]byte(value)); {
			case err != nil:
				return err
			case w.Action != functions.Delete:
				values = append(values, string(w.Value))
			}
		}
		m.set(name, values, k.periods)
	}
	return nil
}
