package publisher

// The feed of a device whose user can have spaces; see package spaces.

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/sync/feed"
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
// has not reached that, it must not serve the spaces, or the device would drop those that it has joined since.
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

func pausedCopiesOf(client Client, req feed.Request) map[string]uint64 {
	ids := map[string]uint64{}
	for _, c := range req.Copies {
		if slices.Contains(client.PausedTables, c.Table) {
			ids[c.Table] = c.ID
		}
	}
	return ids
}

// completeSpaces adds the proofs to announcements. It fails if one would replace a copy whose spaces are paused, as when
// a restore has brought back the documents, and not yet the members. Only those can tell which entries are lost.
func (c *connection) completeSpaces(sections []feed.Section) error {
	for i, s := range sections {
		if id, isPaused := c.pausedCopies[s.Table]; isPaused && s.ID != id {
			return fmt.Errorf("table %s has been replaced, and the members of its spaces are unavailable: see 'kvnode cluster health'", s.Table)
		}
		if s.Access.Spaces != "" && c.client.SpacesProofs != nil {
			sections[i].Access.SpacesProofs = c.client.SpacesProofs(s.Access.Read.Prefixes)
		}
	}
	return nil
}
