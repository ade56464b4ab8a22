package engine

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
)

// trapUnderWay returns a node whose module has used up its restarts, and an unfinished job of that
// module.
func trapUnderWay(t *testing.T) (*solo, Job) {
	t.Helper()
	return trapAfter(t, func(i int) catalogue.Quarantine {
		return catalogue.Quarantine{Who: "a", Actor: clock.ActorFrom([16]byte{byte(i + 2)})} // earlier incarnations of this node
	})
}

// trapAfter returns a node with an unfinished job, and three quarantine records that announce
// restarts.
func trapAfter(t *testing.T, who func(i int) catalogue.Quarantine) (*solo, Job) {
	t.Helper()
	s, job := inFlight(t, "old")
	for i := range maxRestarts {
		spent := job
		spent.key = "spent" + strconv.Itoa(i)
		rec := s.core().conflicts.quarantineOf(spent, "unreachable", true)
		rec.Who, rec.Actor = who(i).Who, who(i).Actor
		_, _, err := s.core().shared.putCatalogue(quarantineKey(spent), s.core().shared.codec.Encode(rec), s.core().shared.stamp())
		require.NoError(t, err)
	}
	s.step()
	restarts, _ := s.core().conflicts.restartsOf(job, intensityWindow)
	require.Equal(t, maxRestarts, restarts)
	return s, job
}

func TestTrapOfTheRecordInForceDisablesIt(t *testing.T) {
	s, job := trapUnderWay(t)
	s.step(handlerFinished{job: job, err: &Trap{Reason: "unreachable"}})
	require.True(t, s.active().Disabled)
}

func TestTrapWhileMembersDecideWhoRestartsDoesNotDisable(t *testing.T) {
	s, job := trapAfter(t, func(i int) catalogue.Quarantine {
		// Those that cancel their restart will say so.
		return catalogue.Quarantine{Who: "b", Actor: clock.ActorFrom([16]byte{byte(i + 2)})}
	})
	s.step(handlerFinished{job: job, err: &Trap{Reason: "unreachable"}})
	require.False(t, s.active().Disabled)
}

func TestLateTrapOfAnOldRecordDoesNotDisableTheNewOne(t *testing.T) {
	s, job := trapUnderWay(t)
	s.install("good", "good")
	s.activate("carts", "good")
	s.step(handlerFinished{job: job, err: &Trap{Reason: "unreachable"}})
	require.Equal(t, "good", s.active().Plugin)
	require.False(t, s.active().Disabled)
	s.core().conflicts.disable(job)
	require.Equal(t, "good", s.active().Plugin, "also when it is activated in the meantime")
}

func TestLateTrapOfAnOldRecordDoesNotRestart(t *testing.T) {
	for _, late := range []bool{false, true} {
		t.Run("late "+strconv.FormatBool(late), func(t *testing.T) {
			s, job := inFlight(t, "old")
			if late {
				s.install("good", "good")
				s.activate("carts", "good")
			}
			effects := s.step(handlerFinished{job: job, err: &Trap{Reason: "unreachable"}})
			effects = append(effects, s.run(3*time.Second)...)
			require.Equal(t, !late, slices.ContainsFunc(effects, func(e Effect) bool {
				_, restarts := e.(Restart)
				return restarts
			}))
		})
	}
}

// A node that starts may read of a restart before it hears from the member that restarted, whose
// clock is hours off.
func TestRestartIsDatedByTheClockOfTheMemberThatRestarted(t *testing.T) {
	s, job := inFlight(t, "old")
	c, theirs := s.core(), s.now.Add(-7*time.Hour)
	spent := job
	spent.key = "spent"
	rec := c.conflicts.quarantineOf(spent, "unreachable", true)
	rec.Who, rec.Actor, rec.Time = "b", peerActor(3), uint64(theirs.UnixMilli())
	c.boot.ready = false
	_, _, err := c.shared.putCatalogue(quarantineKey(spent), c.shared.codec.Encode(rec), c.shared.stamp())
	require.NoError(t, err)
	c.applyCatalogueChanges()
	c.boot.ready = true
	restarts, _ := c.conflicts.restartsOf(job, intensityWindow)
	require.Zero(t, restarts)
	s.step(s.hello("b", peerActor(2), func(h *hello) { h.Began = theirs.UnixMilli() }))
	restarts, _ = c.conflicts.restartsOf(job, intensityWindow)
	require.Equal(t, 1, restarts)
}
