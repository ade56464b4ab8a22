package kvnode

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/kvnode/kvnode/bus"
)

// pollInterval is the time between two checks of a node's status.
const pollInterval = 20 * time.Millisecond

// Lab is a whole cluster in one process, for demonstrations and for testing programs that embed a
// node. Its nodes are connected by real NATS routes on loopback, which can be cut and healed. All
// methods are safe for concurrent use.
type Lab struct {
	links *bus.Links
	nodes map[string]*Node
	cache string
}

// OpenLab starts nodes with these names, all joining the first, and waits until they are ready and
// connected. configure, if not nil, may change each node's configuration before it starts.
func OpenLab(ctx context.Context, names []string, configure func(*Config)) (*Lab, error) {
	cache, err := os.MkdirTemp("", "kvnode-lab-")
	if err != nil {
		return nil, fmt.Errorf("a folder for compiled handlers: %w", err)
	}
	lab := &Lab{links: bus.NewLinks(), nodes: map[string]*Node{}, cache: cache}
	configs, secret := make([]Config, len(names)), ""
	for i, name := range names {
		cfg := DefaultConfig()
		cfg.Name, cfg.Cluster = name, "lab"
		cfg.HTTP, cfg.Route, cfg.CacheDir = "127.0.0.1:0", "127.0.0.1:0", cache
		cfg.WrapBus = func(c bus.Config) bus.Config { return lab.links.Wrap(name, c) }
		if i > 0 {
			cfg.Join = []string{lab.links.Addr(names[0])}
		}
		if configure != nil {
			configure(&cfg)
		}
		if cfg.UsersFile != "" {
			secret = rand.Text() // the routes of such a node need one
		}
		configs[i] = cfg
	}
	for i, name := range names {
		n, err := open(ctx, configs[i], secret)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("node %s: %w", name, err), lab.Close(context.WithoutCancel(ctx)))
		}
		lab.nodes[name] = n
	}
	if err := lab.AwaitWhole(ctx); err != nil {
		return nil, errors.Join(err, lab.Close(context.WithoutCancel(ctx)))
	}
	return lab, nil
}

// Node returns a node by name, or nil if there is none.
func (l *Lab) Node(name string) *Node { return l.nodes[name] }

// Cut silently drops all traffic between nodes of different groups, in both directions.
func (l *Lab) Cut(groups ...[]string) { l.links.Cut(groups...) }

// Delay gives the traffic between nodes of different groups a round-trip time, as between regions.
// Zero removes the delay.
func (l *Lab) Delay(roundTrip time.Duration, groups ...[]string) {
	l.links.Delay(roundTrip, 0, groups...)
}

// Heal undoes every Cut.
func (l *Lab) Heal() { l.links.Heal() }

// AwaitWhole waits until every node is ready and connected to all others. Writes made during a
// split may still be in transit; they have arrived once all nodes report the same Status.Digest.
func (l *Lab) AwaitWhole(ctx context.Context) error {
	for name := range l.nodes {
		if err := l.AwaitPeers(ctx, name, len(l.nodes)-1); err != nil {
			return err
		}
	}
	return nil
}

// AwaitPeers waits until a node is ready and connected to exactly this many ready peers.
func (l *Lab) AwaitPeers(ctx context.Context, name string, peers int) error {
	n := l.nodes[name]
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		if s, err := n.Status(ctx); err == nil && s.Ready && numReadyPeers(s) == peers {
			return nil
		}
		select {
		case <-tick.C:
		case <-partsOf(n).Done():
			return fmt.Errorf("node %s has stopped: %w", n.cfg.Name, ErrClosed)
		case <-ctx.Done():
			return fmt.Errorf("node %s: %w", n.cfg.Name, ctx.Err())
		}
	}
}

// numReadyPeers counts the other members that are connected and ready.
func numReadyPeers(s Status) (n int) {
	for _, m := range s.Members {
		if !m.Self && m.Connected && m.Ready {
			n++
		}
	}
	return n
}

// Close stops all nodes and the links between them.
func (l *Lab) Close(ctx context.Context) error {
	var errs []error
	for _, n := range l.nodes {
		errs = append(errs, n.Close(ctx))
	}
	l.links.Close()
	return errors.Join(append(errs, os.RemoveAll(l.cache))...)
}
