package contentkind

import (
	"cmp"
	"context"
	"io"

	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// roomPlan says how a restore makes room for the chunks of its tables.
type roomPlan struct {
	// tables lists those that are still to be restored, in order.
	tables []content.Incoming
	// dropsFirst names those that fit only once the table that is being replaced has been dropped.
	dropsFirst []string
}

// planRoom reads a backup, and finds out whether the chunks of its wanted content tables fit with all
// their copies, if they are restored in the backup's order. It changes no table.
// If a table does not fit at all, the error wraps kv.ErrDiskFull or kv.ErrMemoryFull.
func (k *Kind) planRoom(ctx context.Context, backup io.Reader, o kv.RestoreOptions) (p roomPlan, err error) {
	l := k.link.Load()
	if p.tables, err = l.incomingTables(ctx, backup, o); err != nil || len(p.tables) == 0 {
		return p, err
	}
	if err := l.wakeMembers(ctx, p.tables[0].Name); err != nil {
		return p, err
	}
	n, err := l.start()
	if err == nil {
		p.dropsFirst, err = n.PlanRoom(ctx, p.tables)
	}
	return p, err
}

// replanRoom updates a plan, whose room other tables or clients may have taken. It fails like planRoom.
func (k *Kind) replanRoom(ctx context.Context, p *roomPlan) error {
	n, err := k.link.Load().start()
	if err == nil {
		p.dropsFirst, err = n.ReplanRoom(ctx, p.tables, p.dropsFirst)
	}
	return err
}

// awaitRoom must precede the restore of each table, and follow the drop that the plan may ask for. It
// returns at once if the chunks fit. Otherwise it has the members collect their garbage without the usual
// grace period, and fails like planRoom if they free nothing for two minutes.
func (k *Kind) awaitRoom(ctx context.Context, t content.Incoming) error {
	if len(t.Chunks) == 0 {
		return nil
	}
	n, err := k.link.Load().start()
	if err != nil {
		return err
	}
	return n.AwaitRoom(ctx, t)
}

// wakeMembers writes the cluster's marker if there is none, because members answer no request about chunks
// until they know of one.
func (l *Link) wakeMembers(ctx context.Context, table string) error {
	if l.source.IsInUse() {
		return nil
	}
	if err := l.source.CheckCreate(table, kv.TableOptions{Copies: 1}); err != nil {
		return err
	}
	_, err := l.source.Marker(ctx)
	return err
}

// incomingTables lists the wanted content tables of a backup with their chunks.
func (l *Link) incomingTables(ctx context.Context, backup io.Reader, o kv.RestoreOptions) (tables []content.Incoming, _ error) {
	isWanted := false
	for r, err := range archive.Read(backup) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		if r.ContentTable != nil {
			if isWanted = o.Wants(r.ContentTable.Name); isWanted {
				tables = append(tables, l.incoming(r.ContentTable, o.Mode))
			}
		}
		if r.Chunk != nil && isWanted {
			t := &tables[len(tables)-1]
			t.Chunks = append(t.Chunks, ref.Chunk{Hash: ref.Sum(r.Chunk.Data), Size: int32(len(r.Chunk.Data)), Slot: r.Chunk.Slot})
		}
	}
	return tables, nil
}

// incoming takes the number of copies from the present table, unless that is replaced.
func (l *Link) incoming(t *archive.Table, mode kv.RestoreMode) content.Incoming {
	in := content.Incoming{Name: t.Name, Copies: t.Options.Copies, Replaces: mode == kv.RestoreReplace}
	if present, isContent := l.source.Options(t.Name); isContent && !in.Replaces {
		in.Copies = present.Copies
	}
	return in
}
