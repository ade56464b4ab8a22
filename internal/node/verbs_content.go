package node

import (
	"context"
	"fmt"
	"io"

	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/internal/node/router/contentkind"
	"github.com/kvnode/kvnode/kv"
)

// PutFrom implements the method of kvnode.Node.
func (n *Node) PutFrom(ctx context.Context, table, key string, value io.Reader, o kv.WriteOptions) (kv.Written, error) {
	switch t, err := n.contentTable(ctx, table); {
	case err != nil:
		return kv.Written{}, err
	case t != nil && o.Internal.Claim == nil:
		return t.PutFrom(ctx, table, key, value, o)
	}
	whole, err := ReadWhole(ctx, n, table, value, o)
	if err != nil {
		return kv.Written{}, err
	}
	return n.Put(ctx, table, []kv.KV{{Key: key, Value: whole}}, o)
}

// ReadWhole reads the value of PutFrom for a table that is not a content table.
func ReadWhole(ctx context.Context, tables valueio.Tables, table string, value io.Reader, o kv.WriteOptions) ([]byte, error) {
	if o.ContentType != "" {
		return nil, refuseOtherKind(ctx, tables, table, "a content type")
	}
	whole, err := valueio.ReadAll(value)
	if err != nil {
		return nil, valueio.PreferNoTable(ctx, tables, table, err)
	}
	return whole, nil
}

// refuseOtherKind is the error of a feature of content tables for a table that is absent or not one.
func refuseOtherKind(ctx context.Context, tables valueio.Tables, table, feature string) error {
	if _, err := tables.Table(ctx, table); err != nil {
		return err
	}
	return valueio.NeedsContentTable(feature, table)
}

// OpenValue implements the method of kvnode.Node.
func (n *Node) OpenValue(ctx context.Context, table, key string) (io.ReadSeekCloser, error) {
	switch t, err := n.contentTable(ctx, table); {
	case err != nil:
		return nil, err
	case t != nil:
		return t.OpenValue(ctx, table, key)
	}
	value, _, err := n.Value(ctx, table, key)
	if err != nil {
		return nil, err
	}
	return valueio.FromBytes(value), nil
}

// OpenSibling implements the method of kvnode.Node.
func (n *Node) OpenSibling(ctx context.Context, table, key, dot string) (io.ReadSeekCloser, error) {
	switch t, err := n.contentTable(ctx, table); {
	case err != nil:
		return nil, err
	case t != nil:
		return t.OpenSibling(ctx, table, key, dot)
	}
	return nil, refuseOtherKind(ctx, n, table, "reading one sibling")
}

// ContentStatus implements the method of kvnode.Node.
func (n *Node) ContentStatus(ctx context.Context) ([]kv.ContentStatus, error) {
	return n.Content.StatusOfAll(ctx)
}

// CheckContent implements the method of kvnode.Node.
func (n *Node) CheckContent(ctx context.Context, table string) (kv.ContentCheck, error) {
	t, err := n.tableToCheck(ctx, table)
	if err != nil {
		return kv.ContentCheck{}, err
	}
	return t.CheckContent(ctx, table)
}

// VerifyContent implements the method of kvnode.Node.
func (n *Node) VerifyContent(ctx context.Context, table string) (kv.ContentCheck, error) {
	t, err := n.tableToCheck(ctx, table)
	if err != nil {
		return kv.ContentCheck{}, err
	}
	return t.VerifyContent(ctx, table)
}

// tableToCheck fails for a table of another kind.
func (n *Node) tableToCheck(ctx context.Context, table string) (*contentkind.Table, error) {
	t, err := n.contentTable(ctx, table)
	if t != nil {
		return t, nil
	}
	if err == nil {
		_, err = n.Table(ctx, table)
	}
	if err == nil {
		err = fmt.Errorf("%w: %s has no chunks: only a table with --copies can be checked", kv.ErrUnsupported, table)
	}
	return nil, err
}

// IsContentTable implements the method of kvnode.Node.
func (n *Node) IsContentTable(table string) bool { return n.Content.Has(table) }

// contentTable returns nil for a table of another kind.
func (n *Node) contentTable(ctx context.Context, table string) (*contentkind.Table, error) {
	b, err := n.Router.Backend(ctx, table)
	t, _ := b.(*contentkind.Table)
	return t, err
}
