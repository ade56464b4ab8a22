package member

import (
	"context"
	"strings"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/internal/voters"
	"github.com/kvnode/kvnode/strong/shard"
)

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
	// applied is the applied index at the time sampled, and due the one at the previous sample.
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
	}
	return &ExplainedError{Text: kv.ErrNoQuorum.Error() + ": " + why, As: []error{cause}}
}
