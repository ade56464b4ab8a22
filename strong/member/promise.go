package member

import (
	"context"
	"slices"
	"time"
)

// promiseTimeout is how long a bootstrap promise may stay unresolved before its coordinator's disk
// is presumed lost.
const promiseTimeout = 15 * time.Second

// MindPromise frees this node from a bootstrap promise that nobody is left to resolve. That is the
// case if no present node has the promised group, and either all the named nodes are present or
// another group exists.
//
// The store is then replaced by an empty one, so that the old disk counts as lost wherever the
// promise may still have been used. MindPromise must be called periodically, from a single
// goroutine.
func (s *Slot) MindPromise(ctx context.Context, nodes []string) error {
	m := s.Member()
	status, _ := m.status(ctx) // on error the zero status does nothing
	all := s.network.all()
	isStuck := status.Origin != 0 && len(status.Shards) == 0 && status.Err == nil &&
		!slices.ContainsFunc(all, func(h hello) bool { return h.origin == status.Origin }) &&
		(areAmong(nodes, all) || s.network.hasHeardOfGroups())
	switch {
	case !isStuck || status.Origin != s.promised.origin:
		s.promised.origin, s.promised.since = status.Origin, time.Now()
	case time.Since(s.promised.since) >= promiseTimeout:
		return s.reset(m, "this node has promised to wait for a group that nobody founds")
	}
	return nil
}

func areAmong(nodes []string, present []hello) bool {
	return !slices.ContainsFunc(nodes, func(node string) bool {
		return !slices.ContainsFunc(present, func(h hello) bool { return h.Node == node })
	})
}
