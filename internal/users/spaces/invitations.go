package spaces

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/kv"
)

const (
	codeBytes = 16
	maxUses   = 1000
	maxTTL    = 365 * day
	// A code's row stays for its whole TTL. So in a year, a user may make only longShareDays times Limits.SharesPerDay
	// invitations that last longer than longTTL.
	longTTL, longShareDays = 7 * day, 10
	// maxDepartures bounds a departureRow.
	maxDepartures = 1000
)

// Invitation lets whoever knows its code join a space.
type Invitation struct {
	ID   string `json:"id"`
	Role Role   `json:"role"`
	// Uses is how many more users it admits.
	Uses    int       `json:"uses"`
	Expires time.Time `json:"expires"`
	// Code is only in the answer to the request that has made the invitation.
	Code string `json:"code,omitempty"`
}

// InvitationOptions describes a new invitation.
type InvitationOptions struct {
	Role Role `json:"role"`
	// TTL is how long it is valid. Default 7 days, and at most 365.
	TTL kv.TTL `json:"ttl,omitempty"`
	// Uses is how many users it admits. Default 1, and at most 1000.
	Uses int `json:"uses,omitempty"`
	// Code is 16 random bytes in lower-case hexadecimal. Default: a new one.
	Code string `json:"code,omitempty"`
}

// NewCode draws the code of an invitation.
func NewCode() string {
	code := make([]byte, codeBytes)
	_, _ = rand.Read(code) // it never fails
	return hex.EncodeToString(code)
}

func (o InvitationOptions) check() (time.Duration, error) {
	ttl, err := cmp.Or(o.TTL, "7d").Duration()
	isCode := len(o.Code) == 2*codeBytes && strings.Trim(o.Code, "0123456789abcdef") == ""
	switch {
	case err != nil || ttl > maxTTL:
		return 0, fmt.Errorf("%w: ttl is a time of up to 365 days, such as 30m or 7d, not %.40q", ErrBadRequest, o.TTL)
	case o.Uses < 0 || o.Uses > maxUses:
		return 0, fmt.Errorf("%w: uses is a number from 1 to %d", ErrBadRequest, maxUses)
	case o.Code != "" && !isCode:
		return 0, fmt.Errorf("%w: a code is %d random bytes in lower-case hexadecimal", ErrBadRequest, codeBytes)
	}
	return ttl, o.Role.check()
}

// Invite makes an invitation. The answer to a repetition has the code only if the request has it, since it is not stored.
func (c Caller) Invite(ctx context.Context, id string, o InvitationOptions) (Invitation, error) {
	ttl, err := o.check()
	if err != nil {
		return Invitation{}, err
	}
	code, name := cmp.Or(o.Code, NewCode()), newID()
	made, err := change(ctx, c, []any{"invite", id, o}, func(t *txn) (Invitation, error) {
		s, err := t.open(id, Owner)
		if err != nil {
			return Invitation{}, err
		}
		i := Invitation{ID: name, Role: o.Role, Uses: cmp.Or(o.Uses, 1), Expires: t.now.Add(ttl)}
		return i, s.addInvitation(i, code)
	})
	made.Code = o.Code
	if made.ID == name {
		made.Code = code
	}
	return made, err
}

func (s *openSpace) addInvitation(i Invitation, code string) error {
	switch {
	case s.get(codeRows+hashOf(code), new(codeRow)):
		return fmt.Errorf("%w: this code has been used before: draw a new one", ErrBadRequest)
	case len(s.invitations()) >= s.Service.limitsOf(s.row.Account).Invitations:
		return fmt.Errorf("%w: a space may have %d open invitations (space_invitations): revoke one", ErrLimit, s.Service.limitsOf(s.row.Account).Invitations)
	}
	s.putFor(codeRows+hashOf(code), codeRow{Space: s.id, Invitation: i.ID}, i.Expires.Sub(s.now))
	s.putInvitation(invitationRow{Invitation: i, Epoch: s.epoch, NumDeparted: len(s.departed()), Inviter: hashOf(s.User)})
	if err := s.countShare(); err != nil || i.Expires.Sub(s.now) <= longTTL {
		return err
	}
	return s.count(func(a *accountRow) *counter { return &a.LongInvitations }, maxTTL, longShareDays*s.limits.SharesPerDay,
		"invitations a year with a ttl of over 7 days (shares_per_day)")
}

// Invitations lists the open invitations of a space.
func (c Caller) Invitations(ctx context.Context, id string) ([]Invitation, error) {
	return transact(ctx, c, func(t *txn) ([]Invitation, error) {
		s, err := t.open(id, Owner)
		if err != nil {
			return nil, err
		}
		return s.invitations(), nil
	})
}

// Revoke ends an invitation.
func (c Caller) Revoke(ctx context.Context, id, invitation string) error {
	return changeOnly(ctx, c, []any{"revoke", id, invitation}, func(t *txn) error {
		s, err := t.open(id, Owner)
		if err != nil {
			return err
		}
		if _, isOpen := s.invitation(invitation); !isOpen {
			return ErrNoInvitation
		}
		t.delete(invitationKey(id, invitation))
		return nil
	})
}

// Join makes the caller a member. It raises the role of one who already is, if the invitation is open to that user.
// Otherwise it changes nothing for a member, and works even if the invitation is used up.
func (c Caller) Join(ctx context.Context, code, memberName string) (Space, error) {
	if c.isAdmin() {
		return Space{}, fmt.Errorf("%w: only an end user can join a space: add one with 'kvnode space grant'", ErrBadRequest)
	}
	if err := checkName(memberName); err != nil {
		return Space{}, err
	}
	return change(ctx, c, []any{"join", code, memberName}, func(t *txn) (Space, error) {
		var found codeRow
		s := &openSpace{txn: t}
		if !t.get(codeRows+hashOf(code), &found) || !t.get(spaceRows+found.Space, &s.row) {
			return Space{}, ErrNoInvitation
		}
		s.id = found.Space
		if err := s.accept(found.Invitation, memberName); err != nil {
			return Space{}, err
		}
		return s.describe(), nil
	})
}

func (s *openSpace) accept(invitation, memberName string) error {
	old := s.member(s.User)
	s.role = old.Role
	i, isOpen := s.invitation(invitation)
	admits := isOpen && !s.isClosedToCaller(i) && !s.isInviterBlocked(i.Inviter)
	switch raises := admits && i.Role.rank() > old.Role.rank(); {
	case !raises && old.Role == "":
		return ErrNoInvitation
	case !raises:
		return s.countChange()
	}
	i.Uses--
	s.putInvitation(i)
	s.role = i.Role
	return cmp.Or(s.countChange(), s.setMember(s.User, memberRow{Role: i.Role, Name: s.memberName(cmp.Or(memberName, old.Name))}))
}

func (t *txn) isOpen(row invitationRow) bool {
	return row.Epoch == t.epoch && row.Expires.Sub(t.now) >= kv.MinTTL
}

func (s *openSpace) invitation(name string) (row invitationRow, isOpen bool) {
	exists := isID(name) && s.get(invitationKey(s.id, name), &row)
	return row, exists && s.isOpen(row)
}

func (s *openSpace) invitations() []Invitation {
	open := []Invitation{}
	for _, i := range scan[invitationRow](s.txn, kv.Query{Prefix: invitationKey(s.id, "")}) {
		if s.isOpen(i.row) {
			open = append(open, i.row.Invitation)
		}
	}
	return open
}

func (s *openSpace) putInvitation(i invitationRow) {
	if i.Uses == 0 {
		s.delete(invitationKey(s.id, i.ID))
		return
	}
	s.putFor(invitationKey(s.id, i.ID), i, i.Expires.Sub(s.now))
}

// endInvitations also deletes those that have expired by this node's clock, which may be ahead of another's.
func (s *openSpace) endInvitations() {
	for _, i := range scan[invitationRow](s.txn, kv.Query{Prefix: invitationKey(s.id, "")}) {
		s.delete(invitationKey(s.id, i.name))
	}
	s.delete(departureRows + s.id)
	s.delete(readmissionRows + s.id)
}

func (s *openSpace) departed() []string {
	var row departureRow
	s.get(departureRows+s.id, &row)
	return row.Users
}

// closeInvitationsTo keeps a user from accepting the invitations that are open now.
func (s *openSpace) closeInvitationsTo(user string) {
	departed := s.departed()
	// An invitation that seems to have expired counts too, since this node's clock may be ahead.
	stored := scan[invitationRow](s.txn, kv.Query{Prefix: invitationKey(s.id, "")})
	isAnyoneInvited := len(stored) > 0 || len(s.readmission().Roles) > 0
	if len(departed) >= maxDepartures || !isAnyoneInvited {
		s.endInvitations()
		return
	}
	s.put(departureRows+s.id, departureRow{Users: append(departed, hashOf(user))})
}

// isClosedToCaller reports whether the caller has left the space, or an owner has promoted them, since an invitation was made.
func (s *openSpace) isClosedToCaller(i invitationRow) bool {
	departed := s.departed()
	return slices.Contains(departed[min(i.NumDeparted, len(departed)):], hashOf(s.User))
}
