package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/readreplica"
	"github.com/kvnode/kvnode/rest"
)

// numCores is the number of nodes that read replicas follow.
const numCores = 3

// replicaCluster has numCores nodes. Its further members are read replica processes.
type replicaCluster struct {
	kvnodeCluster

	replicas []*rest.Client
}

func (c *replicaCluster) grow(ctx context.Context) error {
	if len(c.clients) < numCores {
		return c.kvnodeCluster.grow(ctx)
	}
	addr, err := c.site.ports.reserve()
	if err != nil {
		return err
	}
	client, err := rest.NewClient(addr)
	if err != nil {
		return err
	}
	args := []string{"start", "--name", fmt.Sprint("r", len(c.replicas)), "--http", addr, "--follow", c.clients[0].Addr()}
	if err := c.site.serve(ctx, addr, c.site.Programs.KVNode, args...); err != nil {
		return err
	}
	c.replicas = append(c.replicas, client)
	return c.site.await(ctx, func() error {
		status, err := client.Status(ctx)
		if err == nil && !status.Ready {
			return errors.New("the replica is not ready")
		}
		return err
	})
}

func (c *replicaCluster) get(ctx context.Context, member int, key string) ([]byte, error) {
	if member < numCores {
		return c.kvnodeCluster.get(ctx, member, key)
	}
	return c.replicas[member-numCores].Value(ctx, table, key)
}

// embed opens a replica in this process, and waits for its copy. It lives as long as the worker.
func (c *replicaCluster) embed(ctx context.Context, onEvent func(readreplica.Event)) (*readreplica.Replica, error) {
	r, err := readreplica.Open(readreplica.Config{Cores: []string{c.clients[0].Addr()}, Tables: []string{table}, OnEvent: onEvent})
	if err != nil {
		return nil, err
	}
	return r, r.AwaitReady(ctx)
}

// rawFeed is a feed whose frames are not applied, so that hundreds fit on the cores' machine.
type rawFeed struct {
	io.ReadCloser

	core *rest.Client
	id   string
}

// openFeed opens a feed at a core, and reads it to the end of the catch-up.
func (c *replicaCluster) openFeed(ctx context.Context, core int) (f rawFeed, err error) {
	if f.core, err = rest.NewClient(c.clients[core].Addr()); err != nil {
		return f, err
	}
	if f.ReadCloser, err = f.core.OpenFeed(ctx, feed.Request{Tables: feed.Selection{table}}); err != nil {
		return f, err
	}
	for frames := feed.NewDecoder(f); ; {
		frame, err := frames.Next()
		if err != nil {
			return f, errors.Join(err, f.Close())
		}
		if frame.Feed != "" {
			f.id = frame.Feed
		}
		if n := len(frame.Sections); n > 0 && frame.Sections[n-1].Kind == feed.Synced {
			return f, nil
		}
	}
}

// withFeeds runs work while feeds, spread over the cores, discard their frames and sync every
// second. It fails if one of them ends.
func (c *replicaCluster) withFeeds(ctx context.Context, count int, work func() error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var opening errgroup.Group
	opening.SetLimit(32)
	feeds := make([]rawFeed, count)
	for i := range feeds {
		opening.Go(func() (err error) {
			feeds[i], err = c.openFeed(ctx, i%numCores)
			return err
		})
	}
	if err := opening.Wait(); err != nil {
		return err
	}
	for i, f := range feeds { // the goroutines end with ctx
		go func() { cancel(f.discard()) }()
		go func() { cancel(f.keepSyncing(ctx, time.Duration(i)*time.Second/time.Duration(count))) }()
	}
	return errors.Join(work(), context.Cause(ctx))
}

func (f rawFeed) discard() error {
	for buffer := make([]byte, 64<<10); ; {
		if _, err := f.Read(buffer); err != nil {
			return errors.Join(fmt.Errorf("a feed has ended: %w", err), f.Close())
		}
	}
}

func (f rawFeed) keepSyncing(ctx context.Context, delay time.Duration) error {
	for id := uint64(1); pause(ctx, delay) == nil; id, delay = id+1, time.Second {
		if err := f.core.SyncFeed(ctx, f.id, feed.Sync{ID: id}); err != nil {
			return fmt.Errorf("sync a feed: %w", err)
		}
	}
	return ctx.Err()
}
