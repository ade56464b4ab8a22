package torture

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
)

func TestHalfAnHourHasFiftyFaultsOfEachKindAndNoTwoLostDisksInAnEpisode(t *testing.T) {
	t.Parallel()
	const checking = 4 * time.Second // after each episode, on a slow machine
	for seed := range uint64(20) {
		d, all, atLeader := newStrongPlanner(planOf(seed, 5, StrongTableFaults())), map[Fault]int{}, map[Fault]int{}
		for spent := time.Duration(0); spent < 30*time.Minute; {
			e, lost := d.next(), all[LostDisk]
			for _, a := range slices.Concat(e.lanes...) {
				if all[a.fault]++; a.isAimed {
					atLeader[a.fault]++
				}
			}
			require.LessOrEqual(t, all[LostDisk], lost+1)
			spent += e.lasts + checking
		}
		for _, f := range StrongTableFaults() {
			require.GreaterOrEqual(t, all[f], 50, f)
			require.True(t, f == Power || atLeader[f] > all[f]/3, f)
		}
	}
}

func TestSomeCutsOutlastAWriteAndNoneMeetsTheNext(t *testing.T) {
	t.Parallel()
	d, outages := newStrongPlanner(planOf(1, 3, []Fault{Split, LostDisk})), 0
	for range 50 {
		var healed time.Duration
		e := d.next()
		for _, a := range slices.Concat(e.lanes[1:]...) {
			require.GreaterOrEqual(t, a.at, healed)
			if healed = a.at + a.lasts; a.lasts == outage {
				outages++
			}
		}
		require.LessOrEqual(t, healed, e.lasts)
	}
	require.Positive(t, outages)
}

func TestStrongPlannerDrawsOnlyWhatWasAskedFor(t *testing.T) {
	t.Parallel()
	for _, f := range StrongTableFaults() {
		d, dealt := newStrongPlanner(planOf(1, 3, []Fault{f})), map[Fault]bool{}
		for range 30 {
			for _, a := range slices.Concat(d.next().lanes...) {
				dealt[a.fault] = true
			}
		}
		require.Equal(t, map[Fault]bool{f: true}, dealt)
	}
}

func TestLeaderChangesPlacesWithTheNodeThatWasPlanned(t *testing.T) {
	t.Parallel()
	split := action{nodes: []int{0, 1}, others: []int{2, 3, 4}}
	require.Equal(t, action{nodes: []int{3, 1}, others: []int{2, 0, 4}}, split.swapped(0, 3))
	require.Equal(t, split, split.swapped(0, 0))
}

func TestNoFurtherDiskIsLostUntilTheNewOneVotes(t *testing.T) {
	t.Parallel()
	voter, learner, lost := kv.Seat{Votes: true, Connected: true}, kv.Seat{Connected: true}, kv.Seat{Votes: true, Lost: true}
	require.NoError(t, checkSeats(kv.Voters{Seats: []kv.Seat{voter, voter, voter}}, 3))
	require.NoError(t, checkSeats(kv.Voters{Seats: []kv.Seat{voter, voter, voter, learner}}, 4))
	for _, v := range []kv.Voters{
		{},
		{Seats: []kv.Seat{voter, voter, lost}},
		{Seats: []kv.Seat{voter, voter, lost, learner}},
		{Seats: []kv.Seat{voter, learner, learner}},
		{Seats: []kv.Seat{voter, voter, voter}, Changing: true},
	} {
		require.ErrorIs(t, checkSeats(v, 3), errSeats, "%+v", v)
	}
}

func TestTakeoverEndsWithTheFirstWriteThatBeganAfterTheKill(t *testing.T) {
	t.Parallel()
	var s stopwatch
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	end := s.beginFault()
	s.start(at(10))
	s.wrote(at(9), at(11))
	s.wrote(at(11), at(12))
	s.wrote(at(11), at(19))
	end()
	s.beginFault()
	s.start(at(20))
	s.beginFault()
	s.wrote(at(24), at(25))
	require.Equal(t, Takeovers{Count: 2, Longest: 5 * time.Second}, s.all)
	require.Equal(t, Takeovers{Count: 1, Longest: 2 * time.Second}, s.alone)
}

func TestSlowDiskIsNotAViolationButOtherStrongAlarmsAre(t *testing.T) {
	t.Parallel()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	n, l := &node{log: log}, ledger.New()
	n.scanLogLine(`level=ERROR msg=alarm error="strong tables: disk does not answer"`, l)
	require.Empty(t, l.Violations())
	n.scanLogLine(`level=ERROR msg=alarm error="strong tables: diverged"`, l)
	require.Len(t, l.Violations(), 1)
	require.NoError(t, log.Close())
}
