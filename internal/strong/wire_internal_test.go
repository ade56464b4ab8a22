package strong

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// settle steps the core until it has nothing more to write, and returns its events.
func settle(c *Core, disk *store.Memory, inputs ...Input) (events []shard.Event) {
	for e := c.Step(shard.Now{}, inputs...); ; e = c.Step(shard.Now{}, Written{}) {
		if events = append(events, e.Events...); e.Write == nil {
			return events
		}
		disk.Write(*e.Write)
	}
}

// nodeAndFrame returns a single bootstrapped node and a frame addressed to it.
func nodeAndFrame(t *testing.T) (*Core, *store.Memory, *frame) {
	t.Helper()
	disk := store.NewMemory()
	c, err := NewCore(Config{Name: "a", Release: 1, Rand: rand.New(rand.NewPCG(1, 1))}, disk)
	require.NoError(t, err)
	settle(c, disk, Call{ID: 1, Birth: &Bootstrap{}})
	return c, disk, &frame{from: incarnation{2, 3, 4}, parts: []part{
		*c.greeting(), {kind: refusalPart, refused: 5}, {kind: bootstrapPart, bootstrap: &bootstrapMessage{bootstrapCommit, 6, 7, true, c.bootstrap.configs[:1]}},
	}}
}

func TestEncodingIsStable(t *testing.T) {
	t.Parallel()
	c, disk, f := nodeAndFrame(t)
	require.Empty(t, settle(c, disk, Arrived{"b", codec.Encode(f.code)}))
	datadriven.RunTest(t, "testdata/format1", func(*testing.T, *datadriven.TestData) string {
		return fmt.Sprintf("frame %x\ndiscs %x\nbirth %x\n", codec.Encode(f.code), codec.Encode(c.disks.code), codec.Encode(c.bootstrap.code))
	})
}

func TestFrameOfALaterReleaseIsReportedAndDropped(t *testing.T) {
	t.Parallel()
	c, disk, f := nodeAndFrame(t)
	events := settle(c, disk, Arrived{"b", append(codec.Encode(f.code), byte(bootstrapPart+1))})
	require.Len(t, events, 1)
	require.Equal(t, Unreadable, events[0].Kind)
	require.Len(t, c.Status().Starts, 1)
}

func TestDiskThatWasFoundToBeACopyNeverStartsAgain(t *testing.T) {
	t.Parallel()
	c, disk, f := nodeAndFrame(t)
	f.parts[1].refused = c.host.Start
	require.Equal(t, []shard.Event{{Kind: Failed, Err: ErrCopiedDisk}}, settle(c, disk, Arrived{"b", codec.Encode(f.code)}))
	_, err := NewCore(Config{Name: "a"}, disk)
	require.ErrorIs(t, err, ErrCopiedDisk)
}
