package kvnode

import (
	"context"
	"fmt"
	"io"

	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/internal/node/router/contentkind"
	"github.com/kvnode/kvnode/kv"
)

var (
	_ kv.ContentStore    = (*Node)(nil)
	_ kv.SiblingOpener   = (*Node)(nil)
	_ kv.ContentVerifier = (*Node)(nil)
)

// Types of content tables.
type (
	// Content is the hash, the size and the media type of a value.
	Content = kv.Content
	// ContentStatus describes the chunk store of one node.
	ContentStatus = kv.ContentStatus
	// ContentCheck is the result of [Node.CheckContent].
	ContentCheck = kv.ContentCheck
	// KeyCopies is a key that lacks copies.
	KeyCopies = kv.KeyCopies
)

// Errors of content tables; see package kv.
var (
	ErrContentUnavailable = kv.ErrContentUnavailable
	ErrContentLost        = kv.ErrContentLost
)

// WithContentType stores a media type with a value of a content table; see [kv.WithContentType].
func WithContentType(mediaType string) WriteOption { return kv.WithContentType(mediaType) }

// PutFrom reads a value to its end and writes it. A content table takes up to 64 GiB, without
// holding them in memory; see [kv.ContentStore].
func (n *Node) PutFrom(ctx context.Context, table, key string, value io.Reader, opts ...WriteOption) (Written, error) {
	switch t, err := contentTable(ctx, n, table); {
	case err != nil:
		return Written{}, err
	case t != nil && claimOf(ctx) == nil:
		return t.PutFrom(ctx, table, key, value, kv.GatherOptions(opts...))
	}
	return putWhole(ctx, n, table, key, value, opts)
}

// putWhole is PutFrom for a table that is not a content table.
func putWhole(ctx context.Context, s kv.Store, table, key string, value io.Reader, opts []WriteOption) (Written, error) {
	if kv.GatherOptions(opts...).ContentType != "" {
		return Written{}, refuseOtherKind(ctx, s, table, "a content type")
	}
	whole, err := valueio.ReadAll(value)
	if err != nil {
		return Written{}, valueio.PreferNoTable(ctx, s, table, err)
	}
	return s.Put(ctx, table, []KV{{Key: key, Value: whole}}, opts...)
}

// refuseOtherKind is the error of a feature of content tables for a table that is absent or not one.
func refuseOtherKind(ctx context.Context, s kv.Store, table, feature string) error {
	if _, err := s.Table(ctx, table); err != nil {
		return err
	}
	return valueio.NeedsContentTable(feature, table)
}

// OpenValue opens a value of any size for reading; see [kv.ContentStore].
func (n *Node) OpenValue(ctx context.Context, table, key string) (io.ReadSeekCloser, error) {
	switch t, err := contentTable(ctx, n, table); {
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

// OpenSibling opens one version of a key of a content table; see [kv.SiblingOpener].
func (n *Node) OpenSibling(ctx context.Context, table, key, dot string) (io.ReadSeekCloser, error) {
	switch t, err := contentTable(ctx, n, table); {
	case err != nil:
		return nil, err
	case t != nil:
		return t.OpenSibling(ctx, table, key, dot)
	}
	return nil, refuseOtherKind(ctx, n, table, "reading one sibling")
}

// ContentStatus describes the chunk store of each member; see [kv.ContentStore].
func (n *Node) ContentStatus(ctx context.Context) ([]ContentStatus, error) {
	return partsOf(n).Content.StatusOfAll(ctx)
}

// CheckContent finds the keys of a content table whose chunks lack copies.
func (n *Node) CheckContent(ctx context.Context, table string) (ContentCheck, error) {
	t, err := tableToCheck(ctx, n, table)
	if err != nil {
		return ContentCheck{}, err
	}
	return t.CheckContent(ctx, table)
}

// VerifyContent is CheckContent, but has the nodes read their copies; see [kv.ContentVerifier].
func (n *Node) VerifyContent(ctx context.Context, table string) (ContentCheck, error) {
	t, err := tableToCheck(ctx, n, table)
	if err != nil {
		return ContentCheck{}, err
	}
	return t.VerifyContent(ctx, table)
}

// tableToCheck fails for a table of another kind.
func tableToCheck(ctx context.Context, n *Node, table string) (*contentkind.Table, error) {
	t, err := contentTable(ctx, n, table)
	if t != nil {
		return t, nil
	}
	if err == nil {
		_, err = n.Table(ctx, table)
	}
	if err == nil {
		err = fmt.Errorf("%w: %s has no chunks: only a table with --copies can be checked", ErrUnsupported, table)
	}
	return nil, err
}

// IsContentTable reports whether this node knows a table to be a content table. It never waits.
func (n *Node) IsContentTable(table string) bool { return partsOf(n).Content.Has(table) }

// contentTable returns nil for a table of another kind.
func contentTable(ctx context.Context, n *Node, table string) (*contentkind.Table, error) {
	b, err := routerOf(n).Backend(ctx, table)
	t, _ := b.(*contentkind.Table)
	return t, err
}
