package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// trialID names a row on one system.
type trialID struct {
	Row    string `json:"row"`
	System string `json:"system"`
}

// trial is a row on one system.
type trial struct {
	trialID
	row
}

// row is one kind of work.
type row struct {
	section, title string
	// keepsCluster says that all rounds use the same site. Otherwise each gets a new one.
	keepsCluster bool
	// maxRounds, if set, limits the rounds of a slow row.
	maxRounds int
	// pairedWith names the preceding row, if the two are to alternate.
	pairedWith string
	// serverless says that the row starts no other process.
	serverless bool
	measure    func(context.Context, *site) (figures, error)
}

// on returns the trials of the row under its name.
func (r row) on(name string, systems ...string) (trials []trial) {
	for _, system := range systems {
		trials = append(trials, trial{trialID{name, system}, r})
	}
	return trials
}

// usualSize is the size of values in bytes, where a row names no other.
const usualSize = 100

// allTrials are all that there are, in the order of the report.
func allTrials(o options) []trial {
	return slices.Concat(
		loneTrials(o), largeTrials(o), writeTrials(), readTrials(), sizeTrials(), floorTrials(), healTrials(o), lifeTrials(o),
		durableTrials(o), strongTrials(), functionTrials(), replicaTrials(), shardTrials(), respTrials(), documentTrials(o), appTrials(o), shopTrials(o),
	)
}

func loneTrials(o options) []trial {
	const oneCore = "One node in process, one core"
	many := o.keys(1_000_000)
	return slices.Concat(
		load{members: 1, clients: 1, reads: 100, oneCore: true}.row(oneCore, "get").on("core-get", setSystem, putSystem, mapSystem),
		load{members: 1, clients: 1, level: kv.AckLocal, oneCore: true}.row(oneCore, "put, local").on("core-put", setSystem, putSystem, mapSystem),
		load{members: 1, clients: 1, level: kv.AckLocal, oneCore: true, keys: many}.row(oneCore, "put, local, "+counted(many, "key")).on("core-put-large", setSystem, mapSystem),
		load{members: 1, clients: 1, reads: 100, oneCore: true, keys: many}.row(oneCore, "get, "+counted(many, "key")).on("core-get-large", setSystem, mapSystem),
		load{members: 1, clients: 50, reads: 100}.row("One node over the network", "get, 50 connections").on("server-get", httpSystem, redisSystem, natsSystem, etcdSystem),
	)
}

func writeTrials() (trials []trial) {
	for _, level := range kv.AckLevels() {
		for _, n := range []int{1, 64, 256} {
			r := load{members: 3, clients: n, level: level}.row("Writes at three nodes", fmt.Sprintf("%s, %s", level, counted(n, "writer")))
			trials = append(trials, r.on(fmt.Sprintf("put-%s-%d", level, n), writeSystems(level, n)...)...)
		}
	}
	further := row{section: "Each further node", title: "from 2 to 5 nodes, all, 1 writer", keepsCluster: true, measure: furtherNode}
	return append(trials, further.on("further-node", setSystem, httpSystem)...)
}

func writeSystems(level kv.AckLevel, writers int) []string {
	systems := []string{setSystem, redisSystem, httpSystem}
	if level == kv.AckQuorum {
		return append(systems, natsSystem)
	}
	if level != kv.AckAll { // etcd has one level, so it is measured once
		return systems
	}
	systems = append(systems, natsSystem, putSystem, togetherSystem)
	if writers <= 64 {
		systems = append(systems, oneCoreSystem)
	}
	return append(systems, diskSystem, etcdSystem)
}

func readTrials() []trial {
	const section = "Reads and mixed work at three nodes"
	systems := []string{setSystem, redisSystem, httpSystem, natsSystem, etcdSystem}
	return slices.Concat(
		load{members: 3, clients: 1, reads: 100}.row(section, "get, 1 reader").on("get-1", systems...),
		load{members: 3, clients: 64, reads: 100}.row(section, "get, 64 readers").on("get-64", systems...),
		load{members: 3, clients: 64, reads: 50, level: kv.AckAll}.row(section, "50 % gets (YCSB A), 64 clients").on("ycsb-a", systems...),
		load{members: 3, clients: 64, reads: 95, level: kv.AckAll}.row(section, "95 % gets (YCSB B), 64 clients").on("ycsb-b", systems...),
	)
}

func sizeTrials() (trials []trial) {
	for _, size := range []int{16, 1 << 10, 8 << 10, 64 << 10} {
		r := load{members: 3, clients: 64, level: kv.AckAll, size: size}.row("Sizes of values: three nodes, 64 writers, all", counted(size, "byte"))
		trials = append(trials, r.on(fmt.Sprintf("size-%d", size), setSystem, redisSystem, httpSystem, natsSystem, etcdSystem)...)
	}
	return trials
}

func floorTrials() []trial {
	return slices.Concat(
		floor{clients: 1}.row("a round trip").on("floor-1", tcpSystem, busSystem, netHTTPSystem),
		floor{clients: 50}.row("50 connections").on("floor-50", tcpSystem, netHTTPSystem),
		floor{clients: 64}.row("64 callers").on("floor-64", busSystem, restSystem, restApartSystem),
	)
}

func healTrials(o options) []trial {
	plain, conflicts := heal{keys: o.keys(100_000)}.row(), heal{keys: o.keys(100_000), handler: unionInC()}.row()
	conflicts.pairedWith = "heal-plain"
	trials := slices.Concat(plain.on("heal-plain", togetherSystem), conflicts.on("heal-conflicts", togetherSystem), threeWayHealTrials(o))
	for _, h := range handlers() {
		trials = append(trials, heal{keys: o.keys(3_000), handler: h}.row().on("handler-"+h.example, togetherSystem)...)
	}
	return append(trials, noConflictTrials()...)
}

func lifeTrials(o options) []trial {
	const arriving = "Starting and joining"
	systems := []string{httpSystem, redisSystem, natsSystem, etcdSystem}
	many, some, few := stock(o.keys(1_000_000)), stock(o.keys(300_000)), stock(o.keys(100_000))
	memory := row{section: "Memory beyond key and value", title: "one node, " + many.String(), maxRounds: 1, measure: many.memory}
	idle := row{section: "Idle", title: "each of three nodes, " + few.String(), keepsCluster: true, measure: few.idle}
	return slices.Concat(
		memory.on("memory", systems...), idle.on("idle", systems...),
		row{section: arriving, title: "one node, start to first put (kvnode with `--ready-wait 1ms`; the default adds 3 s)", measure: firstPut}.on("start", httpSystem, redisSystem, natsSystem, diskSystem, etcdSystem),
		row{section: arriving, title: "one node reads " + many.String() + " from disk", keepsCluster: true, maxRounds: 3, measure: many.restart}.on("start-large", diskSystem),
		row{section: arriving, title: "an empty node takes " + some.String() + " from one node", maxRounds: 5, measure: some.join}.on("join", httpSystem, redisSystem, etcdSystem),
		row{section: arriving, title: "an empty node takes " + many.String() + " from one node", maxRounds: 3, measure: many.join}.on("join-large", httpSystem),
	)
}
