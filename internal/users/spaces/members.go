package spaces

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// Member is a user's part in a space.
type Member struct {
	// User is ISSUER:SUBJECT.
	User string `json:"user"`
	Role Role   `json:"role"`
	// Name is for people to read. Members choose their own, so it does not prove who they are.
	Name string `json:"name"`
	// AuthorPrefix is what the member writes in authored tables.
	AuthorPrefix string `json:"author_prefix"`
}

// MemberChange changes the fields of a Member that are not empty.
type MemberChange struct {
	Role Role   `json:"role,omitempty"`
	Name string `json:"name,omitempty"`
}

func (c MemberChange) check() error {
	if c == (MemberChange{}) {
		return fmt.Errorf("%w: give a role or a name", ErrBadRequest)
	}
	return cmp.Or(cmp.Or(c.Role, Reader).check(), checkName(c.Name))
}

// Members lists the members of a space, sorted by user.
func (c Caller) Members(ctx context.Context, id string) ([]Member, error) {
	return transact(ctx, c, func(t *txn) (members []Member, _ error) {
		s, err := t.open(id, Reader)
		if err != nil {
			return nil, err
		}
		for _, m := range s.members() {
			members = append(members, s.describeMember(m.name, m.row))
		}
		return members, nil
	})
}

// SetMember changes a member. Only an administrator can add one this way, or adopt an orphan.
func (c Caller) SetMember(ctx context.Context, id, user string, to MemberChange) (Member, error) {
	if err := cmp.Or(c.checkUser(user), to.check()); err != nil {
		return Member{}, err
	}
	return change(ctx, c, []any{"set", id, user, to}, func(t *txn) (Member, error) {
		s, err := t.open(id, Reader)
		if t.mayBeOrphan(id, err) {
			s, err = t.adopt(id, user, to.Role)
		}
		if err != nil {
			return Member{}, err
		}
		old := s.member(user)
		if err := s.admitChange(user, old, to); err != nil {
			return Member{}, err
		}
		next := memberRow{Role: cmp.Or(to.Role, old.Role), Name: cmp.Or(to.Name, old.Name)}
		return s.describeMember(user, next), s.setMember(user, next)
	})
}

func (s *openSpace) admitChange(user string, old memberRow, to MemberChange) error {
	setsRole, mayName := to.Role != "", s.isAdmin() || user == s.User
	mayAdd := s.isAdmin() && setsRole
	switch {
	case setsRole && s.role != Owner:
		return errNotOwner
	case to.Name != "" && !mayName:
		return fmt.Errorf("%w: members choose their own names", ErrForbidden)
	case old.Role == "" && !mayAdd:
		return ErrNoMember
	case setsRole && to.Role.rank() < old.Role.rank():
		return nil
	}
	return s.countChange()
}

// RemoveMember ends a membership. Members may end their own.
func (c Caller) RemoveMember(ctx context.Context, id, user string) error {
	if err := c.checkUser(user); err != nil {
		return err
	}
	return changeOnly(ctx, c, []any{"remove", id, user}, func(t *txn) error {
		switch s, err := t.open(id, Reader); {
		case err != nil:
			return err
		case user != c.User && s.role != Owner:
			return errNotOwner
		case s.member(user).Role != "":
			return s.setMember(user, memberRow{})
		case slices.Contains(s.departed(), hashOf(user)): // the user has left first, and could use a code under another name
			s.endInvitations()
			return nil
		case s.readmission().Roles[hashOf(user)] != "": // the user has not returned yet
			s.endInvitations()
			s.noteChange(true)
			return nil
		default:
			return ErrNoMember
		}
	})
}

func (s *openSpace) member(user string) (row memberRow) {
	s.get(memberKey(s.id, user), &row)
	return row
}

func (s *openSpace) members() []named[memberRow] {
	return scan[memberRow](s.txn, kv.Query{Prefix: memberKey(s.id, "")})
}

func (s *openSpace) describeMember(user string, row memberRow) Member {
	return Member{User: user, Role: row.Role, Name: cmp.Or(row.Name, subjectOf(user)), AuthorPrefix: prefixOfID(s.id) + authorSuffix(user)}
}

// setMember makes every change to the members of a space that is not being deleted. The zero row removes one.
func (s *openSpace) setMember(user string, next memberRow) error {
	old := s.member(user)
	added := oneIf(next.Role != "") - oneIf(old.Role != "")
	s.row.NumMembers += added
	s.row.NumOwners += oneIf(next.Role == Owner) - oneIf(old.Role == Owner)
	numSpaces := s.touchUser(user, added)
	maxMembers, maxSpaces := s.Service.limitsOf(s.row.Account).Members, s.Service.limitsOf(hashOf(user)).Memberships
	losesOwner := old.Role == Owner && next.Role != Owner
	switch {
	case s.row.NumOwners == 0:
		return lastOwnerError(s.id)
	case losesOwner && s.isLastActiveOwner(user):
		return fmt.Errorf("%w who is not blocked: first choose another owner for %s, or delete it", ErrLastOwner, s.id)
	case added > 0 && s.row.NumMembers > maxMembers:
		return fmt.Errorf("%w: a space may have %d members (space_members): an owner has to remove one", ErrLimit, maxMembers)
	case added > 0 && numSpaces > maxSpaces:
		return fmt.Errorf("%w: a user may belong to %d spaces (memberships): leave one", ErrLimit, maxSpaces)
	case next.Role == "":
		s.delete(memberKey(s.id, user))
	default:
		s.put(memberKey(s.id, user), next)
	}
	s.updateInvitations(user, old, next)
	if losesOwner {
		s.maybeHandOver()
	}
	if next.Role != old.Role {
		s.noteChange(next.Role.rank() < old.Role.rank())
	}
	return nil
}

// updateInvitations follows a change of a member.
func (s *openSpace) updateInvitations(user string, old, next memberRow) {
	isSetByOther := next.Role != old.Role && user != s.User
	switch isLeaving := next.Role == "" && user == s.User; {
	case isLeaving && old.Role != Owner:
		s.closeInvitationsTo(user) // who could otherwise avoid a removal by leaving, and return later
	case next.Role.rank() < old.Role.rank():
		s.endInvitations() // the user may know their codes
	case old.Role == "":
		s.useReadmission(user)
	case isSetByOther && len(s.invitations()) > 0:
		s.closeInvitationsTo(user) // an earlier link must not override the role that an owner has chosen
	}
}

// touchUser gives a user's memberships a new version, and returns their number.
func (t *txn) touchUser(user string, added int) int {
	var row userRow
	if !t.get(userRows+user, &row) {
		t.noteFirstMembership(user)
	}
	row.NumSpaces += added
	t.put(userRows+user, row)
	return row.NumSpaces
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}
