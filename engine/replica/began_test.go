package replica_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// The mutation that deleted the key may exist nowhere else, and the dot log that would identify it
// is gone.
func TestDeleteOfAbsentKeyAfterRestoreIsAMutation(t *testing.T) {
	a, b := open(1), open(2)
	put(t, a, "k", "v")
	send(t, a, b)
	a.Witness(b.Self(), b.Clock())
	a.Collect([]clock.Actor{b.Self()})
	first := del(t, a, "k")
	require.Equal(t, first.Dot, del(t, a, "k").Dot, "a repeated delete waits for the same dot")

	for _, visible := range []bool{false, true} {
		again := kept(a).restart(t, a)
		done := write(t, again, replica.Write{Key: "k", Delete: true, Visible: visible})
		require.True(t, done.New, "else it would be acknowledged, and b has the value")
		require.False(t, again.Knows(b.Self(), done.Dot))
		send(t, again, b)
		require.Empty(t, values(b, "k"), "visible %v", visible)
		put(t, b, "k", "v")
		send(t, b, a)
		del(t, a, "k")
	}
}

func TestDeleteOfAbsentKeyIsANoOpOnceRestoredStateIsReplicated(t *testing.T) {
	a, b, known := open(1), open(2), []clock.Actor{actor(2)}
	put(t, a, "k", "v")
	put(t, a, "dead", "x")
	del(t, a, "k")
	again := kept(a).restart(t, a)
	again.Collect(known)
	require.True(t, del(t, again, "k").New)
	pull(t, again, b, false)
	again.Witness(b.Self(), b.Clock())
	again.Collect(known)
	require.False(t, del(t, again, "k").New)
	again.Collect([]clock.Actor{actor(2), actor(4)})
	require.False(t, del(t, again, "k").New, "a member that comes later takes it with everything else")
}

// The restored clock may include mutations of dead actors that are later declared lost.
func TestDeadActorsDoNotKeepRestoredStateUnreplicated(t *testing.T) {
	for name, end := range map[string]func(r *replica.Replica){
		"closed without it": func(r *replica.Replica) { seal(t, r, actor(9), clock.Entry{}) },
		"retired":           func(r *replica.Replica) { r.Retire(actor(9)) },
	} {
		dead, a, b := open(9), open(1), open(2)
		put(t, dead, "k", "v")
		send(t, dead, a)
		again := kept(a).restart(t, a)
		end(again)
		end(b)
		pull(t, again, b, false)
		again.Witness(b.Self(), b.Clock())
		again.Collect([]clock.Actor{b.Self()})
		require.False(t, del(t, again, "other").New, name)
	}
}
