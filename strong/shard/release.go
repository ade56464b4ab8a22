package shard

import (
	"cmp"
	"fmt"
	"math"
)

// A group's release says which kinds of entry, and which fields, its log and its state may have. Whatever
// a later release adds is used only once the group's has been raised to it.
const (
	// firstRelease is that of a new group, whose leader raises it as soon as it has heard every member.
	firstRelease = 1
	// secondRelease hides a key from its expiry time on, has series of transactions, and discards values.
	secondRelease = 2
	// LatestRelease is the highest that this code understands.
	LatestRelease = secondRelease
)

// releaseRaise is a leader's finding that all members of the roster with an epoch understand a release.
type releaseRaise struct{ release, epoch uint64 }

func (h *Host) release() uint64 { return cmp.Or(h.Release, LatestRelease) }

// checkRelease refuses a group's release that is above the one that is understood.
func checkRelease(release, understood uint64) error {
	if release > understood {
		return fmt.Errorf("%w (the consistent tables are at release %d, and it understands %d)", ErrUnknownEntry, release, understood)
	}
	return nil
}

// maybeRaise proposes the highest release that all members understand, if each has just said so.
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

// releaseAfter returns the group's release after an entry. A raising does not count if the seats were
// set since it was proposed: a new member was not asked.
func (s *state) releaseAfter(a *entryPayload) uint64 {
	release := s.release
	for i := range a.proposals {
		if p := &a.proposals[i]; p.Verb == raise && p.releaseRaise.epoch == s.config.Epoch {
			release = max(release, p.releaseRaise.release)
		}
	}
	return release
}
