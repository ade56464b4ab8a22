package member

import (
	"context"
	"slices"
	"time"
)

// promisePatience is how long a promise may lead to nothing before it is taken for one to a disc that is lost.
const promisePatience = 15 * time.Second

// MindPromise ends a promise that nobody is left to take back: no node that is there has its group, and
// either all these nodes are there, or another group is. The disc is put aside for that, so that it counts
// as lost wherever the promise may still be counted. One goroutine calls it, again and again.
func (s *Slot) MindPromise(ctx context.Context, nodes []string) error {
	m := s.Member()
	status, _ := m.status(ctx) // without one nothing is known
	all := s.network.all()
	isInVain := status.Origin != 0 && len(status.Shards) == 0 && status.Err == nil &&
		!slices.ContainsFunc(all, func(h hello) bool { return h.origin == status.Origin }) &&
		(areAmong(nodes, all) || s.network.hasHeardOfGroups())
	switch {
	case !isInVain || status.Origin != s.promised.origin:
		s.promised.origin, s.promised.since = status.Origin, time.Now()
	case time.Since(s.promised.since) >= promisePatience:
		return s.renew(m, "this node has promised to wait for a group that nobody founds")
	}
	return nil
}

func areAmong(nodes []string, there []hello) bool {
	return !slices.ContainsFunc(nodes, func(node string) bool {
		return !slices.ContainsFunc(there, func(h hello) bool { return h.Node == node })
	})
}
