package engine_test

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// TestConflictsOfConnectedWritersComeWithTheirBase lets clients of connected nodes write some keys
// concurrently. Each conflict has the last version that both sides had seen as its base, or says
// that there never was one. The exception is several such versions, when both sides have merged the
// same siblings.
func TestConflictsOfConnectedWritersComeWithTheirBase(t *testing.T) {
	testsize.SkipUnderRace(t)
	counts := map[string]int{}
	for seed := range testsize.Pick[uint64](1, 3) {
		synctest.Test(t, func(t *testing.T) {
			w := newWitness(t, seed)
			w.c.Net().SetFaults(bus.Faults{Delay: 10 * time.Millisecond, Jitter: 10 * time.Millisecond})
			for range testsize.Pick(500, 2000) {
				w.write(t)
				w.c.Pass(time.Duration(1+w.rand.IntN(4)) * time.Millisecond)
			}
			w.count(t, counts)
		})
	}
	t.Log(counts)
	require.Greater(t, counts["base"], testsize.Pick(40, 500))
	require.Positive(t, counts["new"])
	require.Positive(t, counts["several"])
	require.Zero(t, counts["unknown"])
}

// TestLateWritersAreMergedWithWhatTheyReadThoughConflictsCameAndWent lets one in three clients
// write on top of a read from some seconds ago, while others merge the resulting conflicts. At
// least 90% of the conflicts with a single common ancestor must have their base.
func TestLateWritersAreMergedWithWhatTheyReadThoughConflictsCameAndWent(t *testing.T) {
	testsize.SkipUnderRace(t)
	counts := map[string]int{}
	for seed := range testsize.Pick[uint64](1, 3) {
		synctest.Test(t, func(t *testing.T) {
			w := newWitness(t, seed)
			for i := range testsize.Pick(700, 2000) {
				if i%3 == 0 {
					w.read(t)
				}
				if len(w.reads) > 40 {
					w.writeLate(t)
				} else {
					w.write(t)
				}
				w.c.Pass(100 * time.Millisecond)
			}
			w.count(t, counts)
		})
	}
	t.Log(counts)
	require.Greater(t, counts["base"], testsize.Pick(60, 500))
	require.Less(t, 10*counts["unknown"], counts["base"])
}

// witness writes keys, and records what the author of each value had seen.
type witness struct {
	c       *enginetest.Cluster
	rand    *rand.Rand
	stories ghost.Histories[string]
	reads   []pendingRead
	wrote   int
}

// pendingRead is a read whose client has not written yet.
type pendingRead struct {
	key, token string
	seen       ghost.Set
}

func newWitness(t *testing.T, seed uint64) *witness {
	t.Helper()
	w := &witness{c: open(t, "base", "a", "b", "c"), rand: rand.New(rand.NewPCG(seed, 7)), stories: ghost.Histories[string]{}}
	w.c.Pass(2 * time.Second)
	return w
}

func (w *witness) key() string { return strconv.Itoa(w.rand.IntN(30)) }

func (w *witness) node() *enginetest.Node { return w.c.Node(w.c.Names()[w.rand.IntN(3)]) }

// read remembers a read of any key at any node.
func (w *witness) read(t *testing.T) {
	t.Helper()
	key := w.key()
	if entry, err := w.node().Get(t.Context(), "carts", key); err == nil {
		w.reads = append(w.reads, pendingRead{key: key, token: entry.Context, seen: w.seen(key, entry.Siblings)})
	}
}

// writeLate writes the next number on top of the oldest pending read.
func (w *witness) writeLate(t *testing.T) {
	t.Helper()
	r := w.reads[0]
	w.reads = w.reads[1:]
	w.wrote++
	put(t, w.node(), "carts", r.key, strconv.Itoa(w.wrote), kv.WithContext(r.token))
	w.tell(r.key, r.seen)
}

// write writes the next number on top of the current value.
func (w *witness) write(t *testing.T) {
	t.Helper()
	key := w.key()
	w.wrote++
	done := write(t, w.node(), kv.KV{Key: key, Value: []byte(strconv.Itoa(w.wrote))})
	w.tell(key, w.seen(key, done.Previous[0].Siblings))
}

func (w *witness) tell(key string, ancestry ghost.Set) {
	w.stories.Story(key).Add(ghost.Event{Dot: clock.Dot{Counter: uint64(w.wrote)}, Past: ancestry, Value: strconv.Itoa(w.wrote)})
}

// seen returns everything that a reader of these versions has seen.
func (w *witness) seen(key string, versions []kv.Version) (ancestry ghost.Set) {
	for _, v := range w.named(versions) {
		for _, e := range w.stories.Story(key).Events {
			if e.Dot == v.Dot {
				ancestry = ancestry.And(e.Past).With(e.Index)
			}
		}
	}
	return ancestry
}

// named returns the names under which the witness has recorded versions.
func (w *witness) named(versions []kv.Version) []replica.Version {
	out := make([]replica.Version, len(versions))
	for i, v := range versions {
		out[i].Dot.Counter, _ = strconv.ParseUint(string(v.Value), 10, 64)
	}
	return out
}

// count checks a node's conflicts against the recorded history, and counts them by their origin.
func (w *witness) count(t *testing.T, counts map[string]int) {
	t.Helper()
	w.c.Converge()
	w.c.Pass(5 * time.Second)
	conflicts, err := w.c.Node("a").Conflicts(t.Context())
	require.NoError(t, err)
	for _, entry := range conflicts {
		if len(entry.Versions) == 0 {
			continue // it had ended before it arrived here
		}
		bases := w.stories.Story(entry.Key).Bases(w.named(entry.Versions))
		switch {
		case entry.Base != nil:
			require.Len(t, bases, 1)
			require.Equal(t, bases[0].Value, string(entry.Base.Value))
			counts["base"]++
		case entry.New:
			require.Empty(t, bases)
			counts["new"]++
		case len(bases) > 1:
			counts["several"]++
		case len(entry.Versions) > 2:
			counts["unknown of more than two"]++
		default:
			counts["unknown"]++
		}
	}
}
