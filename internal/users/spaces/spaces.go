package spaces

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// MaxPage is the most spaces in a page of all.
const MaxPage = 1000

// Space describes a space to one user.
type Space struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	// Prefix begins all keys of the space.
	Prefix string `json:"prefix"`
	// Role is the user's, and AuthorPrefix is what the user writes in authored tables. An administrator has neither.
	Role         Role   `json:"role,omitempty"`
	AuthorPrefix string `json:"author_prefix,omitempty"`
}

// Options describes a new space.
type Options struct {
	Name string `json:"name,omitempty"`
	// MemberName is the owner's name in the list of members. Default: that in the token.
	MemberName string `json:"member_name,omitempty"`
	// Owner is given by an administrator, as ISSUER:SUBJECT. The space counts as created by that user.
	Owner string `json:"owner,omitempty"`
}

// Page is a list of spaces, sorted by ID.
type Page struct {
	Spaces []Space `json:"spaces"`
	// Version is that of the user's memberships, as feeds announce it.
	Version uint64 `json:"version,omitempty"`
	// Epoch is Position.Epoch, in the list of a user.
	Epoch string `json:"epoch,omitempty"`
	// Changed says when the members last changed, in Unix milliseconds. It has the IDs of the spaces that the user owns and has shared.
	Changed map[string]int64 `json:"changed_at_ms,omitempty"`
	// Next is the last ID of the page, if more follow.
	Next string `json:"next,omitempty"`
}

func describe(id, name, user string, role Role) Space {
	s := Space{ID: id, Name: name, Prefix: prefixOfID(id)}
	if user != "" {
		s.Role, s.AuthorPrefix = role, s.Prefix+authorSuffix(user)
	}
	return s
}

// openSpace is a space within a transaction.
type openSpace struct {
	*txn
	id  string
	row spaceRow
	// role is the caller's.
	role Role
	// isNew is set if this transaction creates the space.
	isNew bool
}

// open reads a space in which the caller has at least a role.
func (t *txn) open(id string, needed Role) (*openSpace, error) {
	if !isID(id) {
		return nil, ErrNoSpace
	}
	s := &openSpace{txn: t, id: id, role: Owner}
	if !t.isAdmin() {
		s.role = s.member(t.User).Role
	}
	switch {
	case s.role == "" || !t.get(spaceRows+id, &s.row):
		return nil, ErrNoSpace
	case s.role.rank() < needed.rank():
		return nil, errNotOwner
	}
	return s, nil
}

func (s *openSpace) describe() Space { return describe(s.id, s.row.Name, s.User, s.role) }

// Create creates a space with one owner.
func (c Caller) Create(ctx context.Context, o Options) (Space, error) {
	owner := cmp.Or(o.Owner, c.User)
	switch {
	case owner == "":
		return Space{}, fmt.Errorf("%w: an administrator must name the owner, as %s:SUBJECT", ErrBadRequest, c.Service.Issuer)
	case owner != c.User && !c.isAdmin():
		return Space{}, fmt.Errorf("%w: only an administrator can name another owner: invite that user", ErrForbidden)
	}
	if err := cmp.Or(checkName(o.Name), checkName(o.MemberName), c.checkUser(owner)); err != nil {
		return Space{}, err
	}
	return change(ctx, c, []any{"create", o}, func(t *txn) (Space, error) {
		s, err := t.create(t.unusedID(owner), Options{Name: o.Name, MemberName: o.MemberName, Owner: owner})
		if err != nil {
			return Space{}, err
		}
		return s.describe(), nil
	})
}

func (t *txn) create(id string, o Options) (*openSpace, error) {
	if err := t.checkCount(hashOf(o.Owner)); err != nil {
		return nil, err
	}
	s := t.newSpace(id, o.Name, o.Owner)
	return s, cmp.Or(t.countShare(), s.setMember(o.Owner, memberRow{Role: Owner, Name: t.memberName(o.MemberName)}))
}

// newSpace counts a space as created by a user. It is stored with its first member.
func (t *txn) newSpace(id, name, creator string) *openSpace {
	if !t.get(secretRow, new(string)) {
		t.put(secretRow, rand.Text())
	}
	s := &openSpace{txn: t, id: id, row: spaceRow{Name: name, Account: hashOf(creator)}, role: Owner, isNew: true}
	t.changeAccount(s.row.Account, func(a *accountRow) { a.NumCreated++ })
	return s
}

// Get describes a space.
func (c Caller) Get(ctx context.Context, id string) (Space, error) {
	return transact(ctx, c, func(t *txn) (Space, error) {
		s, err := t.open(id, Reader)
		if err != nil {
			return Space{}, err
		}
		return s.describe(), nil
	})
}

// List returns the spaces of a user, by default the caller. Without a majority, they are those that this node knows.
// An administrator who names no user gets up to limit of all spaces, starting after an ID.
func (c Caller) List(ctx context.Context, user, after string, limit int) (Page, error) {
	switch user = cmp.Or(user, c.User); {
	case user == "":
		return c.listAll(ctx, after, cmp.Or(limit, MaxPage))
	case user != c.User && !c.isAdmin():
		return Page{}, fmt.Errorf("%w: only an administrator can list the spaces of another user", ErrForbidden)
	case after != "" || limit != 0:
		return Page{}, fmt.Errorf("%w: the spaces of one user are not paged: leave out after and limit", ErrBadRequest)
	}
	if err := c.checkUser(user); err != nil {
		return Page{}, err
	}
	if err := c.Service.ConfirmUser(ctx, user); err != nil {
		return Page{}, err
	}
	return c.Service.mirror.spacesOf(user)
}

func (c Caller) listAll(ctx context.Context, after string, limit int) (Page, error) {
	return transact(ctx, c, func(t *txn) (Page, error) {
		page := Page{Spaces: []Space{}}
		for _, s := range scan[spaceRow](t, kv.Query{Prefix: spaceRows, From: spaceRows + after + "\x00", Limit: limit + 1}) {
			page.Spaces = append(page.Spaces, describe(s.name, s.row.Name, "", ""))
		}
		if len(page.Spaces) > limit {
			page.Spaces, page.Next = page.Spaces[:limit], page.Spaces[limit-1].ID
		}
		return page, nil
	})
}

// Rename changes the name of a space.
func (c Caller) Rename(ctx context.Context, id, name string) (Space, error) {
	return change(ctx, c, []any{"rename", id, name}, func(t *txn) (Space, error) {
		s, err := t.open(id, Owner)
		if err := cmp.Or(err, checkName(name), t.countChange()); err != nil {
			return Space{}, err
		}
		s.row.Name = name
		t.put(spaceRows+id, s.row)
		for _, m := range s.members() {
			t.touchUser(m.name, 0)
		}
		return s.describe(), nil
	})
}

// Delete ends all rights in a space. Its keys are erased in the background. An administrator can also delete an orphan.
func (c Caller) Delete(ctx context.Context, id string) error {
	return changeOnly(ctx, c, []any{"delete", id}, func(t *txn) error {
		s, err := t.open(id, Owner)
		if t.mayBeOrphan(id, err) {
			return t.deleteOrphan(ctx, id)
		}
		if err == nil {
			s.dissolve()
		}
		return err
	})
}

func (s *openSpace) dissolve() {
	for _, m := range s.members() {
		s.delete(memberKey(s.id, m.name))
		s.touchUser(m.name, -1)
	}
	s.endInvitations()
	s.changeAccount(s.row.Account, func(a *accountRow) {
		a.NumCreated--
		a.NumDeleted++
	})
	s.delete(spaceRows + s.id)
	s.retire(s.id)
}

// retire makes all nodes erase the keys of a space, and keeps its ID from being used again.
func (t *txn) retire(id string) {
	t.put(deletionRows+id, deletionRow{})
	t.put(retiredRows+id, struct{}{})
}
