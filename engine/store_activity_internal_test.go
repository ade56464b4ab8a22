package engine

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

func numAwake(c *Core) (n int) {
	for _, t := range c.shared.store.allTables() {
		n += len(t.appendAwake(nil))
	}
	return n
}

func TestTicksVisitOnlyThePartitionsThatHaveWork(t *testing.T) {
	f := newTestCluster(t, "a", "b")
	f.run(10 * time.Second)
	for i := range 5 {
		f.create("a", "t"+strconv.Itoa(i), kv.TableOptions{})
	}
	f.create("a", "local", kv.TableOptions{Local: true})
	f.run(time.Second)
	c := f.core("a")
	require.Equal(t, []*partition{c.shared.store.catalogue}, c.partitionsToCollect(*c.lastEditView))

	f.put("a", "t3", "k", "v")
	require.Equal(t, 1, numAwake(c))
	f.put("a", "local", "k", "v")
	f.put("a", "t4", "gone", "v")
	f.remove("a", "t4", "gone")
	f.run(time.Minute)
	require.Zero(t, numAwake(c))
	require.Zero(t, numAwake(f.core("b")))
	require.EqualValues(t, 2, c.boot.recountKeys())
	for _, p := range c.shared.everyPartition() {
		p.view(func(r *replica.Replica) {
			require.Zero(t, r.NumUnstable())
			require.Equal(t, r.Memory(), p.memory.counted)
		})
	}
}

func TestANewTableAlignsNoOther(t *testing.T) {
	s := newSolo(t)
	for _, name := range []string{"b", "c", "a"} {
		s.create(name)
	}
	s.install("c", "any")
	store := s.core().shared.store
	names := func(tables []*table) (all []string) {
		for _, table := range tables {
			all = append(all, table.name)
		}
		return all
	}
	require.Equal(t, []string{"b"}, names(store.affectedTablesLocked([]string{catalogue.KeyTable + "b"})))
	require.Equal(t, []string{"a", "b", "c"}, names(store.affectedTablesLocked([]string{catalogue.KeyPlugin + "any"})))
	require.Equal(t, []string{"c"}, names(store.tablesWithHandlers()))
}
