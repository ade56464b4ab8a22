package spaces

// An orphan is a space that the table of members does not know, because that was restored from an older backup. Its keys
// may be in the tables, and then stay until an administrator decides. If only devices have them, see recover.go.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// mayBeOrphan reports whether an error of open leaves something to do for the caller.
func (t *txn) mayBeOrphan(id string, err error) bool {
	return t.isAdmin() && isID(id) && errors.Is(err, ErrNoSpace)
}

func (t *txn) isRetired(id string) bool { return t.get(retiredRows+id, new(struct{})) }

// adopt creates a space again, for its first member.
func (t *txn) adopt(id, user string, role Role) (*openSpace, error) {
	switch {
	case t.isRetired(id):
		return nil, ErrNoSpace
	case role != Owner:
		return nil, errAdoptionNeedsOwner
	}
	return t.newSpace(id, "", user), nil
}

// deleteOrphan fails unless there is something to erase, so that a mistyped ID is not reported as deleted.
func (t *txn) deleteOrphan(ctx context.Context, id string) error {
	if t.get(deletionRows+id, new(deletionRow)) {
		return ErrNoSpace
	}
	if hasKeys, err := t.Service.hasKeys(ctx, id); !hasKeys {
		return cmp.Or(err, ErrNoSpace)
	}
	t.retire(id)
	return nil
}

func (s *Service) hasKeys(ctx context.Context, id string) (bool, error) {
	for _, table := range slices.Concat(s.Shared, s.Authored) {
		if ids, err := s.spacesWithKeys(ctx, table, prefixOfID(id)); ids[id] || err != nil {
			return ids[id], err
		}
	}
	return false, nil
}

// EraseRevived erases the keys of deleted spaces that a merge has brought back into a table.
func (s *Service) EraseRevived(ctx context.Context, table string) error {
	ids, err := s.spacesWithKeys(ctx, table, Root)
	if err != nil {
		return err
	}
	for id := range ids {
		if account, _ := s.mirror.accountOf(id); account != "" { // it exists, or this node has yet to erase it
			continue
		}
		isRetired, err := transact(ctx, Caller{Service: s}, func(t *txn) (bool, error) { return t.isRetired(id), nil })
		if err == nil && isRetired {
			err = s.node().ErasePrefix(kv.WithCallOptions(ctx, kv.CallOptions{}), table, prefixOfID(id))
		}
		if err != nil && !hasNoSpaces(err) {
			return fmt.Errorf("erase %s in the table %s: %w", prefixOfID(id), table, err)
		}
	}
	return nil
}

// spacesWithKeys returns the IDs in the keys that have a prefix.
func (s *Service) spacesWithKeys(ctx context.Context, table, prefix string) (map[string]bool, error) {
	ids := map[string]bool{}
	for e, err := range s.node().Keys(kv.WithCallOptions(ctx, kv.CallOptions{}), table, prefix) {
		if err != nil && !hasNoSpaces(err) {
			return nil, fmt.Errorf("list the spaces in the table %s: %w", table, err)
		}
		if space := PrefixOf(e.Key); space != "" {
			ids[idOfPrefix(space)] = true
		}
	}
	return ids, nil
}
