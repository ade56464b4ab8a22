package owned

// Clients may delete the rows of an absent owner at any core. That is the only way to get rid of them
// in a table without a grace period. Like the cleanup it may be wrong about the owner, whose repair then
// puts the rows back.

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// IsDeleteOfOthers reports whether the write deletes keys, none of which are the owner's.
func (w Write) IsDeleteOfOthers(owner string) bool {
	return w.IsDelete && !slices.ContainsFunc(w.Rows, func(row kv.KV) bool { return strings.HasPrefix(row.Key, prefixOf(owner)) })
}

// CheckAbsent returns the reason why a core may not make a delete of other owners' keys. Keys without a
// slash have no owner.
func (c Cluster) CheckAbsent(w Write) error {
	if w.hasConditionOrExpiry() {
		return ErrPutOrDelete
	}
	for _, row := range w.Rows {
		if owner, _, hasOwner := strings.Cut(row.Key, "/"); hasOwner && c.isLive(owner) {
			return errOwnerIsLive(owner)
		}
	}
	return nil
}

// DeleteMatching deletes the keys that a pattern selects, and returns their number. The pattern must
// start with the name of an absent owner and a slash.
func (c Cluster) DeleteMatching(ctx context.Context, s Store, t Table, p kv.Pattern, opts ...kv.WriteOption) (int, error) {
	switch owner, _, hasOwner := strings.Cut(p.Key, "/"); {
	case !hasOwner || !tablerules.IsName(owner):
		return 0, fmt.Errorf("%w, or delete the rows of an absent owner with a pattern that starts with its name and a slash", ErrPutOrDelete)
	case c.isLive(owner):
		return 0, errOwnerIsLive(owner)
	}
	return deleteSelected(ctx, s, t, kv.Query{Pattern: p}, opts...)
}

func errOwnerIsLive(owner string) error {
	return fmt.Errorf("%w: %s is running, and would write its keys again: delete them there by name, or stop it first", kv.ErrNotOwner, owner)
}
