package node

import (
	"context"
	"sync"

	"github.com/kvnode/kvnode/kv"
)

// startMonitor returns a function that stops it.
func (n *Node) startMonitor() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { n.monitor.Run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// IsStatusOK decides the answer of GET /statusz.
func (n *Node) IsStatusOK(ctx context.Context) bool { return n.Ready() && n.monitor.IsOK(ctx) }

// ReportBackup records the state of a continuous backup.
func (n *Node) ReportBackup(ctx context.Context, report kv.BackupReport) error {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return err
	}
	return e.ReportBackup(ctx, report)
}

// ForgetBackup makes the cluster stop expecting a continuous backup.
func (n *Node) ForgetBackup(ctx context.Context, destination string) error {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return err
	}
	return e.ForgetBackup(ctx, destination)
}
