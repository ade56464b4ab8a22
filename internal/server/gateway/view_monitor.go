package gateway

import (
	"cmp"
	"context"

	"github.com/kvnode/kvnode/kv"
)

// backupTracker is a store that knows which continuous backups to expect.
type backupTracker interface {
	ReportBackup(ctx context.Context, report kv.BackupReport) error
	ForgetBackup(ctx context.Context, destination string) error
}

// ReportBackup records the state of a continuous backup. It needs the right to back up all tables.
func (v View) ReportBackup(ctx context.Context, report kv.BackupReport) error {
	tracker, ok := v.gateway.store.Store.(backupTracker)
	if err := v.check(Backup); err != nil || !ok {
		return cmp.Or(err, ErrNotImplemented)
	}
	return tracker.ReportBackup(ctx, report)
}

// ForgetBackup undoes ReportBackup, and needs the same right.
func (v View) ForgetBackup(ctx context.Context, destination string) error {
	tracker, ok := v.gateway.store.Store.(backupTracker)
	if err := v.check(Backup); err != nil || !ok {
		return cmp.Or(err, ErrNotImplemented)
	}
	return tracker.ForgetBackup(ctx, destination)
}

// IsStatusOK decides the answer of GET /statusz. A store without a check of its own only has to be ready.
func (g *Gateway) IsStatusOK(ctx context.Context) bool {
	if monitor, ok := g.store.Store.(interface{ IsStatusOK(context.Context) bool }); ok {
		return monitor.IsStatusOK(ctx)
	}
	return g.Ready()
}
