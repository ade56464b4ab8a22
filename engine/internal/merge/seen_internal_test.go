package merge

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
)

func dotOf(actor byte, counter uint64) clock.Dot {
	return clock.Dot{Actor: clock.ActorFrom([clock.ActorSize]byte{actor}), Counter: counter}
}

func voteAt(d clock.Dot, second int64) fieldstamp.Stamp {
	return fieldstamp.Stamp{Origin: fieldstamp.OriginOf(d), Time: clock.TimestampOf(time.Unix(second, 0)), Writer: "anna"}
}

func TestAWriteThatNamesNoReadLacksTheEditsAfterIt(t *testing.T) {
	removal := Version{Dot: dotOf(1, 5), Stamp: voteAt(dotOf(1, 5), 1_800_000_020).Time, Value: Value{Bytes: []byte("{}")}}
	before, after := voteAt(dotOf(2, 1), 1_800_000_010), voteAt(dotOf(2, 2), 1_800_000_030)

	var s Store
	seen := s.SeenBy("k", Stamps{read: removal})
	require.False(t, seen.Lacks(after, true), "without a record, its time is not known")
	require.False(t, seen.Lacks(voteAt(dotOf(1, 4), 1_800_000_010), true))
	require.True(t, seen.Lacks(voteAt(dotOf(1, 6), 1_800_000_030), true), "its own node has accepted that later")

	s.Receive("k", []Record{{Version: removal, Base: Value{Bytes: []byte("[]")}}}, nil, []Version{removal})
	seen = s.SeenBy("k", Stamps{read: removal})
	require.False(t, seen.Lacks(before, true))
	require.True(t, seen.Lacks(after, true))
}

func TestJoinedLastReadsHaveTheNewestOfEach(t *testing.T) {
	a, b := dotOf(1, 0).Actor, dotOf(2, 0).Actor
	reads := []LastRead{NewLastRead(20, clock.Context{a: 1, b: 7}), NewLastRead(10, clock.Context{a: 3})}
	require.Equal(t, NewLastRead(20, clock.Context{a: 3}, clock.Context{b: 7}), JoinLastReads(reads))
	require.Empty(t, JoinLastReads(append(reads, "")))
}
