package member

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

type receiver = func(from string, lane int, payload []byte)

// hubPort is connected to all ports that share its map of receivers.
type hubPort struct {
	receivers *sync.Map
	id        string
}

func (p hubPort) Listen(receive receiver) { p.receivers.Store(p.id, receive) }

func (p hubPort) Send(to string, lane int, payload []byte) error {
	if receive, ok := p.receivers.Load(to); ok && to != p.id {
		receive.(receiver)(p.id, lane, bytes.Clone(payload))
	}
	return nil
}

func (p hubPort) Broadcast(lane int, payload []byte) error {
	for to := range p.receivers.Range {
		_ = p.Send(to.(string), lane, payload)
	}
	return nil
}

type hub struct{ frames, hellos, disks sync.Map }

func (h *hub) attach(s *Slot) {
	s.Attach(hubPort{&h.frames, s.cfg.Name}, hubPort{&h.hellos, s.cfg.Name})
	<-time.After(presenceTimeout)
}

func (h *hub) start(t *testing.T, name string) *Slot {
	t.Helper()
	d := &smallDisk{volatile: &volatile{rows: store.NewMemory()}}
	d.free.Store(disk.DefaultReserve)
	h.disks.Store(name, d)
	s := NewSlot(Config{
		Name: name, Dir: filepath.Join(t.TempDir(), "consistent"), Logger: slog.New(slog.DiscardHandler), Alarm: func(error) {},
		openDisk: func(cfg Config) (strong.Disk, func() error, error) {
			return d, func() error { return nil }, os.MkdirAll(cfg.Dir, 0o700)
		},
	})
	_, err := s.Wake()
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	h.attach(s)
	return s
}

func bootstrapBank(t *testing.T, s *Slot, voters ...string) {
	t.Helper()
	require.NoError(t, s.Member().Found(t.Context(), voters))
	require.NoError(t, s.Member().CreateTable(t.Context(), "bank", kv.TableOptions{}))
	require.NoError(t, setBank(t, s))
}

func setBank(t *testing.T, s *Slot) error {
	t.Helper()
	return s.Member().Set(t.Context(), "bank", "k", []byte(s.cfg.Name), kv.WriteOptions{})
}

// meetRemnant returns a single voter that has been connected to the remains of a group of three:
// one voter and one learner.
func meetRemnant(t *testing.T) (a, voter, learner *Slot) {
	t.Helper()
	var old, apart hub
	p, q, voter := old.start(t, "p"), old.start(t, "q"), old.start(t, "c")
	bootstrapBank(t, voter, "c", "p", "q")
	learner = old.start(t, "l")
	<-time.After(5 * time.Second)
	require.True(t, learner.Member().Knows("bank"))
	require.NoError(t, p.Close())
	require.NoError(t, q.Close())
	<-time.After(10 * time.Second)
	a = apart.start(t, "a")
	bootstrapBank(t, a)
	old.attach(a)
	require.ErrorIs(t, setBank(t, a), kv.ErrTwoGroups)
	return a, voter, learner
}

func TestAdoptionByAGroupWithoutAMajorityIsRefusedAndChangesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, voter, _ := meetRemnant(t)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		before := a.Member()
		_, err := a.Adopt(ctx)
		require.ErrorIs(t, err, kv.ErrNoQuorum)
		require.Same(t, before, a.Member())
		adoption, adoptionErr := before.Lineage(ctx)
		require.NoError(t, adoptionErr)
		require.False(t, adoption.IsCeded)
		for _, advice := range []string{err.Error(), a.Health(ctx).Problem, setBank(t, a).Error()} {
			require.Regexp(t, `\(c, l\) has no majority.*cluster forget`, advice)
		}
		require.Contains(t, voter.Health(ctx).Problem, "another group of voters runs at a")
	})
}

func TestClashEndsWhenAllNodesOfTheLargerGroupAreForgotten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, voter, learner := meetRemnant(t)
		setAmong := func(members ...string) error {
			a.NoteMembers(members)
			<-time.After(2 * presenceTimeout)
			a.NoteMembers(members)
			<-time.After(presenceTimeout)
			return setBank(t, a)
		}
		require.NoError(t, voter.Close())
		require.NoError(t, learner.Close())
		require.ErrorIs(t, setAmong("a"), kv.ErrTwoGroups, "nodes that were never listed are not forgotten")
		require.ErrorIs(t, setAmong("a", "c", "l"), kv.ErrTwoGroups)
		require.ErrorIs(t, setAmong("a", "l"), kv.ErrTwoGroups)
		require.NoError(t, setAmong("a"))
		require.Empty(t, a.Health(t.Context()).Problem)
	})
}

func TestNodesThatDoNotReportALostLeaderAreCounted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := new(hub).start(t, "a")
		bootstrapBank(t, s)
		hear := func(name string) {
			h := hello{Node: name, Disc: 2, origin: 7, weight: 3, tables: []string{"bank"}}
			s.network.receiveHello(name, 0, codec.Encode(h.code))
			s.Member().refresh(t.Context())
		}
		hear("c")
		require.Contains(t, s.Health(t.Context()).Problem, "no majority")
		hear("d")
		require.Contains(t, s.Health(t.Context()).Problem, "run 'kvnode cluster adopt' at this node")
	})
}

func TestNodeWhoseDiskIsFullDoesNotBlameTheLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var h hub
		a, c := h.start(t, "a"), h.start(t, "c")
		h.start(t, "b")
		bootstrapBank(t, a, "a", "b", "c")
		d, _ := h.disks.Load("c")
		d.(*smallDisk).free.Store(0)
		defer d.(*smallDisk).free.Store(disk.DefaultReserve)
		require.Eventually(t, func() bool { return setBank(t, a) == nil }, time.Minute, time.Second)
		<-time.After(10 * time.Second)
		_, err := c.Member().Get(t.Context(), "bank", "k")
		require.ErrorContains(t, err, diskFullMessage)
		require.ErrorContains(t, setBank(t, c), "including the reserve")
	})
}

func TestLocalHealthWaitsForNoQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var h hub
		a := h.start(t, "a")
		h.start(t, "b")
		h.start(t, "c")
		bootstrapBank(t, a, "a", "b", "c")
		local := kv.WithCallOptions(t.Context(), kv.CallOptions{Local: true})
		<-time.After(5 * time.Second)
		require.Empty(t, a.Health(local).Problem)
		h.frames.Clear()
		began := time.Now()
		a.Health(local)
		require.Zero(t, time.Since(began), "the clock of the bubble moves only while the call waits")
		<-time.After(10 * time.Second)
		require.NotEmpty(t, a.Health(local).Problem)
	})
}
