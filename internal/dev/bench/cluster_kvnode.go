package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"sync/atomic"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const table = "bench"

var errMemberMissing = errors.New("a member was missing, so writes may have waited for fewer nodes: run it again on a quiet machine")

// kvnodeCluster has nodes that are `kvnode start` processes or, as its system says, embedded.
type kvnodeCluster struct {
	site    *site
	flags   []string // further flags of every process
	routes  []string
	clients []*rest.Client
	// embedded is member 0 if that is in this process; lean says that it is asked by Value and Set.
	embedded *kvnode.Node
	lean     bool
	// hasLostMember stands in for the count of confirmations, which Set does not return.
	hasLostMember atomic.Bool
}

func (c *kvnodeCluster) grow(ctx context.Context) error {
	err := c.add(ctx, false)
	if err == nil && len(c.clients) == 1 {
		_, err = c.clients[0].CreateTable(ctx, table, tableOptionsOf(c.site.System))
	}
	return err
}

// add starts a member, and waits until all know each other.
func (c *kvnodeCluster) add(ctx context.Context, hasDisk bool) error {
	addr, route, err := c.site.ports.reservePair()
	if err != nil {
		return err
	}
	cfg := kvnode.Config{Name: fmt.Sprint("n", len(c.routes)), HTTP: addr, Route: route, Join: c.routes}
	if hasDisk {
		cfg.DataDir = filepath.Join(c.site.dir, cfg.Name)
	}
	if err := c.start(ctx, cfg); err != nil {
		return err
	}
	client, err := rest.NewClient(addr)
	if err != nil {
		return err
	}
	c.routes, c.clients = append(c.routes, route), append(c.clients, client)
	return c.site.await(ctx, func() error { return c.whole(ctx) })
}

func (c *kvnodeCluster) start(ctx context.Context, cfg kvnode.Config) (err error) {
	args := []string{"start", "--name", cfg.Name, "--http", cfg.HTTP, "--route", cfg.Route}
	for _, route := range cfg.Join {
		args = append(args, "--join", route)
	}
	if len(cfg.Join) == 0 { // a first node would otherwise wait for members of an earlier cluster
		args = append(args, "--ready-wait", "1ms")
	}
	if cfg.DataDir != "" {
		args = append(args, "--data", cfg.DataDir)
	}
	if !isOnDisk(c.site.System) {
		args, cfg.Storage = append(args, "--storage", "memory"), kvnode.InMemory
	}
	switch system := c.site.System; {
	case inProcess(system) && c.embedded == nil:
		c.lean, cfg.Events = system != putSystem, c.note
		c.embedded, err = kvnode.Open(context.WithoutCancel(ctx), cfg)
		return err
	case system == togetherSystem:
		_, err = kvnode.Open(context.WithoutCancel(ctx), cfg)
		return err
	case isOnDisk(system):
		args = append(args, "--data", filepath.Join(c.site.dir, cfg.Name))
	}
	return c.site.serve(ctx, cfg.HTTP, c.site.Programs.KVNode, append(args, c.flags...)...)
}

func (c *kvnodeCluster) note(e kvnode.Event) {
	if e.Kind == kvnode.EventMemberDown {
		c.hasLostMember.Store(true)
	}
}

// whole succeeds when every node sees all nodes ready: only then does level all wait for all.
func (c *kvnodeCluster) whole(ctx context.Context) error {
	for i, client := range c.clients {
		status, err := client.Status(ctx)
		if err != nil {
			return err
		}
		ready := 0
		for _, m := range status.Members {
			if m.Ready && (m.Connected || m.Self) {
				ready++
			}
		}
		if !status.Ready || ready != len(c.clients) {
			return fmt.Errorf("member %d sees %d of %d ready", i, ready, len(c.clients))
		}
	}
	return nil
}

func (c *kvnodeCluster) put(ctx context.Context, key string, value []byte, level kv.AckLevel) (err error) {
	var written kv.Written
	switch {
	case c.lean:
		if err = c.embedded.Set(ctx, table, key, value, kv.WithAck(level)); err == nil && c.hasLostMember.Load() {
			return errMemberMissing
		}
		return err
	case c.embedded != nil:
		written, err = c.embedded.Put(ctx, table, []kv.KV{{Key: key, Value: value}}, kv.WithAck(level))
	default:
		written, err = c.clients[0].Put(ctx, table, []kv.KV{{Key: key, Value: value}}, rest.WithAck(level))
	}
	if err != nil {
		return err
	}
	return c.checkCopies(written, level)
}

func (c *kvnodeCluster) checkCopies(written kv.Written, level kv.AckLevel) error {
	if want := copiesAt(level, len(c.clients)); written.Acked < want {
		return fmt.Errorf("%d of %d nodes confirmed", written.Acked, want)
	}
	return nil
}

func (c *kvnodeCluster) get(ctx context.Context, member int, key string) ([]byte, error) {
	switch {
	case member > 0 || c.embedded == nil:
		return c.clients[member].Value(ctx, table, key)
	case c.lean:
		value, _, err := c.embedded.Value(ctx, table, key)
		return value, err
	default:
		e, err := c.embedded.Get(ctx, table, key)
		return e.Value, err
	}
}

func (c *kvnodeCluster) fill(ctx context.Context, batch []kv.KV) (err error) {
	if c.embedded != nil {
		_, err = c.embedded.Put(ctx, table, batch)
	} else {
		_, err = c.clients[0].Put(ctx, table, batch)
	}
	return err
}

func (c *kvnodeCluster) count(ctx context.Context, member int) (int, error) {
	status, err := c.clients[member].Status(ctx)
	return status.Keys, err
}

func (c *kvnodeCluster) liveBytes(ctx context.Context) (float64, error) {
	return liveHeap(c.site.servers[0].log, func() error {
		_, err := fetch(ctx, http.DefaultClient, c.clients[0].Addr()+"/metrics")
		return err
	})
}
