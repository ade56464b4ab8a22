package gateway

import (
	"context"
	"errors"
	"io"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// IsContentTable reports whether a table's values should be streamed. It never blocks.
func (g *Gateway) IsContentTable(table string) bool {
	return g.node != nil && g.node.IsContentTable(table)
}

// PutFrom implements [Store].
func (v View) PutFrom(ctx context.Context, table, key string, value io.Reader, o kv.WriteOptions) (kv.Written, error) {
	if err := v.checkPut(ctx, table, []kv.KV{{Key: key}}); err != nil {
		return kv.Written{}, err
	}
	if written, exists, err := v.putAgainAsFormerHolder(ctx, table, key, value); exists || err != nil {
		return written, err
	}
	if v.user.IsEndUser() {
		return v.sparingFiles(ctx, table, []string{key}, o, func(o kv.WriteOptions) (kv.Written, error) {
			return v.putFromLimited(ctx, table, key, value, o)
		})
	}
	return v.gateway.store.PutFrom(v.asWriter(ctx), table, key, value, o)
}

// checkDelete authorizes a delete. In an authored content table, the owner of a space may also delete the files of other
// members. She could erase them anyway, but a browser cannot queue an erasure, and each one leaves a permanent mark.
func (v View) checkDelete(ctx context.Context, table string, keys []string) error {
	err := v.checkKeys(ctx, Delete, table, keys...)
	isFileOfOthers := errors.Is(err, access.ErrForbidden) && v.gateway.IsContentTable(table)
	if isFileOfOthers && v.checkKeys(ctx, Erase, table, keys...) == nil {
		return nil
	}
	if err != nil {
		return err
	}
	return v.checkFilesAbsent(ctx, table, keys...)
}

// OpenValue implements [Store].
func (v View) OpenValue(ctx context.Context, table, key string) (io.ReadSeekCloser, error) {
	if err := v.checkKeys(ctx, Get, table, key); err != nil {
		return nil, err
	}
	return v.gateway.store.OpenValue(ctx, table, key)
}

// OpenSibling implements [Store].
func (v View) OpenSibling(ctx context.Context, table, key, dot string) (io.ReadSeekCloser, error) {
	if err := v.checkKeys(ctx, Get, table, key); err != nil {
		return nil, err
	}
	return v.gateway.store.OpenSibling(ctx, table, key, dot)
}

// ContentStatus implements [Store].
func (v View) ContentStatus(ctx context.Context) ([]kv.ContentStatus, error) {
	if err := v.check(ContentStatus); err != nil {
		return nil, err
	}
	return v.gateway.store.ContentStatus(ctx)
}

// CheckContent implements [Store].
func (v View) CheckContent(ctx context.Context, table string) (kv.ContentCheck, error) {
	if err := v.check(CheckContent, table); err != nil {
		return kv.ContentCheck{}, err
	}
	return v.gateway.store.CheckContent(ctx, table)
}

// VerifyContent implements [Store].
func (v View) VerifyContent(ctx context.Context, table string) (kv.ContentCheck, error) {
	if err := v.check(CheckContent, table); err != nil {
		return kv.ContentCheck{}, err
	}
	return v.gateway.store.VerifyContent(ctx, table)
}

// ForceForget implements [Store].
func (v View) ForceForget(ctx context.Context, member string) error {
	if err := v.check(Forget); err != nil {
		return err
	}
	return v.gateway.store.ForceForget(ctx, member)
}

// withoutSizes removes what would tell a user whether a table that the user may not read already
// has some value.
func withoutSizes(s *kv.ContentStatus) *kv.ContentStatus {
	if s == nil {
		return nil
	}
	out := *s
	out.Chunks, out.Bytes, out.GarbageBytes = 0, 0, 0
	return &out
}
