package bus

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	// heartbeatInterval is how often the routes are polled, and how often a node sends a heartbeat
	// if it has broadcast nothing.
	heartbeatInterval = 250 * time.Millisecond
	// settleTime is the delay between a notice in the server's log and an extra poll of the routes.
	settleTime = 50 * time.Millisecond
)

// remotes is the state of the connected peers at the last poll, by server name. Polling is needed
// because the server reports opened and closed routes only to its log.
type remotes map[string]remote

type remote struct {
	routes  map[uint64]int64 // messages received, by connection ID
	silence time.Duration
}

// update returns the new state, given the server's routes and the time since the last poll. It also
// reports whether a connection has opened or closed.
func (r remotes) update(routes []*server.RouteInfo, passed time.Duration) (now remotes, changed bool) {
	now = remotes{}
	for _, route := range routes {
		m, listed := now[route.RemoteName]
		if !listed {
			m = remote{routes: make(map[uint64]int64), silence: r[route.RemoteName].silence + passed}
		}
		m.routes[route.Rid] = route.InMsgs
		before, known := r[route.RemoteName].routes[route.Rid]
		if !known || before != route.InMsgs {
			m.silence = 0
		}
		changed = changed || !known
		now[route.RemoteName] = m
	}
	for name, m := range r {
		changed = changed || len(now[name].routes) < len(m.routes)
	}
	return now, changed
}

// silence returns the longest time for which any peer has been silent.
func (r remotes) silence() time.Duration {
	var longest time.Duration
	for _, m := range r {
		longest = max(longest, m.silence)
	}
	return longest
}

// monitorRoutes sends heartbeats and polls for changed routes and silent peers, until ctx is done.
func (n *NATS) monitorRoutes(ctx context.Context) {
	beat := time.NewTimer(untilHeartbeat())
	defer beat.Stop()
	var settled <-chan time.Time
	known, last := remotes{}, time.Now()
	for {
		select {
		case <-beat.C:
			beat.Reset(untilHeartbeat())
			n.openLanes()[LaneControl].heartbeat()
		case <-n.reporter.notices:
			settled = time.After(settleTime)
			continue
		case <-settled:
		case <-ctx.Done():
			return
		}
		now := time.Now()
		passed := min(now.Sub(last), 2*heartbeatInterval) // time for which this process was paused is not the peers' silence
		known, last = n.pollRoutes(known, passed), now
	}
}

// untilHeartbeat returns the time until the next multiple of heartbeatInterval. Timers are aligned
// so that they fire together, because waking an idle process costs more than the work it then does.
func untilHeartbeat() time.Duration {
	now := time.Now()
	return now.Round(heartbeatInterval).Add(heartbeatInterval).Sub(now)
}

func (n *NATS) pollRoutes(before remotes, passed time.Duration) remotes {
	known, changed := before.update(n.openRoutes(), passed)
	if changed {
		for _, l := range n.openLanes() {
			l.lost()
		}
	}
	n.setStrictPings(known.silence()+heartbeatInterval/2 >= n.cfg.StaleAfter) // the silence began between two polls
	n.auth.forgetClosed()
	return known
}

// setStrictPings switches the server's ping limit. While a peer is silent, routes close after a few
// unanswered pings and are dialled again. That is faster than waiting for TCP, which after a
// network split backs off for about as long as the split lasted. Otherwise the limit is lenient,
// because pings queue behind data and say nothing about a slow link.
func (n *NATS) setStrictPings(silent bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if silent == n.strict {
		return
	}
	n.strict = silent
	if err := n.reloadLocked(n.routes); err != nil && !errors.Is(err, server.ErrServerNotRunning) {
		n.cfg.Logger.Warn("routes keep their patience", "node", n.cfg.Name, "error", err)
	}
}
