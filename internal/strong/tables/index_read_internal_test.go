package tables

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/bag"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// oneEntry is a getter that has the same entry for every key.
type oneEntry shard.Entry

func (e oneEntry) Get(shard.Key) (shard.Entry, error) { return shard.Entry(e), nil }

// Parsing a value allocates, so the allocations count the parses.
func TestScanParsesAKeyOfABagOnceForAllItsHits(t *testing.T) {
	testsize.SkipUnderRace(t)
	const n = 300
	table := record{
		number: 16, options: kv.TableOptions{Type: kv.Bag},
		indexes: []index{{Field: "x", path: jsonindex.PathOf("x"), table: shard.FirstHidden + 1, isReady: true}},
	}
	e := shard.Entry{Key: table.rows().Key("k"), Version: 1}
	for i := range n {
		e.Value = bag.Add(e.Value, fmt.Appendf(nil, `{"x":%d}`, i))
	}
	hits := table.indexRows(e)
	var found []string
	allocations := testing.AllocsPerRun(1, func() {
		found = nil
		sc := scan{take: func(r row, _ string) bool {
			for value := range bag.Values(r.Value) {
				found = append(found, string(value))
			}
			return true
		}}
		_, _, err := sc.begin(table, kv.Query{Index: kv.IndexQuery{Field: "x", From: kv.Null{}}})
		for i := 0; err == nil && i < len(hits); i++ {
			_, err = sc.visit(oneEntry(e), shard.Entry{Key: hits[i].key, Value: []byte("k")})
		}
		require.NoError(t, err)
	})
	require.Len(t, found, n)
	require.Equal(t, `{"x":10}`, found[10])
	require.Less(t, allocations, 30.0*n)
}
