package kvnode

import (
	"context"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

var (
	_ kv.VoterManager      = (*Node)(nil)
	_ kv.Recoverer         = (*Node)(nil)
	_ kv.ForceForgetter    = (*Node)(nil)
	_ kv.ReadReplicaLister = (*Node)(nil)
	_ kv.ReadReplicaPager  = (*Node)(nil)
	_ kv.SiteLister        = (*Node)(nil)
)

// Members lists all known or connected members, including this one, sorted by name.
func (n *Node) Members(ctx context.Context) ([]Member, error) { return partsOf(n).Strong.Members(ctx) }

// Sites describes the sites of the cluster, and whether each is safe to lose; see [kv.SiteLister].
func (n *Node) Sites(ctx context.Context) ([]SiteStatus, error) { return partsOf(n).Sites(ctx) }

// Forget removes a member that is permanently gone, so that nothing waits for it any more. It fails
// with ErrNoMember or ErrMemberConnected, or with ErrUnsupported if the member is a voter and no
// node can take over its vote yet. It fails with ErrContentUnavailable while the member may have the
// last copy of a value of a content table.
//
// member may also be an address of Config.Join at which no member is known. This process can then
// create the first strong table without the consent of the node at that address.
func (n *Node) Forget(ctx context.Context, member string) error {
	if err := partsOf(n).Content.CheckForget(ctx, member); err != nil {
		return err
	}
	return n.ForceForget(ctx, member)
}

// ForceForget is Forget, but accepts that values of content tables are lost with the member.
func (n *Node) ForceForget(ctx context.Context, member string) error {
	hadSeat, err := partsOf(n).Strong.RemoveSeat(ctx, member)
	if err != nil {
		return err
	}
	e, err := partsOf(n).AwaitEngine(ctx)
	if err != nil {
		return err
	}
	members, _ := e.Members(ctx) // if this fails, so does the next call
	if err = e.Forget(ctx, member); hadSeat && errors.Is(err, ErrNoMember) {
		return nil // the engine had already forgotten it after ForgetAfter; only its seat was left
	}
	switch i := slices.IndexFunc(members, func(m Member) bool { return m.Name == member || m.Route == member }); {
	case i >= 0 && err == nil:
		partsOf(n).Strong.Waive(members[i].Route)
	case i < 0 && errors.Is(err, ErrNoMember) && partsOf(n).Strong.Waive(member):
		return nil
	}
	return err
}

// Status describes this node. It also works while the node is not ready.
func (n *Node) Status(ctx context.Context) (Status, error) { return partsOf(n).Status(ctx) }

// ReadyPeer returns the HTTP address of another member that is ready. A node with users returns
// only a member that has the same users.
func (n *Node) ReadyPeer() (string, bool) { return partsOf(n).ReadyPeer() }

// Voters lists the voters and learners of the strong tables; see [kv.VoterManager].
func (n *Node) Voters(ctx context.Context) (kv.Voters, error) { return partsOf(n).Strong.Voters(ctx) }

// SetVoters chooses the voters of the strong tables; see [kv.VoterManager].
func (n *Node) SetVoters(ctx context.Context, names []string) error {
	return partsOf(n).Strong.SetVoters(ctx, names)
}

// Recover makes the strong tables available again after a majority of their voters has been lost
// permanently; see [kv.Recoverer].
func (n *Node) Recover(ctx context.Context, lost []string) (kv.Recovery, error) {
	return partsOf(n).Strong.Recover(ctx, lost)
}

// Adopt moves this node's strong tables into another group of voters; see [kv.Recoverer].
func (n *Node) Adopt(ctx context.Context) ([]RestoredTable, error) {
	return partsOf(n).Strong.Adopt(ctx)
}

// ReadReplicas lists the read replicas of this node and of the connected ones; see
// [kv.ReadReplicaLister].
func (n *Node) ReadReplicas(ctx context.Context) ([]kv.ReadReplica, error) {
	return partsOf(n).ReadReplicas(ctx)
}

// ReadReplicaPage returns a part of that list; see [kv.ReadReplicaPager].
func (n *Node) ReadReplicaPage(ctx context.Context, q kv.ReadReplicaQuery) (kv.ReadReplicaPage, error) {
	return partsOf(n).ReadReplicaPage(ctx, q)
}
