package owned

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/replaytest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// simulation runs one owner against a table that others damage, through a copy that lags. Its
// writes are delayed, refused, lost, or applied long after they have timed out.
type simulation struct {
	t      *testing.T
	random *rand.Rand
	rows   *Rows
	// wanted has the clients' writes that were not refused.
	wanted map[string]string
	// table and local map a key to its siblings. version counts the changes of local.
	table, local map[string][]string
	version      int
	// scanned is what a comparison in progress has read.
	scanned  Copy
	inFlight []simulatedWrite
	late     []Write
}

type simulatedWrite struct {
	Write

	isRepair bool
}

const simulatedLimit = 4 * (rowBytes + 5)

func TestRepairConvergesUnderFaults(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	for seed := range uint64(testsize.Pick(500, 20_000)) {
		simulate(t, seed, func(*simulation) {})
	}
}

func TestSeedReplays(t *testing.T) {
	t.Parallel()
	replaytest.Check(t, func(seed uint64, trace io.Writer) {
		simulate(t, seed, func(s *simulation) { _, _ = fmt.Fprintln(trace, s.table, s.inFlight, s.late) })
	})
}

// simulate plays and checks one history. It calls observe after each step.
func simulate(t *testing.T, seed uint64, observe func(*simulation)) {
	t.Helper()
	s := &simulation{t: t, random: rand.New(rand.NewPCG(seed, 0)), rows: NewRows(), wanted: map[string]string{}, table: map[string][]string{}}
	steps := []func(){s.write, s.write, s.deliver, s.deliver, s.fail, s.deliverLate, s.damage, s.sync, s.compare, s.compare, s.repair, s.maybeRestart}
	for range s.random.IntN(200) {
		steps[s.random.IntN(len(steps))]()
		observe(s)
		require.LessOrEqual(t, s.rows.bytes, simulatedLimit, "seed %d", seed)
	}
	for range 50 {
		for _, step := range []func(){s.deliverLate, s.deliver, s.sync, s.compare, s.repair} {
			step()
			observe(s)
		}
	}
	want, size := map[string][]string{}, 0
	for key, value := range s.wanted {
		want[key], size = []string{value}, size+rowBytes+len(key)+len(value)
	}
	require.Equal(t, want, s.table, "seed %d", seed)
	require.Equal(t, size, s.rows.bytes, "seed %d", seed)
	require.False(t, s.rows.BeginCompare(s.version), "seed %d: the owner is idle", seed)
}

func (s *simulation) key() string   { return "a/" + strconv.Itoa(s.random.IntN(6)) }
func (s *simulation) value() string { return []string{"", "x", "long"}[s.random.IntN(3)] }

func (s *simulation) write() {
	w := Write{IsDelete: s.random.IntN(3) == 0}
	for range 1 + s.random.IntN(3) {
		w.Rows = append(w.Rows, kv.KV{Key: s.key(), Value: []byte(s.value())})
	}
	if s.rows.Begin(w, simulatedLimit-s.rows.bytes) == nil {
		s.inFlight = append(s.inFlight, simulatedWrite{Write: w})
	}
}

func (s *simulation) repair() {
	if w, ok := s.rows.BeginRepair(); ok {
		s.inFlight = append(s.inFlight, simulatedWrite{Write: w, isRepair: true})
	}
}

func (s *simulation) deliver() { s.apply(s.finish(nil)) }

func (s *simulation) fail() {
	switch s.random.IntN(3) {
	case 0:
		s.finish(kv.ErrNoQuorum)
	case 1:
		s.finish(kv.ErrNotAcknowledged)
	default:
		s.late = append(s.late, s.finish(kv.ErrNotAcknowledged))
	}
}

// finish ends a random write in flight, and returns it.
func (s *simulation) finish(err error) Write {
	if len(s.inFlight) == 0 {
		return Write{}
	}
	i := s.random.IntN(len(s.inFlight))
	w := s.inFlight[i]
	s.inFlight = slices.Delete(s.inFlight, i, i+1)
	s.rows.Finish(w.Write, err)
	for _, row := range w.Rows {
		switch value, isWanted := s.wanted[row.Key]; {
		case w.isRepair:
			require.True(s.t, isWanted != w.IsDelete && value == string(row.Value), "a repair undoes a client's write")
		case errors.Is(err, kv.ErrNoQuorum):
		case w.IsDelete:
			delete(s.wanted, row.Key)
		default:
			s.wanted[row.Key] = string(row.Value)
		}
	}
	return w.Write
}

func (s *simulation) deliverLate() {
	if len(s.late) > 0 {
		s.apply(s.late[0])
		s.late = s.late[1:]
	}
}

func (s *simulation) apply(w Write) {
	for _, row := range w.Rows {
		if delete(s.table, row.Key); !w.IsDelete {
			s.table[row.Key] = []string{string(row.Value)}
		}
	}
}

// damage is a cleanup, or a restore that adds a sibling.
func (s *simulation) damage() {
	if key := s.key(); s.random.IntN(3) > 0 {
		s.table[key] = append(slices.Clone(s.table[key]), s.value())
	} else {
		clear(s.table)
	}
}

func (s *simulation) sync() {
	if !maps.EqualFunc(s.local, s.table, slices.Equal) {
		s.local, s.version = maps.Clone(s.table), s.version+1
	}
}

// compare makes the first or the second half of a comparison.
func (s *simulation) compare() {
	switch {
	case s.scanned != nil:
		s.rows.Compare(s.scanned, nil)
		s.scanned = nil
	case s.rows.BeginCompare(s.version):
		s.scanned = Copy{}
		for key, siblings := range s.local {
			s.scanned.Add(kv.Entry{Key: key, Value: []byte(siblings[0]), Siblings: make([]kv.Version, len(siblings))})
		}
	}
}

func (s *simulation) maybeRestart() {
	if s.random.IntN(10) > 0 {
		return
	}
	for _, w := range s.inFlight {
		s.late = append(s.late, w.Write)
	}
	s.rows, s.wanted, s.inFlight, s.scanned = NewRows(), map[string]string{}, nil, nil
}
