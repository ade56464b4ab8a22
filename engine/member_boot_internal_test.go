package engine

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

func TestReadyButLeavingDonorMakesNobodyFirst(t *testing.T) {
	for _, serves := range []bool{false, true} {
		t.Run("donor ready "+strconv.FormatBool(serves), func(t *testing.T) {
			s := newSolo(t, func(cfg *Config) { cfg.ExpectPeers = true })
			donor := clock.ActorFrom([16]byte{2})
			require.Negative(t, s.core().shared.cfg.Actor.Compare(donor))
			hello := s.hello("donor", donor, func(h *hello) {
				h.Ready, h.Leaving = serves, true
				h.Tables = []tableDigest{{Clocks: clock.Clock{}.Hash()}} // an empty catalogue
			})
			for range 100 {
				s.step(hello)
			}
			require.Equal(t, !serves, s.d.engine.Ready())
		})
	}
}

// outdated returns three nodes after a power failure. a was down when the others acknowledged v2,
// and has the smallest actor.
func outdated(t *testing.T) *testCluster {
	t.Helper()
	f := newTestCluster(t, "a", "b", "c")
	f.run(6 * time.Second)
	f.create("a", "t", kv.TableOptions{Storage: kv.OnDisk})
	f.run(time.Second)
	f.put("a", "t", "k", "v1")
	f.run(2 * time.Second)
	f.kill("a")
	f.run(3 * time.Second)
	f.call("b", func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, "t", []kv.KV{{Key: "k", Value: []byte("v2")}}, kv.WithAck(kv.AckQuorum))
		return err
	})
	f.run(2 * time.Second)
	f.kill("b", "c")
	return f
}

// ready lists the nodes that serve.
func (f *testCluster) ready() (out []string) {
	for _, name := range []string{"a", "b", "c"} {
		if n := f.nodes[name]; n != nil && n.d.engine.Ready() {
			out = append(out, name)
		}
	}
	return out
}

func TestFirstToBeReadyHasWhatTheOthersHaveOnDisk(t *testing.T) {
	f := outdated(t)
	slow := true
	f.deliver = func(_, _ string, e Transmit) bool { return !slow || e.Lane != LaneBulk }
	f.start("a")
	f.start("b")
	f.start("c")
	f.run(1500 * time.Millisecond)
	require.Equal(t, "v1", f.values("a", "t", "k"))
	require.Empty(t, f.ready(), "nobody serves an old value while repair takes its time")
	slow = false
	for range 400 {
		f.run(TickInterval)
		for _, name := range f.ready() {
			require.Equal(t, "v2", f.values(name, "t", "k"))
		}
	}
	require.Len(t, f.ready(), 3)
}

func TestFirstToBeReadyWaitsForThoseWhoMayHaveMore(t *testing.T) {
	f := outdated(t)
	f.disks["b"] = Records{} // it was replaced
	f.start("a")
	f.start("b")
	f.run(DefaultConfig().ReadyWait / 2)
	require.Empty(t, f.ready())
	f.start("c")
	f.run(DefaultConfig().ReadyWait)
	require.Len(t, f.ready(), 3)
	require.Equal(t, "v2", f.values("a", "t", "k"))
}

func TestMemberThatIsGonePermanentlyDelaysAColdStartNoLongerThanReadyWait(t *testing.T) {
	f := outdated(t)
	f.start("a")
	f.start("b")
	f.run(DefaultConfig().ReadyWait - 500*time.Millisecond)
	require.Empty(t, f.ready(), "c may come yet")
	f.run(time.Second)
	require.NotEmpty(t, f.ready())
}

// Members of an earlier release, or with a broken disk, may never answer.
func TestMemberThatDoesNotAnswerDelaysAColdStartNoLongerThanReadyWait(t *testing.T) {
	coldStartWithSilentMembers(t, DefaultConfig().ReadyWait)
}

func TestShortReadyWaitLeavesConnectedMembersTimeToAnswerInAColdStart(t *testing.T) {
	coldStartWithSilentMembers(t, time.Millisecond)
}

// coldStartWithSilentMembers checks that a node waits some seconds for members that only say hello.
func coldStartWithSilentMembers(t *testing.T, readyWait time.Duration) {
	t.Helper()
	f := outdated(t)
	carried, _, err := Reopen(f.disks["a"])
	require.NoError(t, err)
	s := &solo{t: t, now: f.now}
	cfg := DefaultConfig()
	cfg.Name, cfg.Actor, cfg.ExpectPeers, cfg.Legacy, cfg.Disk = "a", peerActor(20), true, carried, f.disks["a"]
	cfg.ReadyWait, cfg.Now = readyWait, func() time.Time { return s.now }
	s.d, err = NewDriver(cfg, anyModule{})
	require.NoError(t, err)
	var in []Input
	for i, name := range []string{"b", "c"} {
		in = append(in, s.hello(name, peerActor(byte(30+i)), func(h *hello) {
			h.Ready, h.Tables = false, []tableDigest{{Clocks: 1}}
		}))
	}
	s.hearing(2*time.Second, in...)
	require.False(t, s.d.engine.Ready())
	s.hearing(2*DefaultConfig().ReadyWait, in...)
	require.True(t, s.d.engine.Ready())
}

func TestNodesWithoutMemoryThatStartTogetherWaitForNobody(t *testing.T) {
	f := newTestCluster(t, "a", "b", "c")
	f.run(2 * time.Second)
	require.Len(t, f.ready(), 3)
}
