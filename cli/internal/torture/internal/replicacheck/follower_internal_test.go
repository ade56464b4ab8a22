package replicacheck

import (
	"io"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

// The checker allows one step back for each full copy. Here nothing else checks a replica's real
// state machine, so that the mutants named "replica checker" show what it catches despite that.
func TestAReplicaThatGoesBackOnceWithAFullCopyPasses(t *testing.T) {
	r := newCheckedReplica(t)
	r.catchUp(feed.FullCopy, 1)
	r.live(5)

	// The next core has lost two writes. In both catch-ups the entry overtakes a live one.
	r.reconnect()
	r.catchUp(feed.FullCopy, 3, 2, 3)
	r.reconnect()
	r.catchUp(feed.Resume, 7, 6, 7)

	require.NoError(t, r.workload.check())
	require.Equal(t, 1, r.workload.Counts()["reads that went back after a full copy"])
	require.Equal(t, map[string]int{"k": 7}, r.session.seen)
}

// checkedReplica is a replica in a round with faults of the cores. A client reads it after each frame.
type checkedReplica struct {
	t        *testing.T
	workload *Workload
	session  *session

	machine      *follower.Machine
	snapshot     *follower.Snapshot
	now          time.Duration
	stream, sync uint64
}

func newCheckedReplica(t *testing.T) *checkedReplica {
	t.Helper()
	cfg := follower.Config{Cores: []string{"a"}, Tables: feed.Selection{Table}, MaxBytes: 1 << 20}
	r := &checkedReplica{t: t, workload: New(nil, false), machine: follower.NewMachine(cfg, rand.New(rand.NewPCG(1, 2)))}
	r.workload.begin(true)
	r.session = r.workload.newSession("r0")
	r.reconnect()
	return r
}

// reconnect breaks the feed, if there is one, and lets time pass until the next is open.
func (r *checkedReplica) reconnect() {
	old := r.stream
	if old != 0 {
		r.machine.Fail(r.now, old, io.ErrClosedPipe)
	}
	for r.drain(); r.stream == old; r.drain() {
		r.now += follower.TickInterval
		require.Less(r.t, r.now, time.Minute)
		r.machine.Tick(r.now)
	}
}

func (r *checkedReplica) drain() {
	out := r.machine.Drain()
	if out.Snapshot != nil {
		r.snapshot = out.Snapshot
	}
	for _, e := range out.Events {
		if e.Kind == follower.FullCopy {
			r.workload.RecordFullCopy("r0")
		}
	}
	for _, s := range out.Syncs {
		r.sync = s.Request.ID
	}
	for _, open := range out.Opens {
		if len(open.Request.Tables) > 0 {
			r.stream = open.Stream
		}
		cluster := &feed.Cluster{Name: "test", Self: "a", Cores: []feed.Core{{Name: "a", HTTP: "a", IsReached: true}}}
		r.machine.Receive(r.now, open.Stream, &feed.Frame{Feed: "feed", Cluster: cluster})
		r.drain()
	}
}

// catchUp sends a catch-up with one counter, then live counters, and the answers that publish it.
func (r *checkedReplica) catchUp(mode feed.Kind, counter int, live ...int) {
	for _, s := range []feed.Section{
		{Kind: feed.Begin, Table: Table, ID: 1, Token: "token"},
		{Kind: mode, Table: Table},
		{Kind: feed.CatchUp, Table: Table, Entries: entriesWith(counter)},
		{Kind: feed.Synced, Table: Table},
	} {
		r.receive(feed.Frame{Sections: []feed.Section{s}})
	}
	r.receive(feed.Frame{Answered: r.sync}) // this sync was sent before the catch-up had ended
	for _, counter := range live {
		r.live(counter)
	}
	r.receive(feed.Frame{Answered: r.sync})
}

func (r *checkedReplica) live(counter int) {
	r.receive(feed.Frame{Sections: []feed.Section{{Kind: feed.Live, Table: Table, Entries: entriesWith(counter), Token: "token"}}})
}

func entriesWith(counter int) []kv.Entry {
	value := []byte(strconv.Itoa(counter))
	return []kv.Entry{{Key: "k", Value: value, State: kv.Single, Siblings: []kv.Version{{Value: value}}}}
}

func (r *checkedReplica) receive(f feed.Frame) {
	r.machine.Receive(r.now, r.stream, &f)
	r.drain()
	if reader, _, _ := r.snapshot.Route(r.now, Table, kv.CallOptions{Local: true}, 0); reader.HasCopy() {
		e, _ := reader.Get("k") // an absent key counts as 0
		r.session.read(map[string]int{"k": counterOf(e)}, r.workload.numFullCopies("r0"))
	}
}
