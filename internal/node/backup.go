package node

import (
	"context"
	"fmt"
	"io"

	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/kv"
)

// Backup implements the method of kvnode.Node.
func (n *Node) Backup(ctx context.Context, w io.Writer, opts ...kv.BackupOption) error {
	return n.Router.Backup(ctx, w, opts...)
}

// BackupIncrement answers a request of a continuous backup.
func (n *Node) BackupIncrement(ctx context.Context, w io.Writer, r increment.Request) error {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return err
	}
	to := increment.NewWriter(w, r)
	switch r.Operation {
	case increment.Chunk:
		return n.Content.WriteChunk(ctx, w, r.Chunk)
	case increment.Changes, increment.Full:
		err = n.Router.WriteIncrement(ctx, e, to)
	case increment.Erasures:
		n.addStrongPosition(ctx, to)
		err = e.WriteErasures(ctx, to)
	default:
		err = fmt.Errorf("%w: operation %d of a continuous backup: upgrade the node", kv.ErrUnsupported, r.Operation)
	}
	if err != nil {
		return err
	}
	for _, s := range n.credentials.Users.Spaces().Services() {
		to.Summary.MemberTables = append(to.Summary.MemberTables, s.Table)
	}
	return to.Close()
}

// addStrongPosition tells a restore, in its first request, whether the cluster's members of spaces are newer than the
// backup's. Other tables can be restored without a majority, so a failure only leaves the position out.
func (n *Node) addStrongPosition(ctx context.Context, to *increment.Writer) {
	if len(to.Request.Since.Origins) > 0 {
		return
	}
	noTables := []string{""}
	if snapshot, _ := n.Strong.Backup(ctx, noTables, true); snapshot != nil {
		defer snapshot.Close()
		_ = snapshot.WriteIncrement(ctx, to) // it has nothing to read or write
	}
}

// AcceptCluster implements the method of kvnode.Node.
func (n *Node) AcceptCluster(ctx context.Context) error {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return err
	}
	return e.AcceptCluster(ctx)
}
