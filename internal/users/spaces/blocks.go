package spaces

// A blocked user stays a member, so that lifting the block restores everything. Meanwhile that user admits nobody, and
// does not count as the owner that a space must keep.

import (
	"context"
	"slices"
)

// IsBlockedInFile reports whether the users file blocks a user. s may be nil.
func (s *Service) IsBlockedInFile(user string) bool {
	return s != nil && slices.Contains(s.Blocked, user)
}

// SoleOwnerships returns the IDs of the spaces whose other members have no owner without this user.
func (s *Service) SoleOwnerships(ctx context.Context, user string) ([]string, error) {
	return transact(ctx, Caller{Service: s, User: user}, func(t *txn) (ids []string, _ error) {
		for _, m := range s.mirror.membershipsOf(user).list {
			space, err := t.open(idOfPrefix(m.prefix), Owner)
			if err == nil && space.row.NumMembers > 1 && !space.hasActiveOwnerBesides(user) {
				ids = append(ids, space.id)
			}
		}
		return ids, nil
	})
}

func (t *txn) isBlocked(user string) bool {
	var p Profile
	t.get(profileRows+hashOf(user), &p)
	return p.IsBlocked || t.Service.IsBlockedInFile(user)
}

// isInviterBlocked takes the hash of an inviter, who is an administrator or still an owner. Releases before 0.4.0 have
// not recorded one, so their invitations may be those of any owner.
func (s *openSpace) isInviterBlocked(inviter string) bool {
	return slices.ContainsFunc(s.members(), func(m named[memberRow]) bool {
		mayHaveInvited := m.row.Role == Owner && (inviter == "" || inviter == hashOf(m.name))
		return mayHaveInvited && s.isBlocked(m.name)
	})
}

// isLastActiveOwner reports whether all owners but this one are blocked.
func (s *openSpace) isLastActiveOwner(owner string) bool {
	return !s.isBlocked(owner) && !s.hasActiveOwnerBesides(owner)
}

func (s *openSpace) hasActiveOwnerBesides(user string) bool {
	return slices.ContainsFunc(s.members(), func(m named[memberRow]) bool {
		return m.row.Role == Owner && m.name != user && !s.isBlocked(m.name)
	})
}
