package rest

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

// Types of spaces, which are key prefixes that end users share with each other.
type (
	// Space has a space's ID, Name and Prefix, and the user's Role and AuthorPrefix in it.
	Space = spaces.Space
	// SpaceOptions has the Name of a new space, and its owner's MemberName. An administrator also gives the Owner.
	SpaceOptions = spaces.Options
	// SpaceRole is "reader", "writer" or "owner".
	SpaceRole = spaces.Role
	// SpaceMember has a member's User, Role, Name and AuthorPrefix.
	SpaceMember = spaces.Member
	// SpaceMemberChange has a member's new Role or Name. An empty field stays as it is.
	SpaceMemberChange = spaces.MemberChange
	// Invitation has an invitation's ID, Role, remaining Uses and the time when it Expires. A new one also has its Code.
	Invitation = spaces.Invitation
	// InvitationOptions has the Role of a new invitation, its TTL (default 7 days) and its Uses (default 1).
	InvitationOptions = spaces.InvitationOptions
	// ErasedUser lists the spaces that a User has Left or that were Deleted, the Erased prefixes, and the grants that were Kept.
	ErasedUser = spaces.ErasedUser
)

// Errors of spaces. Nothing was changed.
var (
	// ErrNoSpace is also the answer to anyone who is not a member.
	ErrNoSpace       = spaces.ErrNoSpace
	ErrNoSpaceMember = spaces.ErrNoMember
	ErrNoInvitation  = spaces.ErrNoInvitation
	ErrLastOwner     = spaces.ErrLastOwner
	ErrSpaceLimit    = spaces.ErrLimit
)

// Spaces manages the spaces of one issuer. Users are named as ISSUER:SUBJECT, or "me".
//
// A change whose answer is lost is repeated a few times, and counts once. To repeat it yourself after that, set
// kv.CallOptions.IdempotencyKey, and for an invitation also its Code.
type Spaces struct {
	// Issuer is needed only by an administrator, if several issuers have spaces.
	Issuer string
	client *Client
}

// Spaces returns the verbs on spaces.
func (c *Client) Spaces() Spaces { return Spaces{client: c} }

// Create creates a space with one owner.
func (s Spaces) Create(ctx context.Context, o SpaceOptions) (space Space, err error) {
	err = s.call(ctx, http.MethodPost, httpwire.SpacesPath, o, &space)
	return space, err
}

// List returns the caller's spaces, or all for an administrator.
func (s Spaces) List(ctx context.Context) ([]Space, error) { return s.list(ctx, httpwire.SpacesPath) }

// ListOf returns the spaces of a user to an administrator.
func (s Spaces) ListOf(ctx context.Context, user string) ([]Space, error) {
	return s.list(ctx, withParam(httpwire.SpacesPath, "user", user))
}

func (s Spaces) list(ctx context.Context, path string) ([]Space, error) {
	for all, next := []Space{}, path; ; {
		var page spaces.Page
		if err := s.call(ctx, http.MethodGet, next, nil, &page); err != nil {
			return nil, err
		}
		all = append(all, page.Spaces...)
		if page.Next == "" {
			return all, nil
		}
		next = withParam(path, "after", page.Next)
	}
}

// Get describes a space.
func (s Spaces) Get(ctx context.Context, id string) (space Space, err error) {
	err = s.call(ctx, http.MethodGet, spacePath(id), nil, &space)
	return space, err
}

// Rename changes the name of a space.
func (s Spaces) Rename(ctx context.Context, id, name string) (space Space, err error) {
	err = s.call(ctx, http.MethodPatch, spacePath(id), httpwire.SpaceNameJSON{Name: &name}, &space)
	return space, err
}

// Delete ends all rights in a space at once. Its keys are then erased in the background.
func (s Spaces) Delete(ctx context.Context, id string) error {
	return s.call(ctx, http.MethodDelete, spacePath(id), nil, nil)
}

// TakeOver makes a space count towards the limits of one of its owners. Only an administrator can name a user other than "me".
func (s Spaces) TakeOver(ctx context.Context, id, user string) error {
	return s.call(ctx, http.MethodPost, withParam(spacePath(id)+"/takeover", "user", user), nil, nil)
}

// Members lists the members of a space.
func (s Spaces) Members(ctx context.Context, id string) ([]SpaceMember, error) {
	var body httpwire.SpaceMembersJSON[spaces.Member]
	err := s.call(ctx, http.MethodGet, spacePath(id)+"/members", nil, &body)
	return body.Members, err
}

// SetMember changes a member's role, or the caller's own name. Only an administrator can add a member this way.
// A demotion ends the space's open invitations.
func (s Spaces) SetMember(ctx context.Context, id, user string, to SpaceMemberChange) (member SpaceMember, err error) {
	err = s.call(ctx, http.MethodPut, spacePath(id)+"/members/"+userSegment(user), to, &member)
	return member, err
}

// Remove ends a membership, and the space's open invitations. To leave a space, remove "me".
// When a reader or writer leaves, the invitations stay open for others.
func (s Spaces) Remove(ctx context.Context, id, user string) error {
	return s.call(ctx, http.MethodDelete, spacePath(id)+"/members/"+userSegment(user), nil, nil)
}

// Invite makes an invitation. Nodes store only a hash of its code.
func (s Spaces) Invite(ctx context.Context, id string, o InvitationOptions) (made Invitation, err error) {
	o.Code = cmp.Or(o.Code, spaces.NewCode())
	err = s.call(ctx, http.MethodPost, spacePath(id)+"/invitations", o, &made)
	return made, err
}

// Invitations lists the open invitations of a space.
func (s Spaces) Invitations(ctx context.Context, id string) ([]Invitation, error) {
	var body httpwire.InvitationsJSON[spaces.Invitation]
	err := s.call(ctx, http.MethodGet, spacePath(id)+"/invitations", nil, &body)
	return body.Invitations, err
}

// Revoke ends the invitation with an ID.
func (s Spaces) Revoke(ctx context.Context, id, invitation string) error {
	return s.call(ctx, http.MethodDelete, spacePath(id)+"/invitations/"+pathSegment(invitation), nil, nil)
}

// Join accepts an invitation. memberName is what the other members see. If it is empty, they see the name in the token.
func (s Spaces) Join(ctx context.Context, code, memberName string) (space Space, err error) {
	err = s.call(ctx, http.MethodPost, httpwire.SpacesPath+"/join", httpwire.JoinJSON{Code: code, MemberName: memberName}, &space)
	return space, err
}

// EraseUser ends an end user's memberships. It erases the spaces that have no other member, and the prefixes that only
// the user's subject grants. ErrLastOwner names the spaces that first need another owner. It can be repeated after any error.
func (c *Client) EraseUser(ctx context.Context, user string) (erased ErasedUser, err error) {
	err = c.Spaces().call(ctx, http.MethodPost, "/v1/users/"+userSegment(user)+"/erase", nil, &erased)
	return erased, err
}

func spacePath(id string) string { return httpwire.SpacesPath + "/" + pathSegment(id) }

// userSegment differs from pathSegment in that a subject may contain a slash.
func userSegment(user string) string {
	if httpwire.IsSpecialSegment(user) {
		return pathSegment(user)
	}
	return url.PathEscape(user)
}

func (s Spaces) call(ctx context.Context, method, path string, body, answer any) (err error) {
	const repetitions, pause = 3, 200 * time.Millisecond
	r := request{method: method, path: path}
	if s.Issuer != "" {
		r.path = withParam(path, "issuer", s.Issuer)
	}
	if body != nil {
		if r, err = r.withJSON(body); err != nil {
			return err
		}
	}
	ctx = kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: cmp.Or(kv.CallOptionsOf(ctx).IdempotencyKey, rand.Text())})
	_, err = s.client.call(ctx, r, answer)
	if r.reads() || !isAnyOf(err, ErrUnreachable, ErrPeerFailed, kv.ErrOutcomeUnknown) {
		return err
	}
	for n := 0; n < repetitions && wait.Sleep(ctx, pause); n++ {
		// Any other error, such as a lack of a majority, says nothing about the first attempt.
		_, again := s.client.call(ctx, r, answer)
		if again == nil || isAnyOf(again, ErrNoSpace, ErrNoSpaceMember, ErrNoInvitation, ErrLastOwner, ErrSpaceLimit, ErrBadRequest, access.ErrForbidden) {
			return again
		}
	}
	return err
}

func isAnyOf(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
