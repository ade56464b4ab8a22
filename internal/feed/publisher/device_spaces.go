package publisher

// The feed of a device whose user can have spaces; see package spaces.

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/feed"
)

// spacesSeparator is between a token and the version of the memberships for which it was issued.
const spacesSeparator = "!"

// suffixOf returns what follows the log's part in the tokens of a device.
func suffixOf(a feed.Access) string {
	if a.Spaces == "" {
		return scopeOf(a.Read)
	}
	return scopeOf(a.Read) + spacesSeparator + a.Spaces
}

// CutSpacesVersion removes the versions of memberships from the tokens of a request, and returns the highest. If the core
// has not reached that, it must not serve the feed, or the device would drop the spaces that it has joined since.
func CutSpacesVersion(req *feed.Request) (highest uint64) {
	req.Copies = slices.Clone(req.Copies)
	for i, c := range req.Copies {
		token, suffix, _ := strings.Cut(c.Token, spacesSeparator)
		if version, err := strconv.ParseUint(suffix, 10, 64); err == nil {
			req.Copies[i].Token = token
			highest = max(highest, version)
		}
	}
	return highest
}

// recheckRights makes the next heartbeat due now.
func (c *connection) recheckRights() {
	c.publisher.mu.Lock()
	defer c.publisher.mu.Unlock()
	c.ring.unparkLocked(c)
	c.heartbeatAt = time.Time{}
	signal(c.wake)
}

// alter records the announcement of a table whose keys stay the same.
func (s *subscriptions) alter(t feed.Table) {
	sub := s.active[t.Name]
	if sub.table.Access.Spaces != t.Access.Spaces {
		// A reader has become a writer. With her old token, a core that is behind would take that right away again.
		sub.token = ""
		s.owesTokens = true
	}
	sub.table = t
}
