package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/kvnode/kvnode/kv"
)

// natsCluster has a JetStream key-value bucket with a replica at each server: in memory, or in files that are
// synced for each write. As with etcd, member 0 is the leader, and its clients share a connection, which batches their requests.
type natsCluster struct {
	site    *site
	routes  []string
	clients []jetstream.JetStream
	buckets []jetstream.KeyValue
}

// grow creates the bucket with the last member, because JetStream cannot grow from a lone server.
func (c *natsCluster) grow(ctx context.Context) error {
	for len(c.routes) < c.site.planned {
		route, err := c.site.ports.reserve()
		if err != nil {
			return err
		}
		c.routes = append(c.routes, "nats://"+route)
	}
	if err := c.start(ctx); err != nil || len(c.clients) < c.site.planned {
		return err
	}
	// Requests are not answered during an election. The timeout grows for the sake of slow machines.
	began := time.Now()
	return c.site.await(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, max(100*time.Millisecond, time.Since(began)/4))
		defer cancel()
		return c.openBucket(ctx)
	})
}

func (c *natsCluster) start(ctx context.Context) error {
	addr, err := c.site.ports.reserve()
	if err != nil {
		return err
	}
	name := fmt.Sprint("n", len(c.clients))
	// No flag sets the interval, which applies only to buckets in files.
	config := filepath.Join(c.site.dir, name+".conf")
	settings := fmt.Appendf(nil, "jetstream { store_dir: %q, sync_interval: always }\n", filepath.Join(c.site.dir, name))
	if err := os.WriteFile(config, settings, 0o600); err != nil {
		return err
	}
	args := []string{"--config", config, "--name", name, "--addr", loopback, "--port", portOf(addr)}
	if len(c.routes) > 1 {
		args = append(args, "--cluster_name", table, "--cluster", c.routes[len(c.clients)],
			"--routes", strings.Join(c.routes, ","))
	}
	if err := c.site.serve(ctx, addr, c.site.Programs.NATS, args...); err != nil {
		return err
	}
	conn, err := nats.Connect(addr, nats.NoReconnect(), nats.Timeout(c.site.Timeout))
	if err != nil {
		return err
	}
	client, err := jetstream.New(conn)
	c.clients = append(c.clients, client)
	return err
}

func (c *natsCluster) openBucket(ctx context.Context) error {
	cfg := jetstream.KeyValueConfig{Bucket: table, Storage: jetstream.MemoryStorage, Replicas: len(c.clients)}
	if c.site.System == syncedNATSSystem {
		cfg.Storage = jetstream.FileStorage
	}
	if _, err := c.clients[0].CreateKeyValue(ctx, cfg); err != nil {
		return err
	}
	stream, err := c.clients[0].Stream(ctx, "KV_"+table)
	if err != nil {
		return err
	}
	c.buckets = make([]jetstream.KeyValue, len(c.clients))
	for i, client := range c.clients {
		if c.buckets[i], err = client.KeyValue(ctx, table); err != nil {
			return err
		}
		if i > 0 && client.Conn().ConnectedServerName() == stream.CachedInfo().Cluster.Leader {
			c.buckets[0], c.buckets[i] = c.buckets[i], c.buckets[0]
		}
	}
	return nil
}

// put waits until a majority has the write: JetStream has no other level.
func (c *natsCluster) put(ctx context.Context, key string, value []byte, _ kv.AckLevel) error {
	_, err := c.buckets[0].Put(ctx, key, value)
	return err
}

// get asks a member, which may let any replica answer.
func (c *natsCluster) get(ctx context.Context, member int, key string) ([]byte, error) {
	e, err := c.buckets[member].Get(ctx, key)
	if err != nil {
		return nil, err
	}
	return e.Value(), nil
}

func (c *natsCluster) fill(ctx context.Context, batch []kv.KV) (err error) {
	acks := make([]jetstream.PubAckFuture, len(batch))
	for i, e := range batch {
		if acks[i], err = c.clients[0].PublishAsync("$KV."+table+"."+e.Key, e.Value); err != nil {
			return err
		}
	}
	for _, ack := range acks {
		select {
		case <-ack.Ok():
		case err := <-ack.Err():
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	// Followers learn from the next write that these are committed.
	return c.put(ctx, batch[0].Key, batch[0].Value, kv.AckQuorum)
}

func (c *natsCluster) count(ctx context.Context, member int) (int, error) {
	status, err := c.buckets[member].Status(ctx)
	if err != nil {
		return 0, err
	}
	return int(status.Values()), nil
}
