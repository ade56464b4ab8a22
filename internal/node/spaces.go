package node

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/member"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

// spacesHost implements spaces.Node.
type spacesHost struct{ node *Node }

// startSpaces returns a function that stops them, and may be called more than once.
func (n *Node) startSpaces() (stop func()) {
	registry := n.credentials.Users.Spaces()
	if registry == nil {
		return func() {}
	}
	untrack := n.memory.Track(memlimit.Indexes, registry.Bytes)
	stopTasks := registry.Start(spacesHost{n}, n.cfg.Logger.With("node", n.cfg.Name))
	return sync.OnceFunc(func() {
		stopTasks()
		untrack()
	})
}

// addSpacesStatus adds the issuers whose spaces need an operator.
func (n *Node) addSpacesStatus(ctx context.Context, status *kv.Status) {
	for _, s := range n.credentials.Users.Spaces().Services() {
		if s.HasFullShare() {
			status.FullNewAccounts = append(status.FullNewAccounts, s.Issuer)
		}
		problem := health.SpacesWithoutMembers
		switch err := s.Problem(ctx); {
		case errors.Is(err, spaces.ErrRenamedIssuer):
			problem = health.SpacesOfRenamedIssuer
		case !errors.Is(err, spaces.ErrMissingTable):
			continue
		}
		if status.UnavailableSpaces == nil {
			status.UnavailableSpaces = map[string]string{}
		}
		status.UnavailableSpaces[s.Issuer] = problem
	}
}

func (h spacesHost) Now() time.Time { return h.node.clock.Now() }

// member never waits for the node to become ready.
func (h spacesHost) member() (*member.Member, error) {
	if m := h.node.Strong.Running(); m != nil {
		return m, nil
	}
	e := h.node.Engine()
	if isReady := e != nil && e.Ready(); isReady && !h.node.Strong.InUse(e) {
		return nil, kv.ErrNoTable
	}
	return nil, kv.ErrNotReady
}

func (h spacesHost) Snapshot(ctx context.Context, table string) (spaces.Snapshot, error) {
	m, err := h.member()
	if err != nil {
		return nil, err
	}
	view, err := m.FeedView(ctx)
	if err != nil {
		return nil, err
	}
	state := view.State()
	if state.Staleness == kv.Forever && !h.node.Strong.IsResumed(m) {
		// A node without a disk has refused a removed member, and restarts. While its new replica catches up, that
		// passes through states in which the member is still there.
		view.Close()
		return nil, kv.ErrNotReady
	}
	s := &membersSnapshot{view: view, member: m, position: spaces.Position{Replica: m, Version: state.Version}}
	isUsable := func(t feed.Table) bool {
		return t.Name == table && !kinds.Has(t.Options, kinds.ManyValues|kinds.TypedValues|kinds.Forwarded)
	}
	if i := slices.IndexFunc(view.Tables(), isUsable); i >= 0 {
		s.table = view.Tables()[i]
		s.position.Epoch = fmt.Sprintf("%x.%x", state.History, s.table.ID)
	}
	return s, nil
}

// CatchUp fails at once without a leader, so that a node that is cut off opens feeds and answers pushes without a delay.
func (h spacesHost) CatchUp(ctx context.Context) error {
	m, err := h.member()
	if err != nil {
		return err
	}
	return m.CatchUp(ctx)
}

func (h spacesHost) Transact(ctx context.Context, do func(spaces.Tx) error) error {
	m, err := h.member()
	if err != nil {
		return err
	}
	err = m.Transact(ctx, strong.TxOptions{}, func(tx *tables.Tx) error { return do(tx) })
	return withoutNodeNames(err)
}

// withoutNodeNames replaces the errors that name nodes, which end users must not learn.
func withoutNodeNames(err error) error {
	const step = "try again later; see 'kvnode cluster health'"
	switch {
	case errors.Is(err, kv.ErrOutcomeUnknown):
		return err
	case errors.Is(err, kv.ErrDiskFull):
		return fmt.Errorf("%w: %s", kv.ErrDiskFull, step)
	case errors.Is(err, kv.ErrMemoryFull):
		return fmt.Errorf("%w: %s", kv.ErrMemoryFull, step)
	case errors.Is(err, kv.ErrNoQuorum):
		return fmt.Errorf("%w: spaces need a majority of the nodes: %s", kv.ErrNoQuorum, step)
	}
	return err
}

func (h spacesHost) ErasePrefix(ctx context.Context, table, prefix string) error {
	_, err := h.node.ErasePrefix(ctx, table, prefix, kv.WriteOptions{})
	return err
}

func (h spacesHost) IsErased(names []string, prefix string) (bool, error) {
	e := h.node.Engine()
	if e == nil || !e.Ready() {
		return false, kv.ErrNotReady
	}
	return e.IsErased(names, prefix), nil
}

func (h spacesHost) Keys(ctx context.Context, table, prefix string) iter.Seq2[kv.Entry, error] {
	return h.node.Scan(ctx, table, kv.Query{Prefix: prefix, KeysOnly: true})
}

func (h spacesHost) Names() (self string, all []string, _ error) {
	for _, m := range h.node.MembersWithoutSeats() {
		all = append(all, m.Name)
	}
	if len(all) == 0 || !h.node.Ready() {
		return "", nil, kv.ErrNotReady
	}
	return h.node.cfg.Name, all, nil
}

func (h spacesHost) HasCommonUsers() bool {
	i, members := h.node.current.Load(), h.node.MembersWithoutSeats()
	reached := slices.DeleteFunc(slices.Clone(members), func(m kv.Member) bool { return !m.Self && !m.Connected })
	hasMajority := 2*len(reached) > len(members)
	return hasMajority && i != nil && len(i.userCheck.Mismatches(reached)) == 0
}

// membersSnapshot implements spaces.Snapshot.
type membersSnapshot struct {
	view     feed.StrongView
	member   *member.Member
	table    feed.Table
	position spaces.Position
}

func (s *membersSnapshot) Position() spaces.Position { return s.position }

func (s *membersSnapshot) Close() { s.view.Close() }

func (s *membersSnapshot) Sync(ctx context.Context) error {
	return s.member.Sync(ctx)
}

func (s *membersSnapshot) Changes(after uint64, visit func(*kv.Entry)) error {
	return s.view.Changes(after, map[uint64]feed.Table{s.table.ID: s.table}, func(_, _ uint64, e *kv.Entry) bool {
		visit(e)
		return true
	})
}

func (s *membersSnapshot) Scan(visit func(*kv.Entry)) error {
	return s.view.Scan(s.table, func(e *kv.Entry) bool {
		visit(e)
		return true
	})
}
