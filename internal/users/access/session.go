package access

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/users/issuer"
)

var (
	errRevoked        = fmt.Errorf("%w: these credentials are not valid any more", ErrUnauthenticated)
	errNotForEndUsers = fmt.Errorf("%w: an identity provider's token only reads, writes and watches keys: "+
		"use a login from the users file for this", ErrForbidden)
)

// Session is an authenticated client. Its methods consult the current users, so it may be kept
// across reloads. Sessions with the same credentials compare equal. The zero Session has no rights.
type Session struct {
	guard  *Guard
	name   string
	method loginMethod
	hash   string // of the password or token, as stored in the file
	// endUser is nil unless the method is byIssuer.
	endUser *endUser
	// grace is how long the session outlasts the token of an end user.
	grace time.Duration
}

// transferGrace lets a value of 16 MiB, the default limit, pass at 2 kB a second. That is the least that a browser waits for.
const transferGrace = 3 * time.Hour

// loginMethod is how a client authenticated.
type loginMethod int

const (
	noUsers loginMethod = iota + 1
	byPassword
	byToken
	byCertificate
	byIssuer
)

// Name returns the user's name, or "" on a node without users.
func (s Session) Name() string { return s.name }

// IsEndUser reports whether the client has logged in with a token of an [Issuer].
func (s Session) IsEndUser() bool { return s.method == byIssuer }

// Expires returns the claim "exp" of an end user's token, which is accepted for a minute longer. For other
// logins it returns the zero time.
func (s Session) Expires() time.Time {
	if s.endUser == nil {
		return time.Time{}
	}
	return s.endUser.expires
}

// ForTransfer returns the session for a request that has begun to send or receive one value. That may take longer than
// any token lasts, as Clerk's minute does, so the session outlasts its token. It loses its rights in all other ways.
func (s Session) ForTransfer() Session {
	s.grace = transferGrace
	return s
}

// deadline is when the session of an end user ends.
func (s Session) deadline() time.Time { return s.endUser.deadline().Add(s.grace) }

func (s Session) hasExpired() bool { return s.endUser != nil && !time.Now().Before(s.deadline()) }

// Limits returns the limits of an end user, with the defaults filled in. Enforcing them is up to the server.
func (s Session) Limits() Limits {
	if a := s.account(); a != nil && a.provider != nil {
		return a.provider.limitsOf(a.id)
	}
	return Limits{}.withDefaults()
}

// Grant is a role on the tables that match a pattern, or on their keys with a prefix.
type Grant struct {
	Role          Role
	Table, Prefix string
}

// Grants lists the user's roles, lowest first, apart from those in spaces. On a node without users, that is Admin on AllTables.
func (s Session) Grants() (grants []Grant) {
	if s.method == noUsers {
		return []Grant{{Role: Admin, Table: AllTables}}
	}
	a := s.account()
	if a == nil {
		return nil
	}
	for _, role := range Roles() {
		for _, grant := range *a.Patterns(role) {
			table, prefix, _ := strings.Cut(grant, prefixSeparator)
			grants = append(grants, Grant{Role: role, Table: table, Prefix: prefix})
		}
	}
	return grants
}

// TruncatedGrants lists the grants of an end user's issuer for which the token has too many values. Each gives only
// the prefixes of the first 64.
func (s Session) TruncatedGrants() []string {
	if a := s.account(); a != nil {
		return slices.Clone(a.truncated)
	}
	return nil
}

// Check returns nil if the user has the right. Otherwise it returns ErrForbidden, or
// ErrUnauthenticated if the credentials have been revoked. It uses the members of spaces and the holders of records that this node knows.
func (s Session) Check(right Right) error {
	if s.method == noUsers {
		return nil
	}
	a := s.account()
	switch {
	case a == nil && s.hasExpired():
		return errExpired
	case a == nil:
		return errRevoked
	case a.isBlocked():
		return errBlocked
	case right.role == Write && len(right.keys) > 0 && a.isErased():
		return errErased
	case a.canHold(right):
		others, err := a.checkHeld(right)
		if len(others) == 0 {
			return err
		}
		right.keys = others
	}
	switch {
	case a.isOfSpaces(right):
		others, err := a.checkSpaces(right)
		if len(others) == 0 {
			return err
		}
		right.keys = others
	case s.IsEndUser() && right.scope == adminOrEndUser:
		return nil
	case s.IsEndUser() && !right.admitsEndUsers:
		return errNotForEndUsers
	}
	return s.checkGrants(a, right)
}

// checkGrants is Check for the rights that the users file or the token gives.
func (s Session) checkGrants(a *account, right Right) error {
	switch lack := a.lacks(right); {
	case lack == "":
		return nil
	case len(a.truncated) > 0:
		return fmt.Errorf("%w: the user %s lacks %s; only the token's first %d values count for %.200s: if it is a later one, get a token with fewer",
			ErrForbidden, s.name, lack, issuer.MaxPrefixes, strings.Join(a.truncated, ", "))
	case s.IsEndUser():
		return fmt.Errorf("%w: the user %s lacks %s; whoami lists what the token grants", ErrForbidden, s.name, lack)
	default:
		return fmt.Errorf("%w: the user %s lacks %s; 'kvnode user grant' gives it", ErrForbidden, s.name, lack)
	}
}

// Count charges one request to the user's rate limit, or refuses it with ErrTooManyRequests.
func (s Session) Count() error {
	a := s.account()
	if a == nil || a.requests == nil || a.requests.Allow() {
		return nil
	}
	return fmt.Errorf("%w: the user %s may send %d a second; try again in a moment", ErrTooManyRequests, s.name, a.requests.Burst())
}

// OnLoss calls lost once, with the error of Check, when the user loses the right or the token expires,
// or immediately if the user lacks it. lost is never called after stop has returned. To guarantee that,
// it runs under a lock, so it must not block or call OnLoss, stop or Reload.
func (s Session) OnLoss(right Right, lost func(error)) (stop func()) {
	if s.guard != nil {
		return s.guard.subscribe(&subscription{session: s, right: right, lost: lost})
	}
	if err := s.Check(right); err != nil {
		lost(err)
	}
	return func() {}
}

// account returns the user's account, or nil if it no longer has this session's credentials.
func (s Session) account() *account {
	if s.guard == nil || s.hasExpired() {
		return nil
	}
	if s.endUser != nil {
		return s.endUser.account(s.guard.users.Load())
	}
	a := s.guard.users.Load().byName[s.name]
	switch {
	case a == nil:
		return nil
	case s.method == byPassword && a.Password == s.hash,
		s.method == byToken && slices.Contains(a.Tokens, s.hash),
		s.method == byCertificate && a.Certificate:
		return a
	}
	return nil
}
