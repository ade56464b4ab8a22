package bus

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	// beatInterval is the pause between looks at the routes, and how long a node that broadcasts
	// nothing leaves the others without a sign of life.
	beatInterval = 250 * time.Millisecond
	// settleTime is how long after a notice of the server the routes are looked at out of turn.
	settleTime = 50 * time.Millisecond
)

// remotes is who is connected by routes, by server name, and what was heard of them by the last look. The server tells only its log which routes come and
// go.
type remotes map[string]remote

type remote struct {
	routes  map[uint64]int64 // messages that have come from it, by connection
	silence time.Duration
}

// look takes what the server says of its routes, some time after the last look. It returns what is known now, and whether a connection has come or gone.
func (r remotes) look(routes []*server.RouteInfo, passed time.Duration) (now remotes, changed bool) {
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

// silence returns how long the node that has been silent for the longest time has been.
func (r remotes) silence() time.Duration {
	var longest time.Duration
	for _, m := range r {
		longest = max(longest, m.silence)
	}
	return longest
}

// tendRoutes lets the others know that this node lives, and notices which routes come and go, and who falls silent, until ctx ends.
func (n *NATS) tendRoutes(ctx context.Context) {
	beat := time.NewTimer(untilBeat())
	defer beat.Stop()
	var settled <-chan time.Time
	known, last := remotes{}, time.Now()
	for {
		select {
		case <-beat.C:
			beat.Reset(untilBeat())
			n.openLanes()[LaneControl].pulse()
		case <-n.watch.notices:
			settled = time.After(settleTime)
			continue
		case <-settled:
		case <-ctx.Done():
			return
		}
		now := time.Now()
		passed := min(now.Sub(last), 2*beatInterval) // while this process stood still it did not listen, so silence means nothing
		known, last = n.lookAtRoutes(known, passed), now
	}
}

// untilBeat returns the time to the next multiple of beatInterval. Waking an idle process costs more
// than all that it does then, so its timers go off together.
func untilBeat() time.Duration {
	now := time.Now()
	return now.Round(beatInterval).Add(beatInterval).Sub(now)
}

func (n *NATS) lookAtRoutes(before remotes, passed time.Duration) remotes {
	known, changed := before.look(n.standing(), passed)
	if changed {
		for _, l := range n.openLanes() {
			l.lost()
		}
	}
	n.suspect(known.silence()+beatInterval/2 >= n.cfg.StaleAfter) // it began between two looks
	n.gate.forgetClosed()
	return known
}

// suspect makes the server close the routes that leave some pings unanswered, as long as somebody is silent; the server then dials those nodes anew. What TCP
// has tried to send during a cut it would try again only after as long a time as the cut has lasted. While all are heard the server has patience: pings wait
// behind the data of their connection, and over a slow link say nothing.
func (n *NATS) suspect(silent bool) {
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
