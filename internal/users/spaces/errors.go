package spaces

import (
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

// Errors that refuse a request. Nothing was changed.
var (
	// ErrNoSpace is also the answer to anyone who is not a member.
	ErrNoSpace      = errors.New("no such space, or you are not a member: ask an owner for an invitation")
	ErrNoMember     = errors.New("the space has no such member: invite that user")
	ErrNoInvitation = errors.New("no such invitation, or it has expired, been used or been revoked: ask an owner for a new one")
	ErrLastOwner    = errors.New("a space must keep an owner")
	ErrLimit        = errors.New("limit reached")
	// ErrForbidden and ErrBadRequest stand for the errors of those names in the packages above this one.
	ErrForbidden  = errors.New("not allowed")
	ErrBadRequest = errors.New("bad request")
)

// Causes of an error of Service.Ready that only an operator can remove.
var (
	ErrMissingTable  = errors.New("the table of members is missing")
	ErrRenamedIssuer = errors.New("the members are those of another issuer")
)

var (
	errAdoptionNeedsOwner = reword.As("no such space: to bring back one that a restore has lost, first give it an owner", ErrNoSpace)
	errNotReadmitted      = reword.As("you are not a member of this space: try again once its owner has recovered it, or has invited you again", ErrNoSpace)
	errOrphanHasKeys      = fmt.Errorf("%w: the space has kept keys, but lost its members: ask the administrator to make you its owner", ErrForbidden)
	errNotOwner           = fmt.Errorf("%w: only an owner of the space can do this", ErrForbidden)
	errRestoring          = fmt.Errorf("%w: the members of spaces are being restored", kv.ErrNotReady)
	errUnconfirmed        = reword.As("not ready: this node cannot confirm who is a member of a space: try again, here or at another node", kv.ErrNotReady)
)

func missingTableError(table string) error {
	return reword.As(fmt.Sprintf("not ready: the members of spaces belong in the strong table %s, which this node lacks: "+
		"restore it with 'kvnode restore FILE %[1]s', or "+
		"create it with 'kvnode table create %[1]s --consistency strong' only if there have never been spaces", table), kv.ErrNotReady, ErrMissingTable)
}

func renamedError(table, former, current string) error {
	return reword.As(fmt.Sprintf("not ready: the members in the table %s are users of the issuer %s, which is now named %s: "+
		"name it %[2]s again in the users file, and reload that; to start without its spaces, name another table of members",
		table, former, current), kv.ErrNotReady, ErrRenamedIssuer)
}

func lastOwnerError(ids string) error {
	return fmt.Errorf("%w: first choose another owner for %s, or delete it", ErrLastOwner, ids)
}
