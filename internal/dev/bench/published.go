package main

import "slices"

// publishedPattern selects the trials of publishedSet in -only.
const publishedPattern = "published"

// selection is some of the published trials.
type selection struct {
	rows string // a pattern
	// systems are all that the rows have, if there are none.
	systems []string
	// maxRounds, if set, replaces the rows' own limit. Rows that alternate need the same.
	maxRounds int
}

// publishedSet is what `make figures` measures. With two bases it must fit into 25 minutes on two
// cores, so it leaves out the trials that repeat what others show.
func publishedSet() []selection {
	embedded := []string{strongLibSystem, etcdLibSystem}
	return []selection{
		{rows: "document-100k-*"},
		{rows: "document-*", maxRounds: 3},
		{rows: "heal-*", maxRounds: 3},
		{rows: "handler-profile"},
		{rows: "edit-*", maxRounds: 3},

		{rows: "durable-*"},
		{rows: "app-*"},
		{rows: "shop-*"},

		{rows: "core-get", systems: []string{setSystem, putSystem, mapSystem}},
		{rows: "core-put", systems: []string{setSystem, mapSystem}},
		{rows: "large-*"},
		{rows: "put-all-1", systems: []string{httpSystem, redisSystem, natsSystem}},
		{rows: "put-all-64", systems: []string{setSystem, httpSystem, redisSystem, natsSystem}},
		{rows: "get-64", systems: []string{httpSystem, redisSystem, natsSystem}},
		{rows: "floor-1"},
		{rows: "floor-64"},
		{rows: "memory", systems: []string{httpSystem, redisSystem}},
		{rows: "start", systems: []string{httpSystem, redisSystem, natsSystem}},
		{rows: "start-large", maxRounds: 2},

		{rows: "strong-put-1-64b"},
		{rows: "strong-*-64-64b"},
		{rows: "strong-put-256-*", systems: embedded},
		{rows: "strong-get-16-64b", systems: embedded},
		{rows: "strong-put-1-4096b", systems: embedded},
		{rows: "strong-get-64-4096b", systems: embedded},

		{rows: "resp-[gs]et-1"},
		{rows: "function-hot-64", systems: []string{strongHTTPSystem, etcdGRPCSystem}, maxRounds: 3},
		{rows: "replica-lag"},
		{rows: "shards-put-16", maxRounds: 1},
	}
}

func (s selection) contains(t trial) bool {
	return matches(s.rows, t.Row) && (s.systems == nil || slices.Contains(s.systems, t.System))
}

// asPublished returns the trial with its published number of rounds, and whether it is published.
func (t trial) asPublished() (trial, bool) {
	for _, s := range publishedSet() {
		if s.contains(t) {
			if s.maxRounds > 0 {
				t.maxRounds = s.maxRounds
			}
			return t, true
		}
	}
	return t, false
}

func publishedTrials(o options) (trials []trial) {
	for _, t := range allTrials(o) {
		if t, ok := t.asPublished(); ok {
			trials = append(trials, t)
		}
	}
	return trials
}
