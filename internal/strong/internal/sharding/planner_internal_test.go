package sharding

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

const reserveBytes = 256 << 20

// addressOf returns the disk of a node whose name is one letter.
func addressOf(node rune) shard.Address { return shard.Address{Node: string(node), Disc: uint64(node)} }

// mapOf returns the shards of table 1 on the connected nodes, with the given voters for each.
func mapOf(connected string, voters ...string) *shardMap {
	m := &shardMap{notes: make([]note, len(connected)), reserveBytes: reserveBytes, byID: map[shard.ID]*info{}}
	for _, node := range connected {
		m.nodes = append(m.nodes, &multiraft.Inventory{Address: addressOf(node)})
	}
	for i, nodes := range voters {
		s := &info{id: shard.ID(i + 1), status: new(shard.Status), leader: addressOf(rune(nodes[0]))}
		keys := backend.Range{From: strings.Repeat("k", i), To: strings.Repeat("k", (i+1)%len(voters))}
		s.Descriptor = Descriptor{Table: Definition{ID: 1}, IsServing: true, Range: keys, Next: s.id + 1}
		for _, node := range nodes {
			at, config := addressOf(node), s.config()
			config.Members = append(config.Members, shard.Member{ID: at.Disc, Address: at, Votes: true})
			if config.Voters = append(config.Voters, at.Disc); strings.ContainsRune(connected, node) {
				s.replicas = append(s.replicas, replica{at, &multiraft.Replica{ID: at.Disc}})
			}
		}
		m.all, m.byID[s.id] = append(m.all, s), s
	}
	m.byTable = map[uint64][]*info{1: m.all}
	return m
}

// plannerAfter returns a planner that has observed a map for some time, with the default delays.
func plannerAfter(observed time.Duration, m *shardMap, policy kv.ShardPolicy) *planner {
	main := &mainState{Voters: []string{"a", "b", "c"}, tables: []Table{{Definition{ID: 1}, policy}}}
	main.byID = map[uint64]*Table{main.tables[0].ID: &main.tables[0]}
	for _, n := range m.nodes {
		main.disks = append(main.disks, disk{Address: n.Address})
	}
	h := new(history)
	for now := time.Duration(0); now <= observed; now += time.Second {
		h = h.next(m, now, sharddelay.Default())
	}
	return newPlanner(main, m, h, sharddelay.Default())
}

func TestCopiesMoveOnlyAfterTenMinutes(t *testing.T) {
	t.Parallel()
	for want, m := range map[string]*shardMap{"b, c, d": mapOf("abcd", "abc", "bca"), "a, b, d": mapOf("abd", "abc")} {
		_, ok := plannerAfter(10*time.Minute-time.Second, m, kv.ShardPolicy{}).nextMove()
		require.False(t, ok)
		next, _ := plannerAfter(10*time.Minute, m, kv.ShardPolicy{}).nextMove()
		require.Equal(t, want, describeSeats(next.seats))
	}
}

func TestAShardIsLeftAloneForLongerIfLoadIsLimited(t *testing.T) {
	t.Parallel()
	for load, cooldown := range map[int64]time.Duration{kv.NoShardLimit: 10 * time.Second, 100: time.Minute} {
		for _, observed := range []time.Duration{cooldown - time.Second, cooldown} {
			_, merges := plannerAfter(observed, mapOf("abc", "abc", "bca"), kv.ShardPolicy{Min: 1, Max: 2, Load: load}).nextHandover()
			require.Equal(t, observed == cooldown, merges)
		}
	}
}

func TestALargeHandoverIsTheOnlyOneOnItsNodes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		busyBytes int64
		busyNodes string
		splits    bool
	}{{largeShardBytes - 1, "cde", true}, {largeShardBytes, "cde", false}, {largeShardBytes, "def", true}} {
		m := mapOf("abcdef", "abc", c.busyNodes)
		m.all[0].size.Keys, m.all[1].size.Bytes, m.all[1].phase = 11, c.busyBytes, splitting
		_, splits := plannerAfter(time.Minute, m, kv.ShardPolicy{Min: 1, Max: 8, Keys: 10}).nextHandover()
		require.Equal(t, c.splits, splits, "%+v", c)
	}
}

func TestOneNodePlansForALeaderWithoutAStoreOfShards(t *testing.T) {
	t.Parallel()
	require.True(t, mapOf("bc").standsInFor("a"))
	require.False(t, mapOf("cb").standsInFor("a"))
	require.False(t, mapOf("bc").standsInFor("c"))
	require.False(t, mapOf("bc").standsInFor(""))
}

func TestNothingIsPlannedThatWouldFillADisk(t *testing.T) {
	t.Parallel()
	for freeMiB, fits := range map[uint64]bool{400: false, 700: true} {
		m := mapOf("abcd", "abc", "bca")
		for i := range m.notes {
			m.notes[i].freeBytes = freeMiB << 20
			m.all[i%2].size = shard.Size{Keys: 10, Bytes: 120 << 20}
		}
		for _, limit := range []int64{100 << 20, 1 << 30} { // a split, and a merge
			p := plannerAfter(10*time.Minute, m, kv.ShardPolicy{Min: 1, Max: 4, Bytes: limit})
			_, handsOver := p.nextHandover()
			_, moves := p.nextMove()
			require.Equal(t, []bool{fits, fits}, []bool{handsOver, moves})
		}
	}
}

func TestAnAlmostExhaustedDiskHasNoRoom(t *testing.T) {
	t.Parallel()
	for free, hasRoom := range map[uint64]bool{0: true, 1: false, 4<<20 - 1: false, reserveBytes - 1: false, reserveBytes: true} {
		m := mapOf("a")
		m.notes[0].freeBytes = roundFreeBytes(free)
		require.Equal(t, hasRoom, m.hasRoom('a', 0), "%d bytes free", free)
	}
}

func TestACopyLeavesADiskThatStaysFull(t *testing.T) {
	t.Parallel()
	roomy, full := mapOf("abcd", "abc"), mapOf("abcd", "abc")
	full.notes[1].freeBytes = reserveBytes - 1
	p := plannerAfter(10*time.Minute, roomy, kv.ShardPolicy{})
	for range fullDelay / time.Second {
		_, moves := p.nextMove()
		require.False(t, moves)
		p = newPlanner(p.mainState, full, p.history.next(full, p.history.now+time.Second, p.delays), p.delays)
	}
	next, _ := p.nextMove()
	require.Equal(t, "a, c, d", describeSeats(next.seats))
}

func TestALeavingCopyWaitsForANodeThatIsDown(t *testing.T) {
	t.Parallel()
	p := plannerAfter(time.Minute, mapOf("abd", "abd"), kv.ShardPolicy{})
	p.disks[2].status = leaving
	next, _ := newPlanner(p.mainState, p.shards, p.history, p.delays).nextMove()
	require.Equal(t, "a, b", describeSeats(next.seats), "the cluster shrinks")
	p.disks = append(p.disks, disk{Address: addressOf('c')})
	_, moves := newPlanner(p.mainState, p.shards, p.history, p.delays).nextMove()
	require.False(t, moves)
}
