package main

import (
	"math"
	"slices"
)

// target is a figure that kvnode is meant to reach on two cores.
type target struct {
	trialID

	Work   string `json:"work"`
	Metric metric `json:"metric"`
	// Peer is the system that the figure is compared with, if any.
	Peer string `json:"peer,omitempty"`
	// Bound is a least rate, or the most of any other metric. If Relative, it is a multiple of the
	// peer's figure.
	Bound    float64 `json:"bound"`
	Relative bool    `json:"relative"`
}

func targets() []target {
	const (
		absolute, relative = false, true
		get, put           = "one node, `Value` in process, one core", "one node, `Set` in process, one core, local"
		one, many          = "three nodes, one writer, all, ", "three nodes, 64 writers, all, "
		memory             = "one node, memory beyond key and value, a million keys"
	)
	return slices.Concat([]target{
		{trialID{"core-get", setSystem}, get, rate, mapSystem, 1_000_000, absolute},
		{trialID{"core-get", setSystem}, get, allocations, "", 1, absolute},
		{trialID{"core-put", setSystem}, put, rate, mapSystem, 350_000, absolute},
		{trialID{"core-put", setSystem}, put, allocations, "", 6, absolute},
		{trialID{"put-all-1", httpSystem}, one + "`Put` over HTTP", p50, redisSystem, 1.5, relative},
		{trialID{"put-all-1", setSystem}, one + "`Set` in process", p50, redisSystem, 1, relative},
		{trialID{"put-all-64", httpSystem}, many + "`Put` over HTTP", rate, etcdSystem, 5, relative},
		{trialID{"put-all-64", setSystem}, many + "`Set` in process", rate, etcdSystem, 15, relative},
		{trialID{"put-all-64", setSystem}, many + "`Set` in process", rate, redisSystem, 1, relative},
		{trialID{"server-get", httpSystem}, "one node, `Value` over HTTP, 50 connections", serverCPU, redisSystem, 25, absolute},
		{trialID{"heal-conflicts", togetherSystem}, "100,000 conflicting keys, C handler", healedAndRead, "", 2, absolute},
		{trialID{"heal-plain", togetherSystem}, "100,000 keys without conflict", healed, "", 1, absolute},
		{trialID{"memory", httpSystem}, memory, live, redisSystem, 100, absolute},
		{trialID{"memory", httpSystem}, memory, resident, redisSystem, 150, absolute},
		{trialID{"memory", httpSystem}, memory, residentFilled, redisSystem, 150, absolute},
		{trialID{"idle", httpSystem}, "each of three idle nodes with 100,000 keys", coreShare, redisSystem, 0.3, absolute},
	}, strongTargets(), functionTargets(), replicaTargets(), shardTargets(), respTargets())
}

// absoluteTargets returns a target without a peer for each bound.
func absoluteTargets(id trialID, work string, bounds figures) (all []target) {
	for _, c := range columns() {
		if bound, ok := bounds[c.metric]; ok {
			all = append(all, target{id, work, c.metric, "", bound, false})
		}
	}
	return all
}

func hasTarget(row string) bool {
	return slices.ContainsFunc(targets(), func(t target) bool { return t.Row == row })
}

// verdict is a target and what was measured.
type verdict struct {
	target

	Figure     spread `json:"figure,omitzero"`
	PeerFigure spread `json:"peer_figure,omitzero"`
	// OfPeer and OfTarget are the median divided by the peer's, and by what the target asks for.
	OfPeer   float64 `json:"ratio_to_peer,omitempty"`
	OfTarget float64 `json:"ratio_to_target"`
	// Reached is nil when a figure that it takes is missing.
	Reached *bool `json:"reached"`
}

func (t target) check(own, peer spread) verdict {
	v := verdict{target: t, Figure: own, PeerFigure: peer}
	if len(own.Rounds) == 0 || t.Relative && peer.Median <= 0 {
		return v
	}
	if peer.Median > 0 {
		v.OfPeer = own.Median / peer.Median
	}
	switch {
	case t.Relative:
		v.OfTarget = v.OfPeer / t.Bound
	case t.Metric == allocations: // a node's timers add some thousandths to those of the calls
		v.OfTarget = math.Round(own.Median*100) / 100 / t.Bound
	default:
		v.OfTarget = own.Median / t.Bound
	}
	v.Reached = new(v.OfTarget <= 1)
	if t.Metric.isRate() {
		v.Reached = new(v.OfTarget >= 1)
	}
	return v
}
