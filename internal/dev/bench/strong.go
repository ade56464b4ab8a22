package main

import (
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// strongPrefix begins the names of the rows that compare strong tables with etcd.
const strongPrefix = "strong-"

// strongLoad is a load on a strong table, and the multiple of etcd's figure that it is to reach.
type strongLoad struct {
	load

	metric metric
	bound  float64
}

func strongLoads() (all []strongLoad) {
	for _, size := range []int{64, 4 << 10} {
		of := func(clients, reads int) load {
			return load{members: strongMembers, clients: clients, reads: reads, size: size, level: kv.AckQuorum}
		}
		all = append(all,
			strongLoad{of(1, 0), p50, 1}, strongLoad{of(64, 0), rate, 1.5}, strongLoad{of(256, 0), rate, 2},
			strongLoad{of(16, 100), rate, 2}, strongLoad{of(64, 100), rate, 2},
		)
	}
	return all
}

func (l strongLoad) verb() string {
	if l.reads > 0 {
		return "get"
	}
	return "put"
}

func (l strongLoad) name() string {
	return fmt.Sprintf("%s%s-%d-%db", strongPrefix, l.verb(), l.clients, l.size)
}

func (l strongLoad) title() string {
	return fmt.Sprintf("%s, %s, %s", l.verb(), counted(l.size, "byte"), counted(l.clients, "client"))
}

func strongTrials() (trials []trial) {
	for _, l := range strongLoads() {
		r := l.row("Strong tables: three nodes, synced writes, linearizable reads", l.title())
		trials = append(trials, r.on(l.name(), strongLibSystem, etcdLibSystem, strongHTTPSystem, etcdGRPCSystem)...)
	}
	return trials
}

func strongTargets() (all []target) {
	for _, l := range strongLoads() {
		work := "strong " + l.title()
		all = append(all,
			relativeTarget(l.name(), strongLibSystem, work, l.metric, etcdLibSystem, l.bound),
			relativeTarget(l.name(), strongHTTPSystem, work, l.metric, etcdGRPCSystem, l.bound),
		)
	}
	return all
}
