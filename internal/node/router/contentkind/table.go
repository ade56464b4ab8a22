package contentkind

import (
	"context"

	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/kv"
)

// Table serves one call on the content table for which the router returned it. Each method has the
// meaning of the method of kvnode.Node with the same name.
type Table struct {
	link    *Link
	options kv.TableOptions
}

var (
	_ router.FullBackend     = (*Table)(nil)
	_ router.ConflictBackend = (*Table)(nil)
)

// Table implements router.Backend.
func (t *Table) Table(ctx context.Context, table string) (kv.TableInfo, error) {
	return t.link.describe(ctx, table)
}

// AlterTable implements router.Backend.
func (t *Table) AlterTable(ctx context.Context, table string, o kv.TableOptions) (kv.TableInfo, error) {
	info, err := t.link.engine.AlterTable(ctx, table, o)
	return t.link.withChunkBytes(ctx, info), err
}

// ClearTable implements router.Backend.
func (t *Table) ClearTable(ctx context.Context, table string, o kv.WriteOptions) error {
	return t.link.engine.ClearTableWith(source.WithReferences(ctx), table, o)
}

// DropTable implements router.Backend.
func (t *Table) DropTable(ctx context.Context, table string) error {
	return t.link.engine.DropTable(ctx, table)
}

// CheckContent finds the keys that lack copies.
func (t *Table) CheckContent(ctx context.Context, table string) (kv.ContentCheck, error) {
	n, err := t.link.start()
	if err != nil {
		return kv.ContentCheck{}, err
	}
	return n.Check(ctx, table)
}

// VerifyContent finds the keys that lack copies with the right bytes.
func (t *Table) VerifyContent(ctx context.Context, table string) (kv.ContentCheck, error) {
	n, err := t.link.start()
	if err != nil {
		return kv.ContentCheck{}, err
	}
	return n.Verify(ctx, table)
}
