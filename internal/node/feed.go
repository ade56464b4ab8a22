package node

import (
	"context"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/node/nodesource"
	"github.com/kvnode/kvnode/internal/node/registry"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/internal/sync/feed/replicapage"
	"github.com/kvnode/kvnode/kv"
)

// ReadReplicas implements the method of kvnode.Node.
func (n *Node) ReadReplicas(ctx context.Context) ([]kv.ReadReplica, error) {
	i, err := n.incarnation(ctx)
	if err != nil {
		return nil, err
	}
	replicas, err := i.replicas.Replicas(ctx)
	if err != nil {
		return nil, err
	}
	now := i.engine.Time()
	engine.ViewWriters(i.engine, func(w push.Writers) { replicas = registry.WithReceipts(replicas, w, now) })
	return replicas, nil
}

// ReadReplicaPage implements the method of kvnode.Node.
func (n *Node) ReadReplicaPage(ctx context.Context, q kv.ReadReplicaQuery) (kv.ReadReplicaPage, error) {
	after, limit, err := replicapage.Parse(q)
	if err != nil {
		return kv.ReadReplicaPage{}, err
	}
	i, err := n.incarnation(ctx)
	if err != nil {
		return kv.ReadReplicaPage{}, err
	}
	replicas, err := i.replicas.Replicas(ctx)
	if err != nil {
		return kv.ReadReplicaPage{}, err
	}
	now := i.engine.Time()
	engine.ViewWriters(i.engine, func(w push.Writers) { replicas = registry.WithReceiptsForPage(replicas, w, now, after, limit) })
	return replicapage.Cut(replicas, q)
}

// openFeed prepares an incarnation to serve and list read replicas. With an external NATS the
// registry opens its port only on demand, because the node's account there may not allow further
// subjects or connections.
func (i *incarnation) openFeed(n *Node) error {
	source := nodesource.Source{ClusterName: n.cfg.Cluster, Engine: i.engine, StrongView: n.Strong.FeedView, Sums: nodesource.NewSumCache(n.memory)}
	i.publisher = publisher.New(publisher.Config{Source: source, Devices: source, Metrics: &n.Metrics.Feed, Memory: n.memory, Erasures: n.erasureVersion})
	i.replicas = registry.New(registry.Config{
		Core: n.cfg.Name, Publisher: i.publisher, Members: source.Members, ForgetAfter: n.cfg.Engine.ForgetDevicesAfter,
		OpenPort: func() (registry.Port, error) { return i.bus.Port(registry.PortName) },
	})
	i.tasks.Go(func() {
		defer n.memory.Track(memlimit.Network, source.Sums.Bytes)()
		i.replicas.Run(i.engine.Done())
	})
	if n.cfg.Bus.URL != "" {
		return nil
	}
	return i.replicas.Listen()
}
