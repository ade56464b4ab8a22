package member

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/voters"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// probeTimeout bounds a health check. It allows for one election.
const probeTimeout = 2 * time.Second

// Health describes the local replica. It returns nil if no group has been bootstrapped and nothing
// is wrong. It tries a linearizable read as a client would, unless it already knows of a problem or
// the call options ask for a local read.
func (s *Slot) Health(ctx context.Context) *kv.ReplicaStatus {
	if failure := s.failure.Load(); failure != nil {
		return &kv.ReplicaStatus{Problem: "they have stopped, and are retried every few seconds: " + (*failure).Error()}
	}
	if s.network.space.isWaiting.Load() {
		return &kv.ReplicaStatus{Problem: diskFullMessage}
	}
	m := s.Member()
	if m == nil {
		return nil
	}
	h := m.health(ctx)
	if labels, _ := s.savedLabels(); len(labels) > 0 { // an unreadable folder is reported elsewhere
		h = cmp.Or(h, &kv.ReplicaStatus{})
		h.Problem = "an adoption is unfinished: unless it is still running, repeat 'kvnode cluster adopt' at this node"
	}
	return h
}

func (m *Member) health(ctx context.Context) *kv.ReplicaStatus {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	status, err := m.status(ctx)
	if err != nil {
		return &kv.ReplicaStatus{Problem: "they do not answer: " + err.Error()}
	}
	if status.Err == nil && !m.hasGroups() {
		return nil
	}
	h := healthOf(m.viewOf(status))
	if hasNoGroup := status.Err == nil && status.Origin == 0; hasNoGroup && !m.network.hasHeardOfGroups() {
		h.Problem += ", and reaches no node that has one: start such a node, or if all copies are lost, see docs/operations/recovery.md#all-copies-of-the-strong-tables-are-lost"
	}
	h.Shards = m.shardHealth(ctx)
	switch dominant := m.dominant.Load(); {
	case h.Problem != "":
		if nodes := m.network.foreignNodes(); len(nodes) > 0 && status.Err == nil && status.Standing == strong.Current {
			h.Problem += "; another group of voters runs at " + strings.Join(nodes, ", ") + ": if it replaces this one, stop this node and move the directory 'consistent' out of its data directory instead"
		}
	case dominant != nil:
		h.Problem = "another group of voters has its own strong tables: " + m.network.adviceAbout(dominant)
	case m.adoption.Load().IsCeded:
		h.Problem = "another group of voters has its own strong tables: run 'kvnode cluster adopt' at this node"
	case !kv.CallOptionsOf(ctx).Local:
		h.Problem = m.probe(ctx, status)
	case status.Shards[strong.Meta].Reign.Leader == 0:
		h.Problem = m.viewOf(status).WhyNoQuorum(strong.Meta)
	}
	return h
}

// probe tries a linearizable read in both groups, and describes the failure, if any.
func (m *Member) probe(ctx context.Context, status strong.Status) string {
	for _, id := range []shard.ID{strong.Data, strong.Meta} {
		view, _, err := strong.Client{Node: m.node, Shard: id}.View(ctx, strong.Read{})
		switch {
		case errors.Is(err, kv.ErrNoQuorum):
			return m.viewOf(status).WhyNoQuorum(id)
		case err != nil:
			return "a linearizable read fails: " + err.Error()
		}
		view.Close()
	}
	return ""
}

func healthOf(v voters.View) *kv.ReplicaStatus {
	status := v.Status
	meta, data := status.Shards[strong.Meta], status.Shards[strong.Data]
	h := &kv.ReplicaStatus{Version: uint64(data.Version), Leader: v.Leader(strong.Data)}
	switch err := cmp.Or(status.Err, data.Err, meta.Err); {
	case err != nil:
		h.Leader, h.Problem = "", "they have stopped: "+err.Error()
	case status.Standing == strong.Orphaned:
		h.Leader, h.Problem = "", "they were recovered without this node's copy: run 'kvnode cluster adopt' at this node"
	case data.Applied == 0:
		h.Problem = "this node has no copy"
	case h.Leader == "":
		h.Problem = v.WhyNoQuorum(strong.Data)
	}
	return h
}

const (
	// electionGrace is how long a node may be without a leader before it logs that. A normal
	// election is quicker.
	electionGrace = 3 * time.Second
	// lagGrace is how long a replica may lack an entry before it counts as behind. Sampling can
	// make that up to twice as long.
	lagGrace = 2 * time.Second
)

// majorityWatch follows the status of the data group over time. One background task owns it.
type majorityWatch struct {
	leader string
	// seen is when a leader was last known, or when the watch started. isLost says that the loss
	// has been logged.
	seen   time.Duration
	isLost bool
	// applied is the applied index in the latest sample, taken at the time sampled. due is the one
	// in the sample before: a replica that has not reached it counts as behind.
	applied, due uint64
	sampled      time.Duration
}

func (m *Member) watchMajority(ctx context.Context) {
	var w majorityWatch
	repeat(ctx, func(ctx context.Context) {
		if status, err := m.status(ctx); err == nil {
			m.lastView.Store(new(w.observe(m.cfg, m.viewOf(status), m.node.Now())))
		}
	})
}

// observe logs when the majority is lost and regained, and returns the view with Due filled in.
func (w *majorityWatch) observe(cfg Config, v voters.View, now time.Duration) voters.View {
	data := v.Status.Shards[strong.Data]
	if now-w.sampled >= lagGrace {
		w.due, w.applied, w.sampled = w.applied, data.Applied, now
	}
	v.Due = min(w.due, data.Applied)
	names := func() string { return strings.Join(v.Voters().Names(), ", ") }
	switch leader := v.Leader(strong.Data); {
	// These raise their own alarms.
	case data.Applied == 0 || v.Status.Err != nil || v.Status.Standing != strong.Current:
		w.seen = now
	case leader != "":
		if w.isLost {
			cfg.Logger.Warn("strong tables have regained their majority", "leader", leader, "voters", names(), "after", (now - w.seen).Round(time.Second))
		}
		w.leader, w.seen, w.isLost = leader, now, false
	case !w.isLost && now-w.seen >= electionGrace:
		w.isLost = true
		cfg.Logger.Warn("strong tables have lost their majority", "last_leader", w.leader, "voters", names(), "cause", v.WhyNoQuorum(strong.Data))
	}
	return v
}

// viewOf combines a status with the peers that are connected now.
func (m *Member) viewOf(status strong.Status) voters.View {
	v := voters.View{Status: status, Due: m.lastView.Load().Due}
	for _, h := range m.network.present() {
		v.Peers = append(v.Peers, voters.Peer{Address: h.Address, Version: h.version, LastIndex: h.logEnd.Index})
	}
	return v
}

// errNoQuorum explains a timeout. It uses the last cached status, because a busy or stalled node
// would be slow to provide a new one.
func (m *Member) errNoQuorum(id shard.ID, cause error) error {
	why := diskFullMessage
	if !m.network.space.isWaiting.Load() {
		why = m.viewOf(m.lastView.Load().Status).WhyNoQuorum(id)
	} else if !errors.Is(cause, kv.ErrOutcomeUnknown) {
		cause = errors.Join(cause, kv.ErrDiskFull)
	}
	return reword.As(kv.ErrNoQuorum.Error()+": "+why, cause)
}
