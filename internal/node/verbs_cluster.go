package node

import (
	"context"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// Members implements the method of kvnode.Node.
func (n *Node) Members(ctx context.Context) ([]kv.Member, error) { return n.Strong.Members(ctx) }

// Forget implements the method of kvnode.Node.
func (n *Node) Forget(ctx context.Context, member string) error {
	if err := n.Content.CheckForget(ctx, member); err != nil {
		return err
	}
	return n.ForceForget(ctx, member)
}

// ForceForget implements the method of kvnode.Node.
func (n *Node) ForceForget(ctx context.Context, member string) error {
	hadSeat, err := n.Strong.RemoveSeat(ctx, member)
	if err != nil {
		return err
	}
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return err
	}
	members, _ := e.Members(ctx) // if this fails, so does the next call
	if err = e.Forget(ctx, member); hadSeat && errors.Is(err, kv.ErrNoMember) {
		return nil // the engine had already forgotten it after ForgetAfter; only its seat was left
	}
	switch i := slices.IndexFunc(members, func(m kv.Member) bool { return m.Name == member || m.Route == member }); {
	case i >= 0 && err == nil:
		n.Strong.Waive(members[i].Route)
	case i < 0 && errors.Is(err, kv.ErrNoMember) && n.Strong.Waive(member):
		return nil
	}
	return err
}

// Voters implements the method of kvnode.Node.
func (n *Node) Voters(ctx context.Context) (kv.Voters, error) { return n.Strong.Voters(ctx) }

// SetVoters implements the method of kvnode.Node.
func (n *Node) SetVoters(ctx context.Context, names []string) error {
	return n.Strong.SetVoters(ctx, names)
}

// Recover implements the method of kvnode.Node.
func (n *Node) Recover(ctx context.Context, lost []string) (kv.Recovery, error) {
	return n.Strong.Recover(ctx, lost)
}

// Adopt implements the method of kvnode.Node.
func (n *Node) Adopt(ctx context.Context) ([]kv.RestoredTable, error) {
	return n.Strong.Adopt(ctx)
}
