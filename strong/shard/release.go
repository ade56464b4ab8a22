package shard

import (
	"cmp"
	"fmt"
	"math"
)

// A group's release is its feature level, like etcd's cluster version: it says which kinds of entry
// and which fields the log and the state may contain. An unknown entry stops a replica, so new
// features are used only after the leader has raised the release, which requires every member to
// understand it.
const (
	// firstRelease is where a new group starts. Its leader raises the release as soon as it has
	// heard from every member.
	firstRelease = 1
	// secondRelease adds hiding keys as soon as they expire, and the Series and Discard requests.
	secondRelease = 2
	// LatestRelease is the highest release that this code understands.
	LatestRelease = secondRelease
)

// releaseRaise states that all members of the configuration with this epoch understand this
// release.
type releaseRaise struct{ release, epoch uint64 }

func (h *Host) release() uint64 { return cmp.Or(h.Release, LatestRelease) }

// checkRelease returns an error if the group's release is higher than this node understands.
func checkRelease(release, understood uint64) error {
	if release > understood {
		return fmt.Errorf("%w (the consistent tables are at release %d, and it understands %d)", ErrUnknownEntry, release, understood)
	}
	return nil
}

// maybeRaise proposes the highest release that all members understand, provided that all have
// reported recently.
func (ls *leaderState) maybeRaise() {
	s, common := ls.r.state, uint64(math.MaxUint64)
	if s.release >= ls.r.host.release() {
		return
	}
	for _, m := range s.config.Members {
		n, ok := ls.r.recent(m.ID)
		if !ok {
			return
		}
		common = min(common, n.report.understood)
	}
	if common > s.release {
		p := Proposal{Request: Request{Verb: raise, releaseRaise: releaseRaise{common, s.config.Epoch}}}
		ls.enqueueCoded(p.code)
	}
}

// releaseAfter returns the group's release after an entry. A raise is ignored if the seats have
// changed since it was proposed, because a new member may not understand it.
func (s *state) releaseAfter(a *entryPayload) uint64 {
	release := s.release
	for i := range a.proposals {
		if p := &a.proposals[i]; p.Verb == raise && p.releaseRaise.epoch == s.config.Epoch {
			release = max(release, p.releaseRaise.release)
		}
	}
	return release
}
