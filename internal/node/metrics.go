package node

import (
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/model/requeststats"
	"github.com/kvnode/kvnode/internal/node/metrics"
)

func (n *Node) openMetrics() (err error) {
	n.Metrics, err = metrics.NewNode(metrics.NodeParts{
		LogQueue: n.logQueue, Memory: n.memory, Dir: n.dir, Credentials: n.credentials, Functions: n.Functions,
		Strong: n.Strong, Content: n.Content, Redis: n.redis.server, LargeKeys: n.largeKeys,
		Quota: n, KindOf: n.kindOf, Incarnation: n.scrapeIncarnation, IsStatusOK: n.IsStatusOK,
	}, n.cfg.Metrics)
	return err
}

func (n *Node) scrapeIncarnation() (restarts int, _ *metrics.Incarnation) {
	n.mu.Lock()
	restarts, past, i := n.restarts, n.pastTraffic, n.current.Load()
	n.mu.Unlock()
	if i == nil {
		return restarts, nil
	}
	return restarts, &metrics.Incarnation{
		Bus: i.bus, Engine: i.engine, Content: i.contentLink, UserCheck: i.userCheck, HTTP: n.http.Server, Replicas: i.replicas,
		Traffic: i.addTraffic(past), Memory: n.memoryStatus(i.engine), IsExposed: len(n.exposedAddrs(i)) > 0,
	}
}

// addTraffic adds the counts of this incarnation's network to those of earlier ones.
func (i *incarnation) addTraffic(past bus.Stats) bus.Stats {
	for lane, own := range i.bus.Stats() {
		past[lane] = past[lane].Plus(own)
	}
	return past
}

// kindOf returns a table's kind as far as this node knows it. Unlike the router, it never waits.
func (n *Node) kindOf(table string) requeststats.Kind {
	i := n.current.Load()
	if i == nil {
		return requeststats.None
	}
	switch inEngine, isContent, isStrong := i.engine.Classify(table); {
	case isStrong && n.Strong.IsSharded(table):
		return requeststats.Sharded
	case isStrong:
		return requeststats.Strong
	case !inEngine:
		return requeststats.None
	case isContent:
		return requeststats.Content
	}
	return requeststats.Eventual
}
