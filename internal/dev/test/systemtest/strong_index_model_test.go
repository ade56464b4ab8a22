package systemtest_test

import (
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// The model's keys, cities and IDs are numbers below these.
const modelKeys, modelCities, modelIDs = 5, 3, 6

// person is a value of the model. The ID 0 stands for null, which any number of keys may have.
type person struct{ city, id int }

func (p person) String() string {
	if p.id == 0 {
		return fmt.Sprintf(`{"city":%d,"id":null}`, p.city)
	}
	return fmt.Sprintf(`{"city":%d,"id":%d}`, p.city, p.id)
}

// modelRecord is one value of a key.
type modelRecord struct {
	person

	key string
}

// tableModel is a table with an index on city and a unique index on id, as a set of records.
type tableModel struct {
	name    string
	isBag   bool
	records map[modelRecord]bool
	random  *rand.Rand
}

func (m *tableModel) randomRecord() modelRecord {
	return modelRecord{person{m.random.IntN(modelCities), m.random.IntN(modelIDs)}, strconv.Itoa(m.random.IntN(modelKeys))}
}

func (m *tableModel) delete(key string) {
	maps.DeleteFunc(m.records, func(r modelRecord, _ bool) bool { return r.key == key })
}

func (m *tableModel) put(added modelRecord) error {
	for r := range m.records {
		if r.id == added.id && r.id != 0 && r.key != added.key {
			return kv.ErrDuplicate
		}
	}
	if !m.isBag {
		m.delete(added.key)
	}
	m.records[added] = true
	return nil
}

// setAll is a transform that replaces every value.
func (m *tableModel) setAll(p person) error {
	next := tableModel{records: map[modelRecord]bool{}}
	for r := range m.records {
		if err := next.put(modelRecord{p, r.key}); err != nil {
			return err
		}
	}
	m.records = next.records
	return nil
}

// listing returns what a scan yields that orders the records by a number below modelIDs.
func (m *tableModel) listing(order func(person) int) string {
	var groups [modelIDs * modelKeys][]string
	for r := range m.records {
		i := order(r.person)*modelKeys + must(strconv.Atoi(r.key))
		groups[i] = append(groups[i], r.String())
	}
	var pairs []string
	for i, values := range groups {
		if slices.Sort(values); len(values) > 0 {
			pairs = append(pairs, fmt.Sprintf("%d=%s", i%modelKeys, strings.Join(values, "|")))
		}
	}
	return strings.Join(pairs, " ")
}

func (m *tableModel) requireEqual(t *testing.T, scan func(string, kv.Query) iter.Seq2[kv.Entry, error]) {
	t.Helper()
	require.Equal(t, m.listing(func(person) int { return 0 }), listing(scan(m.name, kv.Query{})))
	require.Equal(t, m.listing(func(p person) int { return p.city }), listing(scan(m.name, indexQuery("city", nil))))
	require.Equal(t, m.listing(func(p person) int { return p.id }), listing(scan(m.name, indexQuery("id", nil))))
}

// play makes random writes to both the model and a transaction, and sometimes aborts.
func (m *tableModel) play(t *testing.T, tx *kvnode.Tx) error {
	t.Helper()
	before := maps.Clone(m.records)
	for range 6 {
		switch r, what := m.randomRecord(), m.random.IntN(12); {
		case what < 7:
			require.ErrorIs(t, tx.Put(m.name, r.key, []byte(r.String())), m.put(r))
		case what < 8:
			m.delete(r.key)
			require.NoError(t, tx.Delete(m.name, r.key))
		case what < 11:
			for r.id = range modelIDs { // so that some removals hit
				require.Equal(t, m.records[r], must(tx.Remove(m.name, r.key, []byte(r.String()))))
				delete(m.records, r)
			}
		default:
			_ = tx.Nest(func(tx *kvnode.Tx) error { return m.play(t, tx) })
		}
		m.requireEqual(t, tx.Scan)
	}
	if m.random.IntN(4) == 0 {
		m.records = before
		return errAbort
	}
	return nil
}

func (c *indexCluster) equalsModel(t *testing.T) {
	t.Helper()
	ctx := testContext(t)
	for seed, tableType := range []kv.TableType{kv.OrderedSet, kv.Bag} {
		m := &tableModel{
			name: c.table(t, tableType, byCity(), byUniqueID()), isBag: tableType == kv.Bag,
			records: map[modelRecord]bool{}, random: rand.New(rand.NewPCG(uint64(seed), 2)),
		}
		for i := range testsize.Pick(5, 140) {
			before := maps.Clone(m.records)
			require.Contains(t, []error{nil, errAbort}, c.at(i).Transact(ctx, func(tx *kvnode.Tx) error {
				m.records = maps.Clone(before) // the function may run again
				return m.play(t, tx)
			}))
			if i%7 == 5 {
				p := person{city: i % modelCities, id: i / 7 % 2}
				require.ErrorIs(t, runTransform(ctx, c.at(i), m.name, "set "+p.String()), m.setAll(p))
			}
			m.requireEqual(t, func(table string, q kv.Query) iter.Seq2[kv.Entry, error] { return c.at(i+1).Scan(ctx, table, q) })
		}
	}
}
