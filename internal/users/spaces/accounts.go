package spaces

// Each space counts towards one account, which has Limits.Spaces, Limits.Bytes and Limits.ContentBytes. A user has two:
//
//   - The own account has the spaces that the user has created or taken over. Nobody else can add to it, apart from an
//     administrator. Joining is not consent, because a link does not show its role or the size of its space.
//   - The second account receives a space whose payer is no longer an owner. It has spaces of only one earlier account at
//     a time, so a stranger's full space cannot take the room of one that the user works in.
//
// A space that fits no owner's second account stays where it is until someone takes it over. Otherwise two users could
// store any amount, by filling one space after another and handing it over.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
)

// Measure returns the stored bytes of some spaces, outside and inside content tables, and whether the share of new accounts
// has room for that much more.
type Measure func(prefixes []string) (bytes, contentBytes int64, fitsNewShare bool)

// secondAccountSuffix follows the name of a user's own account.
const secondAccountSuffix = "+"

// AccountsUsedBy returns the account of each space of which a user is a member. s may be nil.
func (s *Service) AccountsUsedBy(user string) (accounts []string) {
	if s == nil {
		return nil
	}
	for _, m := range s.mirror.membershipsOf(user).list {
		name, _ := s.Account(m.prefix)
		accounts = append(accounts, name)
	}
	return accounts
}

// TakeOver moves a space to the own account of an owner, by default the caller. An administrator may exceed its limits.
func (c Caller) TakeOver(ctx context.Context, id, user string) error {
	user = cmp.Or(user, c.User)
	if err := c.checkUser(user); err != nil {
		return err
	}
	return changeOnly(ctx, c, []any{"take over", id, user}, func(t *txn) error {
		s, err := t.open(id, Owner)
		switch {
		case err != nil:
			return err
		case user != c.User && !c.isAdmin():
			return fmt.Errorf("%w: only an administrator can charge a space to another user: ask that user to take it over", ErrForbidden)
		case s.member(user).Role != Owner:
			return fmt.Errorf("%w: only an owner can take a space over: first give the user that role", ErrBadRequest)
		case s.row.Account == hashOf(user):
			return t.countChange()
		}
		if err := s.checkRoomIn(hashOf(user)); err != nil && !c.isAdmin() {
			return err
		}
		s.moveTo(hashOf(user))
		return t.countChange()
	})
}

// maybeHandOver follows the loss of an owner. It never refuses that change.
func (s *openSpace) maybeHandOver() {
	var owners []string
	for _, m := range s.members() {
		if m.row.Role == Owner {
			owners = append(owners, hashOf(m.name))
		}
	}
	if slices.Contains(owners, strings.TrimSuffix(s.row.Account, secondAccountSuffix)) {
		return
	}
	// Anna hands a space to a new account, and leaves. Strangers who fill the share must not stop her colleague's writes.
	if !s.Service.IsNewAccount(s.row.Account) && s.hasEstablishedWriter() {
		owners = slices.DeleteFunc(owners, s.Service.IsNewAccount)
	}
	for _, owner := range owners {
		name := owner + secondAccountSuffix
		a := s.account(name)
		hasOtherGiver := a.NumCreated > 0 && a.From != s.row.Account
		// Otherwise new accounts could fill their share again and again, and pass each filling to an established user.
		leavesNewShare := s.Service.IsNewAccount(s.row.Account) && !s.Service.IsNewAccount(name)
		if !hasOtherGiver && !leavesNewShare && s.checkRoomIn(name) == nil {
			s.moveTo(name)
			return
		}
	}
}

func (s *openSpace) hasEstablishedWriter() bool {
	return slices.ContainsFunc(s.members(), func(m named[memberRow]) bool {
		return m.row.Role != Reader && !s.Service.IsNewUser(m.name)
	})
}

func (t *txn) account(name string) (a accountRow) {
	t.get(accountRows+name, &a)
	return a
}

// checkCount returns an error unless an account may have one more space.
func (t *txn) checkCount(name string) error {
	limits := t.Service.limitsOf(name)
	switch a := t.account(name); {
	case a.NumCreated >= limits.Spaces:
		return fmt.Errorf("%w: a user may have created %d spaces (spaces), including those taken over: %s", ErrLimit, limits.Spaces, t.adviceFor(name))
	case a.NumDeleted >= limits.DeletedSpaces:
		return fmt.Errorf("%w: %d spaces of this user have been deleted (deleted_spaces): use an existing one, or ask for a higher limit",
			ErrLimit, a.NumDeleted)
	}
	return nil
}

// adviceFor says how to make room in the caller's account. Only an owner could delete a space.
func (t *txn) adviceFor(account string) string {
	for _, prefix := range t.Service.mirror.prefixesOf(account) {
		if !t.isAdmin() && t.Service.RoleOf(t.User, prefix) != Owner {
			return "ask an owner of the space " + idOfPrefix(prefix) + " to take it over"
		}
	}
	return "delete one"
}

// checkRoomIn returns an error unless the space fits into another account.
func (s *openSpace) checkRoomIn(name string) error {
	if s.Service.IsNewAccount(name) && !s.Service.IsNewAccount(s.row.Account) {
		if _, _, fits := s.Measure([]string{prefixOfID(s.id)}); !fits {
			return fmt.Errorf("%w: this space does not fit the room for new accounts (new_accounts): ask the operator to mark your account as established", ErrLimit)
		}
	}
	if err := s.checkCount(name); err != nil || s.account(name).NumCreated == 0 {
		return err
	}
	s.fail(s.refreshMirror()) // another space may have moved there a moment ago
	bytes, contentBytes, _ := s.Measure(append(slices.Clip(s.Service.mirror.prefixesOf(name)), prefixOfID(s.id)))
	var setting string
	switch limits := s.Service.limitsOf(name); {
	case bytes > limits.Bytes:
		setting = "space_bytes"
	case contentBytes > limits.ContentBytes:
		setting = "content_space_bytes"
	default:
		return nil
	}
	return fmt.Errorf("%w: this space and your others would exceed your quota (%s): first delete some keys", ErrLimit, setting)
}

func (s *openSpace) moveTo(account string) {
	s.changeAccount(s.row.Account, func(a *accountRow) { a.NumCreated-- })
	s.changeAccount(account, func(a *accountRow) {
		a.NumCreated++
		a.From = s.row.Account
	})
	s.row.Account = account
	s.put(spaceRows+s.id, s.row)
}
