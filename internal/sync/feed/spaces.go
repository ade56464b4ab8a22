package feed

import (
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/spaces"
)

const epochSeparator, proofSeparator = "!", ":"

// WithSpacesEpoch returns the context of an entry that is set aside, followed by the last Access.EpochOf in which
// the device could read its key. If the right has ended within that epoch, the user was removed from the space.
func WithSpacesEpoch(context, epoch string) string {
	if epoch == "" {
		return context
	}
	context, _, _ = CutSpacesEpoch(context)
	return context + epochSeparator + epoch
}

// CutSpacesEpoch reverses WithSpacesEpoch and EpochOf.
func CutSpacesEpoch(joined string) (context, epoch, proof string) {
	context, epoch, _ = strings.Cut(joined, epochSeparator)
	epoch, proof, _ = strings.Cut(epoch, proofSeparator)
	return context, epoch, proof
}

// EpochOf returns SpacesEpoch, followed by the proof for a key's space if there is one.
func (a Access) EpochOf(key string) string {
	if proof := a.SpacesProofs[spaces.PrefixOf(key)]; proof != "" {
		return a.SpacesEpoch + proofSeparator + proof
	}
	return a.SpacesEpoch
}

// HasOlderSpacesThan reports whether the version of the memberships has fallen, as after a start from snapshots.
func (a Access) HasOlderSpacesThan(earlier Access) bool {
	version, err := strconv.ParseUint(a.Spaces, 10, 64)
	before, _ := strconv.ParseUint(earlier.Spaces, 10, 64) // a table without spaces has none
	return err == nil && version < before
}

// IsPaused reports whether the feed says nothing about a key for now.
func (a Access) IsPaused(key string) bool { return a.SpacesPaused && isOfSpaces(key) }

// WithSpacesOf completes an announcement whose spaces are paused with those of a device's copy.
func (a Access) WithSpacesOf(copied Access) Access {
	join := func(announced, kept access.Keys) access.Keys {
		return KeysWith(append(WithoutSpaces(announced).Prefixes, Intersect(kept, KeysWith(spaces.Root)).Prefixes...)...)
	}
	a.Read, a.Write = join(a.Read, copied.Read), join(a.Write, copied.Write)
	a.Spaces, a.SpacesEpoch, a.SpacesProofs = copied.Spaces, copied.SpacesEpoch, copied.SpacesProofs
	return a
}

// WithoutSpaces returns the prefixes under which no key can belong to a space.
func WithoutSpaces(keys access.Keys) access.Keys {
	return access.Keys{Prefixes: slices.DeleteFunc(slices.Clone(keys.Prefixes), func(prefix string) bool {
		return isOfSpaces(prefix) || strings.HasPrefix(spaces.Root, prefix)
	})}
}

func isOfSpaces(key string) bool { return strings.HasPrefix(key, spaces.Root) }
