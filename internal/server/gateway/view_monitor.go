package gateway

import (
	"context"
	"io"

	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/kv"
)

// BackupIncrement implements [Node]. It needs the right to back up all tables.
func (v View) BackupIncrement(ctx context.Context, w io.Writer, r increment.Request) error {
	node, err := v.checkAtNode(Backup)
	if err != nil {
		return err
	}
	return node.BackupIncrement(ctx, w, r)
}

// ReportBackup records the state of a continuous backup. It needs the right to back up all tables.
func (v View) ReportBackup(ctx context.Context, report kv.BackupReport) error {
	node, err := v.checkAtNode(Backup)
	if err != nil {
		return err
	}
	return node.ReportBackup(ctx, report)
}

// ForgetBackup undoes ReportBackup, and needs the same right.
func (v View) ForgetBackup(ctx context.Context, destination string) error {
	node, err := v.checkAtNode(Backup)
	if err != nil {
		return err
	}
	return node.ForgetBackup(ctx, destination)
}

// IsStatusOK decides the answer of GET /statusz. A read replica only has to be ready.
func (g *Gateway) IsStatusOK(ctx context.Context) bool {
	if g.node != nil {
		return g.node.IsStatusOK(ctx)
	}
	return g.Ready()
}
