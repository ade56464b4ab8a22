package access

import (
	"fmt"
	"slices"
)

var errRevoked = fmt.Errorf("%w: these credentials are not valid any more", ErrUnauthenticated)

// Session is an authenticated client. Its methods consult the current users, so it may be kept
// across reloads. Sessions with the same credentials compare equal. The zero Session has no rights.
type Session struct {
	guard  *Guard
	name   string
	method loginMethod
	hash   string // of the password or token, as stored in the file
}

// loginMethod is how a client authenticated.
type loginMethod int

const (
	noUsers loginMethod = iota + 1
	byPassword
	byToken
	byCertificate
)

// Name returns the user's name, or "" on a node without users.
func (s Session) Name() string { return s.name }

// Check returns nil if the user has the right. Otherwise it returns ErrForbidden, or
// ErrUnauthenticated if the credentials have been revoked.
func (s Session) Check(right Right) error {
	if s.method == noUsers {
		return nil
	}
	a := s.account()
	if a == nil {
		return errRevoked
	}
	if lack := a.lacks(right); lack != "" {
		return fmt.Errorf("%w: the user %s lacks %s; 'kvnode user grant' gives it", ErrForbidden, s.name, lack)
	}
	return nil
}

// Count charges one request to the user's rate limit, or refuses it with ErrTooManyRequests.
func (s Session) Count() error {
	a := s.account()
	if a == nil || a.requests == nil || a.requests.Allow() {
		return nil
	}
	return fmt.Errorf("%w: the user %s may send %d a second; try again in a moment", ErrTooManyRequests, s.name, a.requests.Burst())
}

// OnLoss calls lost once, with the error of Check, when the user loses the right, or immediately if
// the user lacks it. lost is never called after stop has returned. To guarantee that, it runs under
// a lock, so it must not block or call OnLoss, stop or Reload.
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
	if s.guard == nil {
		return nil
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
