package follower

// The spaces in a device's copy. While a feed has paused them, their rows and rights stay as they are. The tokens of such
// a feed are for fewer keys than the copy has, so the next feed with spaces compares the table.

import (
	"cmp"
	"errors"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
)

var errMoreSpaces = errors.New("the device is connecting again, to copy a new space")

// hasLiveSpaces reports whether a table is of spaces, and its token covers them.
func (t *table) hasLiveSpaces() bool { return t.access.Spaces != "" && !t.access.SpacesPaused }

// addsSpace reports whether a section begins a followed table again, with more spaces. The core would then compare all
// keys. A new feed names those of the copy, and gets only the others.
func (d *draft) addsSpace(begin *feed.Section) bool {
	return d.isComplete() && d.access.Spaces != "" && len(begin.Access.Read.Prefixes) > len(d.access.Read.Prefixes)
}

// addPausedSpaces completes an announcement with the spaces of a copy. t may be nil.
func (t *table) addPausedSpaces(s *feed.Section) {
	if s.Access.SpacesPaused && t.hasCopy() {
		s.Access = s.Access.WithSpacesOf(t.access)
	}
}

// forgetPausedEntries gives up the large entries that the feed cannot fetch. The next comparison finds them again.
func (d *draft) forgetPausedEntries() {
	if !d.access.SpacesPaused || d.rows.awaited.isEmpty() {
		return
	}
	for _, key := range d.rows.tree.Keys() {
		switch r := d.rows.get(key); {
		case !d.access.IsPaused(key), r.note() == nil, !r.note().needsFetch():
		case r.hasValue():
			d.set(key, r.awaiting(nil))
		default:
			d.set(key, nil)
		}
	}
}

// followedInPause leaves out the spaces that a feed follows, and the copy lacks. They would look empty.
func followedInPause(ofFeed, ofCopy *access.Keys) *access.Keys {
	if ofFeed == nil || ofCopy == nil {
		return cmp.Or(ofFeed, ofCopy)
	}
	copied := feed.PrefixesOf(feed.Intersect(*ofFeed, *ofCopy))
	return new(feed.KeysWith(append(feed.WithoutSpaces(*ofFeed).Prefixes, copied...)...))
}
