package access

import (
	"fmt"
	"slices"
)

var errRevoked = fmt.Errorf("%w: these credentials are not valid any more", ErrUnauthenticated)

// Session is a client who has logged in. It answers by the users that are in force when it is asked,
// so it may be kept. Sessions of the same credentials are equal. The zero Session may do nothing.
type Session struct {
	guard  *Guard
	name   string
	method loginMethod
	hash   string // of the password or token, as the file has it
}

// loginMethod is how somebody got in.
type loginMethod int

const (
	noUsers loginMethod = iota + 1
	byPassword
	byToken
	byCertificate
)

// Name is that of the user; empty at a node without users.
func (s Session) Name() string { return s.name }

// Check returns nil if the user has the right; else ErrForbidden, or ErrUnauthenticated when the
// credentials were taken away.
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

// Count counts one request, or refuses it with ErrTooManyRequests.
func (s Session) Count() error {
	a := s.account()
	if a == nil || a.requests == nil || a.requests.Allow() {
		return nil
	}
	return fmt.Errorf("%w: the user %s may send %d a second; try again in a moment", ErrTooManyRequests, s.name, a.requests.Burst())
}

// OnLoss calls lost once with the error of Check when the user loses the right, or lacks it already.
// It is never called after stop has returned. For that it runs under a lock: it must not wait, nor call
// OnLoss, stop or Reload.
func (s Session) OnLoss(right Right, lost func(error)) (stop func()) {
	if s.guard != nil {
		return s.guard.subscribe(&subscription{session: s, right: right, lost: lost})
	}
	if err := s.Check(right); err != nil {
		lost(err)
	}
	return func() {}
}

// account is the user's, as long as it has the credentials of this session.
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
