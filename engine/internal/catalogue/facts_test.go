package catalogue_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
)

// Two sides of a network split may each have known one incarnation, and one may have forgotten its own.
func TestRecordsOfAMemberCountAlthoughAnotherIncarnationHasLaterOnes(t *testing.T) {
	member := func(id byte) catalogue.Member {
		return catalogue.Member{Name: "a", Actor: clock.ActorFrom([clock.ActorSize]byte{id})}
	}
	f, codec := catalogue.NewFacts(), record.NewCodec()
	var levels, disks []replica.Version
	for _, m := range []catalogue.Member{member(1), member(2)} {
		levels = append(levels, replica.Version{Value: codec.Encode(catalogue.Release{Actor: m.Actor, Release: 12})})
		disks = append(disks, replica.Version{Value: codec.Encode(catalogue.Disk{Actor: m.Actor})})
	}
	f.Learn(catalogue.KeyRelease+"a", levels)
	f.Learn(catalogue.KeyDisk+"a", disks)
	for _, m := range []catalogue.Member{member(1), member(2)} {
		require.EqualValues(t, 12, f.ReleaseOf(m))
		require.True(t, f.HasDisc(m))
	}
	require.Equal(t, catalogue.FirstRelease, f.ReleaseOf(member(3)))
	require.False(t, f.HasDisc(member(3)))
}
