package engine_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

func tableDirectory(version uint64, names ...string) backend.TableDirectory {
	return backend.TableDirectory{Origin: 7, Version: version, Voters: 3, Names: names}
}

func confirmed() bool { return true }

func tableNames(t *testing.T, n *enginetest.Node) (names []string) {
	t.Helper()
	all, err := n.Tables(t.Context())
	require.NoError(t, err)
	for _, table := range all {
		names = append(names, table.Name)
	}
	return names
}

func TestInvitationReachesTheMembersUnlessItsPrecheckFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := upgraded(t)
		require.ErrorIs(t, c.Node("a").Invite(t.Context(), func() error { return kv.ErrNoQuorum }), kv.ErrNoQuorum)
		select {
		case <-c.Node("b").Invited():
			t.Fatal("b is invited")
		default:
		}

		require.NoError(t, c.Node("a").Invite(t.Context(), func() error { return nil }))
		<-c.Node("b").Invited()
		require.Empty(t, c.Node("b").Censuses())
	})
}

func TestTableDirectoryOfTheHighestVersionWinsWhicheverIsWrittenLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a, b := c.Node("a"), c.Node("b")
		require.NoError(t, a.NoteCensus(t.Context(), tableDirectory(1, "bank")))
		isolate(c)
		require.NoError(t, a.NoteCensus(t.Context(), tableDirectory(9)))
		c.Pass(time.Second)
		require.NoError(t, b.NoteCensus(t.Context(), tableDirectory(5, "bank", "seats")))
		c.Net().Heal()
		c.Converge()
		require.NoError(t, b.NoteCensus(t.Context(), tableDirectory(8, "bank")))
		for _, n := range []*enginetest.Node{a, b} {
			require.Equal(t, []backend.TableDirectory{tableDirectory(9)}, n.Censuses())
			_, isTaken := n.Whose("bank")
			require.False(t, isTaken)
		}
		require.NoError(t, a.DropCensus(t.Context(), tableDirectory(9).Group))
		require.Empty(t, b.Censuses())
	})
}

func TestRenamedTableContinuesWithItsSiblingsAndHandlerUnderTheNameOfItsCreator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		a, b, ctx := c.Node("a"), c.Node("b"), t.Context()
		create(t, b, "bank", "union")
		before, changes := token(t, b, "bank", "k"), b.Watch(ctx, "bank", kv.Pattern{})
		put(t, b, "bank", "k", "x", kv.WithContext(before))
		put(t, b, "bank", "k", "y", kv.WithContext(before))
		want := b.Value(ctx, "bank", "k")
		require.NoError(t, a.NoteCensus(ctx, tableDirectory(1, "bank")))
		require.Equal(t, []string{"bank"}, a.Contested())

		require.NoError(t, a.Displace(ctx, "bank", func() bool { return false }))
		require.Equal(t, []string{"bank", "carts"}, tableNames(t, b))

		require.NoError(t, a.Displace(ctx, "bank", confirmed))
		require.NoError(t, a.MoveDisplaced(ctx))
		require.Equal(t, []string{"bank.b", "carts"}, tableNames(t, b))
		require.Empty(t, b.Contested())
		moved, err := b.Get(ctx, "bank.b", "k")
		require.NoError(t, err)
		require.Len(t, moved.Siblings, 2)
		require.Equal(t, want, string(moved.Value))
		require.ErrorContains(t, eventsOf(c, "b", engine.EventAlarm)[0].Err, "bank.b")
		c.Converge()
		for _, err := range changes {
			require.ErrorIs(t, err, kv.ErrNoTable, "a move is no delete")
		}

		_, err = b.Delete(ctx, "bank.b", []string{"k"})
		require.NoError(t, err)
		require.NoError(t, a.Vacate(ctx, "bank"))
		require.Zero(t, info(t, a, "bank.b").Keys, "nothing is moved twice")
		create(t, a, "bank", "")
		require.Equal(t, []string{"bank", "bank.b", "carts"}, tableNames(t, b))
	})
}

func TestEachNodeMovesItsOwnKeysOfALocalTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, "", "a", "b"), t.Context()
		_, err := c.Node("a").CreateTable(ctx, "bank", kv.TableOptions{Local: true})
		require.NoError(t, err)
		put(t, c.Node("a"), "bank", "k", "a")
		put(t, c.Node("b"), "bank", "k", "b")
		require.NoError(t, c.Node("a").Displace(ctx, "bank", confirmed))
		for _, name := range c.Names() {
			require.NoError(t, c.Node(name).MoveDisplaced(ctx))
			require.Equal(t, name, c.Node(name).Value(ctx, "bank.a", "k"))
		}
	})
}

// Each node writes for as long as it serves the table, while network splits come and go and frames
// are lost.
func TestNoWriteToARenamedTableIsLost(t *testing.T) {
	testsize.SkipUnderRace(t)
	for seed := range testsize.Pick[uint64](4, 12) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, random := enginetest.NewCluster(t, seed), rand.New(rand.NewPCG(seed, 1))
				c.StartAll("a", "b", "c")
				create(t, c.Node("c"), "bank", "")
				c.Net().Cut([]string{"a"}, []string{"b", "c"})
				c.Pass(2 * time.Second)
				require.NoError(t, c.Node("a").NoteCensus(t.Context(), tableDirectory(1, "bank")))
				c.Net().SetFaults(bus.Faults{Delay: time.Millisecond, Drop: 0.02})
				var written []string
				for step := range 60 {
					n := c.Node(c.Names()[random.IntN(3)])
					switch isOwn, _ := n.Whose("bank"); {
					case step > 10 && random.IntN(8) == 0:
						c.Net().Heal()
						c.Net().Cut([]string{"a"}, []string{"b", "c"}[:random.IntN(3)])
						c.Net().Cut([]string{"b"}, []string{"c"}[:random.IntN(2)])
					case isOwn && random.IntN(4) > 0:
						value := fmt.Sprint("v", step)
						put(t, n, "bank", value, value, kv.WithAck(kv.AckLocal))
						written = append(written, value)
					default:
						_ = resolveNames(t, n) // it may be interrupted anywhere
					}
					c.Pass(300 * time.Millisecond)
				}
				c.Net().Heal()
				c.Net().SetFaults(bus.Faults{})
				c.Pass(3 * time.Second)
				c.Converge()
				require.NoError(t, resolveNames(t, c.Node("a")))
				require.ElementsMatch(t, written, keysOfSuccessors(t, c.Node("b")))
			})
		})
	}
}

func resolveNames(t *testing.T, n *enginetest.Node) error {
	t.Helper()
	for _, name := range n.Contested() {
		if err := n.Displace(t.Context(), name, confirmed); err != nil {
			return err
		}
	}
	return n.MoveDisplaced(t.Context())
}

func keysOfSuccessors(t *testing.T, n *enginetest.Node) (keys []string) {
	t.Helper()
	for _, table := range tableNames(t, n) {
		require.True(t, strings.HasPrefix(table, "bank."), table)
		for e, err := range n.Match(t.Context(), table, kv.Pattern{}) {
			require.NoError(t, err)
			keys = append(keys, e.Key)
		}
	}
	return keys
}

func TestWriteDuringAMoveIsLeftForTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, "", "a", "b"), t.Context()
		a := c.Node("a")
		require.NoError(t, a.Displace(ctx, "carts", confirmed))
		require.NoError(t, a.MoveDisplaced(ctx))
		put(t, a, "carts", "k", "early")
		c.Net().SetFaults(bus.Faults{Delay: 50 * time.Millisecond})
		moved := make(chan error)
		go func() { moved <- a.MoveDisplaced(ctx) }()
		synctest.Wait() // it waits for b to confirm the copy
		put(t, a, "carts", "k", "late", kv.WithAck(kv.AckLocal))
		require.NoError(t, <-moved)
		require.NoError(t, a.MoveDisplaced(ctx))
		e, err := a.Get(ctx, "carts.a", "k")
		require.NoError(t, err)
		require.Len(t, e.Siblings, 2)
	})
}

func TestTableDirectoryOfARecoveredGroupTakesNoName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, next := open(t, "", "a").Node("a"), tableDirectory(2, "seats")
		next.Generation++
		require.NoError(t, a.NoteCensus(t.Context(), next))
		require.NoError(t, a.NoteCensus(t.Context(), tableDirectory(1, "carts")))
		require.Empty(t, a.Contested())
		require.Equal(t, []backend.TableDirectory{{Group: tableDirectory(1).Group, Version: 1}, next}, a.Censuses())
	})
}

func TestNameOfARenamedTableIsKeptWhileAMemberMayBringKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, "", "a", "b"), t.Context()
		a := c.Node("a")
		var backup bytes.Buffer
		require.NoError(t, a.Backup(ctx, &backup))
		isolate(c)
		put(t, c.Node("b"), "carts", "k", "acknowledged")
		require.NoError(t, a.Displace(ctx, "carts", confirmed))
		require.ErrorIs(t, a.Vacate(ctx, "carts"), kv.ErrNoQuorum)
		c.Net().Heal()
		c.Converge()
		_, err := a.Restore(ctx, bytes.NewReader(backup.Bytes()))
		require.NoError(t, err)
		require.Equal(t, []string{"carts", "carts.a"}, tableNames(t, a))
		require.Equal(t, "acknowledged", a.Value(ctx, "carts.a", "k"))
	})
}

func TestNodeThatVacatesANameLateDropsNoNewTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, "", "a", "b"), t.Context()
		a, b := c.Node("a"), c.Node("b")
		require.NoError(t, a.Displace(ctx, "carts", confirmed))
		require.NoError(t, a.MoveDisplaced(ctx))
		c.Net().SetFaults(bus.Faults{Delay: 50 * time.Millisecond})
		late := make(chan error)
		go func() { late <- b.Vacate(ctx, "carts") }()
		synctest.Wait()
		go func() { late <- a.DropTable(ctx, "carts") }()
		synctest.Wait()
		create(t, a, "carts", "")
		put(t, a, "carts", "k", "new")
		require.NoError(t, errors.Join(<-late, <-late))
		c.Converge()
		everywhere(t, c, "k", "new")
	})
}

func TestRenamedTableIsNotDroppedWhenAMemberWithKeysOfItGoesDownMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := open(t, "", "a", "b"), t.Context()
		a := c.Node("a")
		create(t, a, "bank", "")
		require.NoError(t, a.Displace(ctx, "bank", confirmed))
		c.Converge()
		c.Net().CutLink("b", "a")
		put(t, c.Node("b"), "bank", "k", "late", kv.WithAck(kv.AckLocal))
		synctest.Wait()
		c.Crash("b")
		require.ErrorIs(t, a.Vacate(ctx, "bank"), kv.ErrNotReady)
		require.Len(t, eventsOf(c, "a", engine.EventAlarm), 1, "only that of the displacement")
	})
}
