package changes

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// logFiller fills a log with mutations by three actors in all partitions.
type logFiller struct {
	Log

	rand     *rand.Rand
	counters [3]counters
}

func newScribe(seed uint64) *logFiller {
	s := &logFiller{rand: rand.New(rand.NewPCG(seed, 0))}
	s.Turn(1, func(clock.Actor) bool { return false })
	return s
}

func (s *logFiller) write(key int) {
	actor, partition := key%len(s.counters), key%Partitions
	s.counters[actor][partition]++
	dot := clock.Dot{Actor: clock.ActorFrom([clock.ActorSize]byte{byte(actor + 1)}), Counter: s.counters[actor][partition]}
	s.Listener(partition).Changed(strconv.Itoa(key), replica.KeyChange{Learnt: []replica.Learnt{{Dot: dot, Base: dot.Counter}}, IsShown: true})
}

func (s *logFiller) position() Position {
	r := s.Follow()
	defer r.Close()
	return r.Position()
}

func TestResumingLooksOnlyAtTheEndOfALongLog(t *testing.T) {
	s := newScribe(1)
	for key := range 50_000 {
		s.write(key)
	}
	from := s.position()
	s.write(7)
	r, err := s.Resume(from)
	require.NoError(t, err)
	require.LessOrEqual(t, len(r.candidatesLocked()), checkpointSlots+1)
	for range 100_000 {
		s.write(8)
	}
	require.LessOrEqual(t, len(s.checkpoints), 4*len(s.slots)/checkpointSlots)
}

func TestResumingFromACheckpointMissesNoKey(t *testing.T) {
	for seed := range uint64(3) {
		s := newScribe(seed)
		var positions []Position
		var written []string
		for i := range 30_000 {
			if i%3000 == 0 {
				positions = append(positions, s.position())
			}
			key := s.rand.IntN([]int{10, 3000, 50_000}[(i/5000+int(seed))%3])
			s.write(key)
			written = append(written, strconv.Itoa(key))
			if i == 4000 && seed%2 == 1 { // no position covers it, so every reader gets it
				s.Listener(0).Changed("unexplained", replica.KeyChange{IsShown: true})
			}
		}
		for i, from := range positions {
			r, err := s.Resume(from)
			require.NoError(t, err)
			var delivered []string
			for key, wakeup, err := r.Next(); wakeup == nil && err == nil; key, wakeup, err = r.Next() {
				delivered = append(delivered, key)
			}
			want := slices.Concat(written[i*3000:], []string{"unexplained"}[:seed%2])
			slices.Sort(want)
			slices.Sort(delivered)
			require.Equal(t, slices.Compact(want), delivered, "seed %d, position %d", seed, i)
		}
	}
}

// BenchmarkResumeAtTheEndOfAFullLog measures how long a reconnecting watcher blocks writers.
func BenchmarkResumeAtTheEndOfAFullLog(b *testing.B) {
	s := newScribe(1)
	for key := range MaxKeys {
		s.write(key)
	}
	from := s.position()
	for b.Loop() {
		r, err := s.Resume(from)
		require.NoError(b, err)
		r.Close()
	}
}
