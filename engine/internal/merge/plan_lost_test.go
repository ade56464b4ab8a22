package merge_test

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// The sample is never rewritten. It has the notes of an edit of the first write of the actor 02.
func TestStoredRoleMakesThePlanBeginWithTheLostVersion(t *testing.T) {
	sample, err := os.ReadFile("testdata/lost_read.hex")
	require.NoError(t, err)
	notes, err := hex.DecodeString(strings.TrimSpace(string(sample)))
	require.NoError(t, err)
	lost, carried := versionAt(1), versionAt(2)
	lost.Dot.Actor = clock.ActorFrom([clock.ActorSize]byte{0: 2, 15: 7}) // the successor
	carried.Author = &merge.Metadata{Notes: merge.Notes(notes)}
	k := &merge.Key{Name: theKey, Versions: []merge.Version{carried, lost}, IsRetired: func(clock.Actor) bool { return false }}
	var s merge.Store
	s.Receive(theKey, []merge.Record{{Version: lost}, {Version: carried, Rank: merge.Rank{Class: merge.Current}}}, nil, k.Versions)

	plan, err := s.Plan(k)
	require.NoError(t, err)
	require.Equal(t, lost.Dot, plan.Edits()[0].Dot)
	require.False(t, carried.Author.Notes.HasOverlaps())
}
