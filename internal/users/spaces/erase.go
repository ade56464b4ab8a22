package spaces

// Erasing.
//
// A node that is cut off accepts writes to a space that has been deleted, and an earlier erasure spares keys that are
// created after it. So every node erases the prefix itself, once it has learned of the deletion. It then adds its name
// to the deletion's row, and the last one deletes that row.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// eraseDelay lets the writes that were admitted before a deletion finish.
const eraseDelay = 2 * time.Second

// ErasedUser says what the erasure of a user has done.
type ErasedUser struct {
	User string `json:"user"`
	// Left has the IDs of the spaces that go on without the user, and Deleted those that had no other member.
	Left    []string       `json:"left"`
	Deleted []string       `json:"deleted"`
	Erased  []ErasedPrefix `json:"erased"`
	// Kept lists the issuer's grants that contain the subject, but were not erased.
	Kept []string `json:"kept"`
}

// ErasedPrefix is a prefix that belonged to an erased user.
type ErasedPrefix struct {
	Table  string `json:"table"`
	Prefix string `json:"prefix"`
	Keys   int    `json:"keys"`
}

// EndMemberships takes a user out of all spaces, deletes those that have no other member, and records both in result.
// If some need another owner, it names them and changes nothing. After any error it can be repeated.
func (s *Service) EndMemberships(ctx context.Context, measure Measure, result *ErasedUser) error {
	c := Caller{Service: s, User: result.User, Measure: measure}
	if err := c.checkUser(c.User); err != nil {
		return err
	}
	if err := s.Confirm(ctx); err != nil {
		return err
	}
	list := s.mirror.membershipsOf(c.User).list
	if err := c.checkSuccessors(ctx, list); err != nil {
		return err
	}
	for _, m := range list {
		id := idOfPrefix(m.prefix)
		switch isDeleted, err := c.leaveOrDelete(ctx, id); {
		case errors.Is(err, ErrNoSpace):
		case err != nil:
			return err
		case isDeleted:
			result.Deleted = append(result.Deleted, id)
		default:
			result.Left = append(result.Left, id)
		}
	}
	return changeOnly(kv.WithCallOptions(ctx, kv.CallOptions{}), c, nil, func(t *txn) error {
		var row userRow
		if !t.get(userRows+c.User, &row) {
			return nil
		}
		if row.NumSpaces > 0 {
			return fmt.Errorf("%w: the user has joined a space meanwhile", kv.ErrLocked)
		}
		t.delete(userRows + c.User)
		// If the version fell, the user's devices would take that for a start from snapshots, and keep their entries.
		t.put(erasedRows+hashOf(c.User), struct{}{})
		return nil
	})
}

func (c Caller) checkSuccessors(ctx context.Context, list []membership) error {
	ids, err := transact(ctx, c, func(t *txn) (ids []string, _ error) {
		for _, m := range list {
			s, err := t.open(idOfPrefix(m.prefix), Owner)
			isOnlyOwner := err == nil && (s.row.NumOwners == 1 || s.isLastActiveOwner(c.User))
			if isOnlyOwner && s.row.NumMembers > 1 {
				ids = append(ids, s.id)
			}
		}
		return ids, nil
	})
	if err == nil && len(ids) > 0 {
		return lastOwnerError(strings.Join(ids, ", "))
	}
	return err
}

func (c Caller) leaveOrDelete(ctx context.Context, id string) (isDeleted bool, _ error) {
	return transact(ctx, c, func(t *txn) (bool, error) {
		switch s, err := t.open(id, Reader); {
		case err != nil:
			return false, err
		case s.row.NumMembers > 1:
			return false, s.setMember(c.User, memberRow{})
		default:
			s.dissolve()
			return true, nil
		}
	})
}

// eraseDeleted does this node's part for the spaces that have been deleted.
func (s *Service) eraseDeleted(ctx context.Context) error {
	deletions := s.mirror.deletions()
	if len(deletions) == 0 {
		return nil
	}
	self, all, err := s.node().Names()
	for id, d := range deletions {
		switch {
		case err != nil:
			return err
		case d.isDoneBy(all): // a node that it was waiting for has been forgotten
			err = s.noteErased(ctx, id, self, all)
		case !slices.Contains(d.ErasedBy, self) && time.Since(d.learned) >= eraseDelay:
			err = s.eraseKeys(ctx, id)
			if err == nil {
				err = s.noteErased(ctx, id, self, all)
			}
		}
	}
	return err
}

func (d deletionRow) isDoneBy(nodes []string) bool {
	return !slices.ContainsFunc(nodes, func(name string) bool { return !slices.Contains(d.ErasedBy, name) })
}

func (s *Service) eraseKeys(ctx context.Context, id string) error {
	// A node learns of a deletion and stops. Before it returns, the space is restored from a backup.
	if err := s.Confirm(ctx); err != nil || !s.mirror.isDeleted(id) {
		return err
	}
	for _, table := range slices.Concat(s.Shared, s.Authored) {
		if ok, err := s.mayErase(ctx, id); !ok {
			return err
		}
		err := s.node().ErasePrefix(ctx, table, prefixOfID(id))
		if err != nil && !hasNoSpaces(err) {
			return fmt.Errorf("erase %s in the table %s: %w", prefixOfID(id), table, err)
		}
	}
	return nil
}

// hasNoSpaces reports whether an error says that a table is missing, or of a kind that members cannot write.
func hasNoSpaces(err error) bool {
	return errors.Is(err, kv.ErrNoTable) || errors.Is(err, kv.ErrUnsupported)
}

func (s *Service) noteErased(ctx context.Context, id, self string, all []string) error {
	return changeOnly(ctx, Caller{Service: s}, nil, func(t *txn) error {
		var row deletionRow
		exists := t.get(deletionRows+id, &row)
		row.ErasedBy = append(row.ErasedBy, self)
		if exists && !row.isDoneBy(all) {
			t.put(deletionRows+id, row)
		} else {
			t.delete(deletionRows + id)
		}
		return nil
	})
}
