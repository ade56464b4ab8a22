package main

import (
	"cmp"
	"math"
	"slices"
)

// target is a figure that kvnode is meant to reach on two cores.
type target struct {
	trialID

	Work   string `json:"work"`
	Metric metric `json:"metric"`
	// Peer is the trial that the figure is divided by in each round, if any. A system that ends
	// in baseSeparator is the twin at the first base.
	Peer trialID `json:"peer,omitzero"`
	// Bound is a least rate, or the most of any other metric. With a Peer, it applies to the ratio.
	Bound float64 `json:"bound"`
}

func targets(o options) []target {
	return slices.Concat(
		mainTargets(), natsTargets(o), largeTargets(),
		strongTargets(), functionTargets(), replicaTargets(), shardTargets(), respTargets(),
	)
}

// mainTargets each ask for a fixed factor over what this benchmark measured for the release 2381922.
// On another machine, compare them with the ratios of -base.
func mainTargets() []target {
	const (
		many, one, strong = "64 writers, all, ", "one writer, all", "strong put, one client"
		heal              = "100,000 conflicts healed and read, against keys without conflict"
		edit              = "a 1 kB edit without conflict in a three-way table, against a plain table"
		further           = "each further node, one writer, all"
	)
	againstRedis := func(row, work string, m metric, embedded, overHTTP float64) []target {
		return []target{
			relativeTarget(row, setSystem, work, m, redisSystem, embedded),
			relativeTarget(row, httpSystem, work, m, redisSystem, overHTTP),
		}
	}
	conflicts, plain := trialID{"heal-conflicts", togetherSystem}, trialID{"heal-plain", togetherSystem}
	return slices.Concat(
		[]target{
			{conflicts, heal, keyCPU, plain, 3.5},
			{trialID{"heal-three-way", togetherSystem}, "the same in a three-way table, against those conflicts", keyCPU, conflicts, 1.5},
			{trialID{"edit-three-way", togetherSystem}, edit, totalCPU, trialID{"edit-plain", togetherSystem}, 1.2},
			{trialID{"edit-three-way", httpSystem}, edit, totalCPU, trialID{"edit-plain", httpSystem}, 1.2},
		},
		againstRedis("size-8192", many+"8 KiB", rate, 1.07, 0.55),
		againstRedis("size-65536", many+"64 KiB", rate, 0.68, 0.46),
		againstRedis("put-all-64", many+"100 bytes", rate, 1.7, 0.55),
		againstRedis("put-all-1", one, p50, 1.74, 2.6),
		[]target{
			relativeTarget("ycsb-b", httpSystem, "95 % reads", rate, redisSystem, 1),
			relativeTarget("further-node", setSystem, further, nodeCPU, setSystem+baseSeparator, 0.6),
			relativeTarget("core-put", setSystem, "`Set` on one core", rate, mapSystem, 0.106),
			relativeTarget("core-get", putSystem, "`Get` on one core", rate, mapSystem, 0.158),
			relativeTarget("core-get", setSystem, "`Value` on one core", rate, mapSystem, 0.66),
			relativeTarget("strong-put-1-64b", strongLibSystem, strong, rate, etcdLibSystem, 1.5),
			relativeTarget("strong-put-1-64b", strongHTTPSystem, strong, rate, etcdGRPCSystem, 1.7),
			relativeTarget("join", httpSystem, "an empty node takes 300,000 keys", elapsed, redisSystem, 1.26),
		},
	)
}

// natsTargets ask kvnode to be ahead in every row that NATS's store runs.
func natsTargets(o options) (all []target) {
	metrics := map[string]metric{"memory": resident, "idle": coreShare, "start": elapsed}
	trials := allTrials(o)
	for _, t := range trials {
		isPeer := func(peer trial) bool { return peer.trialID == trialID{t.Row, natsSystem} }
		if (t.System == setSystem || t.System == httpSystem) && slices.ContainsFunc(trials, isPeer) {
			m := cmp.Or(metrics[t.Row], rate)
			all = append(all, relativeTarget(t.Row, t.System, "`"+t.Row+"`", m, natsSystem, 1))
		}
	}
	return all
}

// relativeTarget returns a target for the ratio between two systems in a row.
func relativeTarget(row, system, work string, m metric, peer string, bound float64) target {
	return target{trialID{row, system}, work, m, trialID{row, peer}, bound}
}

// absoluteTargets returns a target without a peer for each bound.
func absoluteTargets(id trialID, work string, bounds figures) (all []target) {
	for _, c := range columns() {
		if bound, ok := bounds[c.metric]; ok {
			all = append(all, target{trialID: id, Work: work, Metric: c.metric, Bound: bound})
		}
	}
	return all
}

func (t target) isRelative() bool { return t.Peer != trialID{} }

func (id trialID) isNeededBy(targets []target) bool {
	return slices.ContainsFunc(targets, func(t target) bool { return id == t.trialID || id == t.Peer })
}

// verdict is a target and what was measured.
type verdict struct {
	target

	Figure     spread `json:"figure,omitzero"`
	PeerFigure spread `json:"peer_figure,omitzero"`
	// Ratio has the paired ratios to the peer, and BaseRatio those that the first base has.
	Ratio     spread `json:"ratio,omitzero"`
	BaseRatio spread `json:"base_ratio,omitzero"`
	// Reached is nil when a figure that it takes is missing.
	Reached *bool `json:"reached"`
}

func (t target) check(r report) verdict {
	var first string
	if len(r.Bases) > 0 {
		first = r.Bases[0]
	}
	if t.Peer.isTwin() {
		t.Peer.System += first
	}
	v := verdict{target: t, Figure: r.figure(t.trialID, t.Metric), PeerFigure: r.figure(t.Peer, t.Metric)}
	got := v.Figure
	if t.isRelative() {
		v.Ratio = v.Figure.over(v.PeerFigure)
		v.BaseRatio = r.figure(t.at(first), t.Metric).over(r.figure(t.Peer.at(first), t.Metric))
		got = v.Ratio
	}
	switch {
	case len(got.Rounds) == 0:
	case t.Metric.isRate():
		v.Reached = new(got.Median >= t.Bound)
	case t.Metric == allocations: // a node's timers add some thousandths to those of the calls
		v.Reached = new(math.Round(got.Median*100)/100 <= t.Bound)
	default:
		v.Reached = new(got.Median <= t.Bound)
	}
	return v
}
