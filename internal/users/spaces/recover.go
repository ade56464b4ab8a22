package spaces

// A restore loses the spaces and memberships that are newer than its backup. Devices bring them back, and no node has to
// take a device's word for a right:
//
//   - The ID of a space proves who has created it. That user can create it again, if nothing of it is left and it is not
//     known to be deleted. She gains only an empty prefix, within her limits.
//   - An owner names the members that she last knew, which invites exactly these users. Each then accepts for himself.
//
// A signed proof of membership would spare the member the wait for an owner. But someone who has joined and been removed
// since the backup would have one too.
//
// After a restore, a device lists what it could write in the spaces that its user no longer has. That includes a
// space from which the user was removed, if the device was away for both the removal and the restore. It drops these
// entries if the whole space is erased, unless the backup predates all spaces. A start from snapshots has the same
// effect, unless the user's memberships, or the members of a space that the user owns, change again before the device
// returns. It may then count as a removal.

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/lost"
)

const (
	// nonceLength is how many characters of a space's ID are random. The others are a hash of these and the creator.
	nonceLength = 8
	// readmissionTTL is how long the members that an owner has named can return.
	readmissionTTL = 30 * day
)

// LostSpace is what a device knew of a space before the members went back.
type LostSpace struct {
	Name       string `json:"name"`
	MemberName string `json:"member_name"`
	// Members has the roles by user. It counts only from an owner, and includes all changes up to ChangedAt of Page.Changed.
	Members   map[string]Role `json:"members"`
	ChangedAt int64           `json:"changed_at_ms"`
	// Proof is one of Service.Proofs. Without it, only the creator learns that the space is deleted.
	Proof string `json:"proof"`
}

func spaceID(nonce, creator string) string {
	sum := sha256.Sum256([]byte(nonce + creator))
	return nonce + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:idLength-nonceLength])
}

func (c Caller) hasCreated(id string) bool { return id == spaceID(id[:nonceLength], c.User) }

func (t *txn) unusedID(creator string) string {
	for {
		id := spaceID(newID()[:nonceLength], creator)
		if !t.get(spaceRows+id, new(spaceRow)) && !t.isRetired(id) {
			return id
		}
	}
}

func (c Caller) checkLostSpace(id string, known LostSpace) error {
	switch {
	case c.isAdmin():
		return fmt.Errorf("%w: only an end user can recover a space: give it an owner with 'kvnode space grant'", ErrBadRequest)
	case !isID(id):
		return ErrNoSpace
	case len(known.Members) > c.Service.Limits.Members:
		return fmt.Errorf("%w: a space may have %d members (space_members): ask for a higher limit", ErrLimit, c.Service.Limits.Members)
	}
	for user, role := range known.Members {
		if err := cmp.Or(c.checkUser(user), role.check()); err != nil {
			return err
		}
	}
	return cmp.Or(checkName(known.Name), checkName(known.MemberName))
}

// CheckLost says whether Recover has anything to bring back. To a stranger every space is lost, whether or not it exists.
func (c Caller) CheckLost(ctx context.Context, id string, known LostSpace) (lost.Verdict, error) {
	if err := c.checkLostSpace(id, known); err != nil {
		return "", err
	}
	return transact(ctx, c, func(t *txn) (lost.Verdict, error) { return t.verdictOf(id, known), nil })
}

func (t *txn) verdictOf(id string, known LostSpace) lost.Verdict {
	if s, err := t.open(id, Reader); err == nil {
		if _, isNews := s.readmissionOf(known); isNews {
			return lost.Lost
		}
		return lost.Present
	}
	wasMember := t.hasCreated(id) || t.Service.WasMember(t.User, prefixOfID(id), known.Proof)
	if wasMember && t.wasDeleted(id) {
		return lost.Gone
	}
	return lost.Lost
}

// wasDeleted also looks at the marks of erasures, which outlast a restore that takes back the deletion's rows.
func (t *txn) wasDeleted(id string) bool {
	if t.get(spaceRows+id, new(spaceRow)) {
		return false
	}
	isErased, err := t.Service.node().IsErased(slices.Concat(t.Service.Shared, t.Service.Authored), prefixOfID(id))
	t.fail(err)
	return isErased || t.isRetired(id)
}

// Recover brings back the caller's membership, and lets the members that an owner names return. The result is
// lost.Present or lost.Gone. A repetition changes nothing.
func (c Caller) Recover(ctx context.Context, id string, known LostSpace) (lost.Verdict, error) {
	if err := c.checkLostSpace(id, known); err != nil {
		return "", err
	}
	return change(ctx, c, []any{"recover", id, known}, func(t *txn) (lost.Verdict, error) {
		if err := t.countChange(); err != nil {
			return "", err
		}
		if verdict := t.verdictOf(id, known); verdict != lost.Lost {
			return verdict, nil
		}
		s, err := t.open(id, Reader)
		if errors.Is(err, ErrNoSpace) {
			s, err = t.regain(ctx, id, known)
		}
		if err != nil {
			return "", err
		}
		if row, isNews := s.readmissionOf(known); isNews {
			t.putFor(readmissionRows+id, row, readmissionTTL)
		}
		return lost.Present, nil
	})
}

// RecoverSpaceOf is Recover for a device that has only a key of the space.
func (c Caller) RecoverSpaceOf(ctx context.Context, key string) (lost.Verdict, error) {
	prefix := PrefixOf(key)
	if prefix == "" {
		return "", ErrNoSpace
	}
	return c.Recover(ctx, idOfPrefix(prefix), LostSpace{})
}

// regain makes the caller a member again.
func (t *txn) regain(ctx context.Context, id string, known LostSpace) (*openSpace, error) {
	s := &openSpace{txn: t, id: id}
	if t.get(spaceRows+id, &s.row) {
		row := s.readmission()
		s.role = row.Roles[hashOf(t.User)]
		if s.role == "" || s.isInviterBlocked(row.Inviter) {
			return nil, errNotReadmitted
		}
		return s, s.setMember(t.User, memberRow{Role: s.role, Name: t.memberName(known.MemberName)})
	}
	if !t.hasCreated(id) {
		return nil, errNotReadmitted
	}
	// The creator was removed, the others have kept writing, and then only the members were restored.
	if hasKeys, err := t.Service.hasKeys(ctx, id); hasKeys || err != nil {
		return nil, cmp.Or(err, errOrphanHasKeys)
	}
	return t.create(id, Options{Name: known.Name, MemberName: known.MemberName, Owner: t.User})
}

// readmission returns the zero row if there is none, or if a further restore has ended it like any invitation.
func (s *openSpace) readmission() (row readmissionRow) {
	if s.get(readmissionRows+s.id, &row) && row.Epoch == s.epoch {
		return row
	}
	return readmissionRow{}
}

// readmissionOf returns the row for the members that a device knows, and whether it is to replace the stored one.
func (s *openSpace) readmissionOf(known LostSpace) (next readmissionRow, isNews bool) {
	stored := s.readmission()
	// The owner has removed Ben on her laptop. Her phone was switched off, and still lists him.
	isOutdated := known.ChangedAt < s.row.RevokedAt || known.ChangedAt <= stored.ChangedAt
	if s.role != Owner || isOutdated {
		return stored, false
	}
	next = readmissionRow{Epoch: s.epoch, ChangedAt: known.ChangedAt, Roles: map[string]Role{}, Inviter: hashOf(s.User)}
	for user, role := range known.Members {
		if s.member(user).Role == "" {
			next.Roles[hashOf(user)] = role
		}
	}
	// A list without anybody to readmit still outdates the earlier lists, if this transaction has created the space.
	return next, !maps.Equal(next.Roles, stored.Roles) || s.isNew
}

// useReadmission is called for each new member, who could otherwise leave and return.
func (s *openSpace) useReadmission(user string) {
	if row := s.readmission(); row.Roles[hashOf(user)] != "" {
		delete(row.Roles, hashOf(user))
		s.putFor(readmissionRows+s.id, row, readmissionTTL)
	}
}

// noteChange stores the space after a change of its members, and makes the owners' devices fetch them.
func (s *openSpace) noteChange(takesRights bool) {
	s.row.ChangedAt = max(s.now.UnixMilli(), s.row.ChangedAt+1)
	if takesRights {
		s.row.RevokedAt = s.row.ChangedAt
	}
	s.put(spaceRows+s.id, s.row)
	for _, m := range s.members() {
		if m.row.Role == Owner {
			s.touchUser(m.name, 0)
		}
	}
}
