package strong

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// settle steps until all is written, and returns the events.
func settle(c *Core, disc *store.Memory, inputs ...Input) (events []shard.Event) {
	for e := c.Step(shard.Now{}, inputs...); ; e = c.Step(shard.Now{}, Written{}) {
		if events = append(events, e.Events...); e.Write == nil {
			return events
		}
		disc.Write(*e.Write)
	}
}

// greeted returns a lone node, and a frame for it.
func greeted(t *testing.T) (*Core, *store.Memory, *frame) {
	t.Helper()
	disc := store.NewMemory()
	c, err := NewCore(Config{Name: "a", Release: 1, Rand: rand.New(rand.NewPCG(1, 1))}, disc)
	require.NoError(t, err)
	settle(c, disc, Call{ID: 1, Birth: &Bootstrap{}})
	return c, disc, &frame{from: stamp{2, 3, 4}, parts: []part{
		*c.greeting(), {kind: refusalPart, refused: 5}, {kind: notePart, note: &note{foundNote, 6, 7, true, c.birth.charters[:1]}},
	}}
}

func TestBytesStayAsTheyAre(t *testing.T) {
	t.Parallel()
	c, disc, f := greeted(t)
	require.Empty(t, settle(c, disc, Arrived{"b", codec.Encode(f.code)}))
	datadriven.RunTest(t, "testdata/format1", func(*testing.T, *datadriven.TestData) string {
		return fmt.Sprintf("frame %x\ndiscs %x\nbirth %x\n", codec.Encode(f.code), codec.Encode(c.discs.code), codec.Encode(c.birth.code))
	})
}

func TestFrameOfALaterReleaseIsReportedAndDropped(t *testing.T) {
	t.Parallel()
	c, disc, f := greeted(t)
	events := settle(c, disc, Arrived{"b", append(codec.Encode(f.code), byte(notePart+1))})
	require.Len(t, events, 1)
	require.Equal(t, Unreadable, events[0].Kind)
	require.Len(t, c.Status().Starts, 1)
}

func TestDiscThatWasFoundToBeACopyNeverStartsAgain(t *testing.T) {
	t.Parallel()
	c, disc, f := greeted(t)
	f.parts[1].refused = c.host.Start
	require.Equal(t, []shard.Event{{Kind: Failed, Err: ErrCopiedDisk}}, settle(c, disc, Arrived{"b", codec.Encode(f.code)}))
	_, err := NewCore(Config{Name: "a"}, disc)
	require.ErrorIs(t, err, ErrCopiedDisk)
}
