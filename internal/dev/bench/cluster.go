package main

import (
	"context"
	"slices"

	etcd "go.etcd.io/etcd/client/v3"

	"github.com/kvnode/kvnode/kv"
)

// The systems; internal/dev/bench/README.md describes them.
const (
	setSystem      = "kvnode-set"
	putSystem      = "kvnode-put"
	togetherSystem = "kvnode-together"
	httpSystem     = "kvnode-http"
	oneCoreSystem  = "kvnode-http-1"
	diskSystem     = "kvnode-disc"
	respSystem     = "kvnode-resp"
	redisSystem    = "redis"
	etcdSystem     = "etcd"
	natsSystem     = "nats"
	mapSystem      = "map"
	tcpSystem      = "tcp"
	busSystem      = "bus"
	netHTTPSystem  = "net-http"

	// These sync each write on a majority, and their reads are linearizable.
	strongLibSystem  = "kvnode-strong-lib"
	strongHTTPSystem = "kvnode-strong-http"
	etcdLibSystem    = "etcd-lib"
	etcdGRPCSystem   = "etcd-grpc"

	// These have three nodes, and read replicas as processes or embedded in the client.
	replicaSystem    = "kvnode-replica"
	replicaLibSystem = "kvnode-replica-lib"
)

// cluster is a system with its client. Writes go to member 0. All but grow is safe for concurrent use.
type cluster interface {
	// grow starts one more member, and returns when that serves and has what the others have.
	grow(ctx context.Context) error
	// put waits for the level, or for what is nearest to it. The caller keeps the value.
	put(ctx context.Context, key string, value []byte, level kv.AckLevel) error
	// get reads a member's own copy, linearizably if the system is one of the strong rows.
	get(ctx context.Context, member int, key string) ([]byte, error)
	// fill writes at most fillBatch keys at once.
	fill(ctx context.Context, batch []kv.KV) error
	// count is the number of keys at a member.
	count(ctx context.Context, member int) (int, error)
}

// newCluster returns the cluster of the site's system, still without members.
func newCluster(s *site) cluster {
	switch s.System {
	case redisSystem, syncedRedisSystem:
		return &redisCluster{site: s}
	case etcdSystem: // its cheapest read, and as much as the others promise
		return &etcdCluster{site: s, reading: []etcd.OpOption{etcd.WithSerializable()}}
	case etcdLibSystem, etcdGRPCSystem:
		return &etcdCluster{site: s}
	case strongLibSystem, strongHTTPSystem:
		return &strongCluster{site: s}
	case replicaSystem, replicaLibSystem:
		return &replicaCluster{site: s}
	case respSystem:
		return &respCluster{site: s}
	case natsSystem, syncedNATSSystem:
		return &natsCluster{site: s}
	case memoryApartSystem, plainSystem, plainAllSystem, documentsSystem, historySystem, strongApartSystem:
		return newApartCluster(s)
	case mapSystem:
		return new(shardedMap)
	default:
		return &kvnodeCluster{site: s}
	}
}

// inProcess says whether clients call member 0 of the system without a network.
func inProcess(system string) bool {
	return slices.Contains([]string{setSystem, putSystem, togetherSystem, mapSystem, strongLibSystem, etcdLibSystem}, system)
}

// copiesAt is how many of at most three members have a write that returns at the level.
func copiesAt(level kv.AckLevel, members int) int {
	switch level {
	case kv.AckLocal:
		return 1
	case kv.AckOne, kv.AckQuorum, kv.AckRemote:
		return min(2, members)
	case kv.AckAll:
	}
	return members
}
