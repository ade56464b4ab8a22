// Package resttest provides a gateway.Node for tests of the HTTP server, its client and the command
// line. It is a real single-node engine, ready when New returns. States that such an engine cannot
// reach quickly can be faked: errors, other members and a journal of conflicts.
package resttest

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/node/router/eventualkind"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/sync/feed/replicapage"
	"github.com/kvnode/kvnode/kv"
)

// Store is a node without a network. It is safe for concurrent use.
type Store struct {
	*engine.Engine
	beyondEngine

	log *engine.Log

	mu sync.Mutex // guards the fields below
	// unready makes the node appear not ready. peer is then its ready peer, if any.
	unready   bool
	peer      string
	failure   error
	conflicts []kv.Conflict
	members   []kv.Member
	watches   int
	// watched is closed and replaced whenever a watch begins or ends.
	watched chan struct{}
}

var _ gateway.Node = (*Store)(nil)

// New returns a ready store without tables. It is closed when the test ends.
func New(t interface{ Cleanup(end func()) }) *Store {
	cfg := engine.DefaultConfig()
	cfg.Name, cfg.Actor = "a", clock.ActorFrom([clock.ActorSize]byte{1, 2, 3, 4})
	cfg.HTTP, cfg.Route = "127.0.0.1:7070", "127.0.0.1:6222"
	e, err := engine.Open(cfg, noPeers{}, resolver{})
	if err == nil {
		err = e.AwaitReady(context.Background())
	}
	if err != nil {
		panic(fmt.Sprintf("resttest: an engine that is alone: %s", err))
	}
	t.Cleanup(func() { _, _ = e.Close() })
	return &Store{Engine: e, log: engine.NewLog(), watched: make(chan struct{})}
}

// noPeers is the network of a standalone node.
type noPeers struct{}

func (noPeers) Broadcast(int, []byte) error                        { return nil }
func (noPeers) Send(string, int, []byte) error                     { return nil }
func (noPeers) Listen(func(from string, lane int, payload []byte)) {}
func (noPeers) SetRoutes([]string) error                           { return nil }

// SetReady sets whether the node appears ready, and which ready peer it names; "" means none.
func (s *Store) SetReady(ready bool, peer string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unready, s.peer = !ready, peer
}

// Ready implements gateway.Node.
func (s *Store) Ready() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.unready
}

// AwaitReady implements gateway.Node. It does not wait.
func (s *Store) AwaitReady(context.Context) error {
	if !s.Ready() {
		return kv.ErrNotReady
	}
	return nil
}

// ReadyPeer implements gateway.Node.
func (s *Store) ReadyPeer() (string, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.peer, s.peer != ""
}

// ReadReplicas implements kv.ReadReplicaLister. The store serves no feed, so it has none.
func (*Store) ReadReplicas(context.Context) ([]kv.ReadReplica, error) { return nil, nil }

// Sites implements kv.SiteLister.
func (s *Store) Sites(context.Context) ([]kv.SiteStatus, error) { return s.Engine.Sites(), nil }

// AcceptCluster implements kv.ClusterAccepter.
func (s *Store) AcceptCluster(ctx context.Context) error { return s.Engine.AcceptCluster(ctx) }

// Fail makes Tables and Put return err, until it is called with nil.
func (s *Store) Fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure = err
}

func (s *Store) fails() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

// Tables implements gateway.Node.
func (s *Store) Tables(ctx context.Context) ([]kv.TableInfo, error) {
	if err := s.fails(); err != nil {
		return nil, err
	}
	return s.Engine.Tables(ctx)
}

// Put implements gateway.Node.
func (s *Store) Put(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	if err := s.fails(); err != nil {
		return kv.Written{}, err
	}
	return s.Engine.Put(ctx, table, kvs, eventualkind.WithOptions(o))
}

// Delete implements gateway.Node.
func (s *Store) Delete(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error) {
	return s.Engine.Delete(ctx, table, keys, eventualkind.WithOptions(o))
}

// DeleteMatching implements gateway.Node.
func (s *Store) DeleteMatching(ctx context.Context, table string, p kv.Pattern, o kv.WriteOptions) (int, error) {
	return s.Engine.DeleteMatching(ctx, table, p, eventualkind.WithOptions(o))
}

// Incr implements gateway.Node.
func (s *Store) Incr(ctx context.Context, table, key string, by int64, o kv.WriteOptions) (kv.Counted, error) {
	return s.Engine.Incr(ctx, table, key, by, eventualkind.WithOptions(o))
}

// Expire implements gateway.Node.
func (s *Store) Expire(ctx context.Context, table, key string, ttl time.Duration, o kv.WriteOptions) (kv.Written, error) {
	return s.Engine.Expire(ctx, table, key, ttl, eventualkind.WithOptions(o))
}

// IsPlainTable implements gateway.Node.
func (s *Store) IsPlainTable(ctx context.Context, table string) (bool, error) {
	info, err := s.Table(ctx, table)
	return err == nil && kinds.IsPlain(info.Options), err
}

// IsStatusOK implements gateway.Node.
func (s *Store) IsStatusOK(context.Context) bool { return s.Ready() }

// MembersWithoutSeats implements gateway.Node.
func (s *Store) MembersWithoutSeats() []kv.Member {
	members, _ := s.Members(context.Background()) // it neither waits nor fails
	return members
}

// ReadReplicaPage implements gateway.Node.
func (*Store) ReadReplicaPage(_ context.Context, q kv.ReadReplicaQuery) (kv.ReadReplicaPage, error) {
	return replicapage.Cut(nil, q)
}

// The engine has other methods of these names, which only a node can call.

// CallCommand implements gateway.Node.
func (*Store) CallCommand(context.Context, string, kv.FunctionCall, kv.WriteOptions) (kv.FunctionResult, error) {
	return kv.FunctionResult{}, gateway.ErrNotImplemented
}

// CallQuery implements gateway.Node.
func (*Store) CallQuery(context.Context, string, kv.FunctionCall) (kv.FunctionResult, error) {
	return kv.FunctionResult{}, gateway.ErrNotImplemented
}

// Erase implements gateway.Node.
func (*Store) Erase(context.Context, string, []string, kv.WriteOptions) (kv.Written, error) {
	return kv.Written{}, gateway.ErrNotImplemented
}

// ErasePrefix implements gateway.Node.
func (*Store) ErasePrefix(context.Context, string, string, kv.WriteOptions) (int, error) {
	return 0, gateway.ErrNotImplemented
}

// EraseTable implements gateway.Node.
func (*Store) EraseTable(context.Context, string) error { return gateway.ErrNotImplemented }

// PlanRecovery implements gateway.Node.
func (*Store) PlanRecovery(context.Context, *lost.Entry) (lost.Recovery, error) {
	return lost.Recovery{}, gateway.ErrNotImplemented
}

// AddMember adds a fake member to those that the store reports.
func (s *Store) AddMember(m kv.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.members = append(s.members, m)
}

// Members implements gateway.Node.
func (s *Store) Members(ctx context.Context) ([]kv.Member, error) {
	members, err := s.Engine.Members(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range members {
		members[i].Ready = !s.unready
	}
	return append(members, s.members...), err
}

// Status implements gateway.Node.
func (s *Store) Status(ctx context.Context) (kv.Status, error) {
	status, err := s.Engine.Status(ctx)
	if err != nil {
		return status, err
	}
	status.Ready = s.Ready()
	status.Members, err = s.Members(ctx)
	return status, err
}

// Forget implements gateway.Node.
func (s *Store) Forget(ctx context.Context, member string) error {
	s.mu.Lock()
	known := len(s.members)
	s.members = slices.DeleteFunc(s.members, func(m kv.Member) bool { return m.Name == member })
	added := len(s.members) < known
	s.mu.Unlock()
	if added {
		return nil
	}
	return s.Engine.Forget(ctx, member)
}

// ForceForget implements gateway.Node.
func (s *Store) ForceForget(ctx context.Context, member string) error { return s.Forget(ctx, member) }

// Watch implements gateway.Node.
func (s *Store) Watch(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Change, error] {
	changes := s.Engine.Watch(ctx, table, p)
	s.countWatches(1)
	end := sync.OnceFunc(func() { s.countWatches(-1) })
	context.AfterFunc(ctx, end)
	return func(yield func(kv.Change, error) bool) {
		defer end()
		changes(yield)
	}
}

func (s *Store) countWatches(more int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watches += more
	close(s.watched)
	s.watched = make(chan struct{})
}

// AwaitWatchers returns when exactly n watches are running, or with the error of ctx.
func (s *Store) AwaitWatchers(ctx context.Context, n int) error {
	for {
		s.mu.Lock()
		running, changed := s.watches, s.watched
		s.mu.Unlock()
		if running == n {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Say adds a line to the handler log, as if a handler had printed it.
func (s *Store) Say(line kv.LogLine) { s.log.Add(line) }

// HandlerLog implements gateway.Node.
func (s *Store) HandlerLog(ctx context.Context, plugin string, follow bool) iter.Seq2[kv.LogLine, error] {
	if plugin == "" {
		return s.log.Lines(ctx, follow, func(kv.LogLine) bool { return true })
	}
	named, err := s.Plugin(ctx, plugin)
	if err != nil {
		return func(yield func(kv.LogLine, error) bool) { yield(kv.LogLine{}, err) }
	}
	return s.log.Lines(ctx, follow, func(line kv.LogLine) bool {
		return slices.ContainsFunc(named, func(p kv.PluginInfo) bool { return p.SHA256 == line.SHA256 })
	})
}
