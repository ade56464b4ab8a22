package access

// An end user is someone with a token of an Issuer. Apart from those in spaces (spaces.go) and records (held.go), the rights
// come from the token of each request. Verifying a signature takes longer than most requests, so verified
// tokens are cached. Their rights are derived again whenever the users file or the issuer's keys change.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

var (
	errExpired    = refuseToken(issuer.ErrExpired)
	errBoundToken = errors.New("the token is bound to a key by its claim cnf, which the node cannot check: ask the provider for a bearer token")
	errPending    = errors.New("the login is not complete, as the token's claim sts says: finish it at the identity provider, and get a new token")
)

func refuseToken(why error) error { return fmt.Errorf("%w: %w", ErrUnauthenticated, why) }

// endUser is a token whose signature has been verified.
type endUser struct {
	token, name string
	key         issuer.KeyID
	expires     time.Time
	derived     atomic.Pointer[derivedRights]
}

// derivedRights is what a token grants under one version of the users file and of its issuer's keys.
type derivedRights struct {
	users    *userSet
	provider *provider // nil if no issuer accepts the token any more
	keys     *issuer.KeySet
	account  *account // nil if the token is refused
}

// byIssuer logs an end user in.
func (g *Guard) byIssuer(ctx context.Context, users *userSet, text string) (Session, error) {
	if u := g.tokens.get(text); u != nil && !u.hasExpired() {
		if a := u.account(users); a != nil {
			a.spaces.AwaitBlocks(ctx)
			return Session{guard: g, name: u.name, method: byIssuer, endUser: u}, nil
		}
	}
	u, err := verifyToken(ctx, users, text)
	if err != nil {
		return Session{}, err
	}
	if a := u.account(users); a != nil {
		g.tokens.add(u, a)
		a.spaces.AwaitBlocks(ctx)
	}
	return Session{guard: g, name: u.name, method: byIssuer, endUser: u}, nil
}

func verifyToken(ctx context.Context, users *userSet, text string) (*endUser, error) {
	token, err := issuer.ParseToken(text)
	if err != nil {
		return nil, refuseToken(err)
	}
	p, err := users.providerOf(token)
	if err == nil {
		err = token.CheckTime(time.Now()) // first, so that old tokens with withdrawn keys cause no fetch
	}
	if err != nil {
		return nil, refuseToken(err)
	}
	key, err := p.source.Verify(ctx, token, time.Now())
	switch {
	case errors.Is(err, issuer.ErrNoKeys):
		// The token may be valid, and another node may have its key. A client would take 401 for a logout.
		return nil, &noKeysError{issuer: p.Name, cause: err}
	case errors.Is(err, issuer.ErrUnknownKey):
		return nil, fmt.Errorf("%w: %w: try again in a minute, when it can fetch the keys of the issuer %s again", kv.ErrNotReady, err, p.Name)
	case errors.Is(err, issuer.ErrBadSignature):
		return nil, refuseToken(fmt.Errorf("%w: get a new one, or check the keys of the issuer %s in the users file", err, p.Name))
	case err != nil:
		return nil, err
	}
	return &endUser{token: strings.Clone(text), name: p.nameOf(token), key: key, expires: token.Expires}, nil
}

// noKeysError keeps its cause, which names the node's files and network, out of the message for the client.
type noKeysError struct {
	issuer string
	cause  error
}

func (e *noKeysError) Error() string {
	return "the node cannot check this token, because it cannot fetch the keys of the issuer " + e.issuer + ": try again later; the node's log has the cause"
}

func (e *noKeysError) Is(target error) bool { return target == kv.ErrNotReady }

// providerOf selects the issuer by a token's claims, before they are verified.
func (s *userSet) providerOf(t *issuer.Token) (*provider, error) {
	err := fmt.Errorf("the users file has no issuer %.200q: add it with 'kvnode user issuer add'", t.Issuer)
	var accepted []string
	for _, p := range s.providers {
		switch {
		case p.Issuer.Issuer == t.Issuer:
			accepted = append(accepted, p.Audiences...)
			if mismatch := t.CheckAudience(p.Audiences, p.AudienceClaim); mismatch != nil {
				// A provider may have one entry for a page and one for an app. The advice names the audiences of both.
				err = cmp.Or(t.CheckAudience(accepted, p.AudienceClaim), mismatch)
				continue
			}
			if err := p.checkClaims(t); err != nil {
				return nil, err
			}
			return p, nil
		case strings.TrimSuffix(p.Issuer.Issuer, "/") == strings.TrimSuffix(t.Issuer, "/"):
			err = fmt.Errorf("the token's issuer is %q, and the users file has %q: write it exactly like the token", t.Issuer, p.Issuer.Issuer)
		}
	}
	return nil, err
}

// checkClaims refuses a token that is meant for this issuer, but must not log anybody in.
func (p *provider) checkClaims(t *issuer.Token) error {
	switch {
	case t.IsBound() && p.RefusesBoundTokens():
		return errBoundToken
	case t.IsPending():
		return errPending
	}
	for _, text := range p.Require {
		requirement, err := issuer.ParseRequirement(text)
		if err != nil {
			return err
		}
		if err := requirement.Check(t); err != nil {
			return err
		}
	}
	return nil
}

func (p *provider) nameOf(t *issuer.Token) string { return p.Name + ":" + t.Subject }

// grant returns the account that a token describes.
func (p *provider) grant(t *issuer.Token) *account {
	isBlocked := slices.Contains(p.policy.Blocked, t.Subject) || slices.Contains(p.policy.Blocked, p.nameOf(t))
	a := &account{User: &User{Name: p.nameOf(t)}, provider: p, spaces: p.spaces, isBlockedInFile: isBlocked}
	if p.spaces != nil {
		a.id = spaces.AccountOfUser(a.Name)
		a.issuedAt, _ = strconv.ParseInt(cmp.Or(t.Values("iat")...), 10, 64)
		a.displayName = t.DisplayName()
	}
	for role, templates := range map[Role][]issuer.Template{Read: p.read, Write: p.write} {
		for _, template := range templates {
			grants, isTruncated := template.Expand(t)
			if isTruncated {
				a.truncated = append(a.truncated, template.String())
			}
			isTooLong := func(grant string) bool { return CheckGrant(role, grant) != nil }
			*a.Patterns(role) = append(*a.Patterns(role), slices.DeleteFunc(grants, isTooLong)...)
		}
	}
	p.expandHeld(a, t)
	slices.Sort(a.truncated)
	return a
}

// deadline is when the token is no longer accepted.
func (u *endUser) deadline() time.Time { return u.expires.Add(issuer.Tolerance) }

func (u *endUser) hasExpired() bool { return !time.Now().Before(u.deadline()) }

// account returns the token's rights, or nil if its issuer or key is gone. The caller checks its expiry.
func (u *endUser) account(users *userSet) *account {
	d := u.derived.Load()
	if d == nil || d.users != users || d.provider != nil && d.keys != d.provider.source.Keys() {
		d = u.derive(users)
		u.derived.Store(d)
	}
	return d.account
}

func (u *endUser) derive(users *userSet) *derivedRights {
	d := &derivedRights{users: users}
	token, err := issuer.ParseToken(u.token)
	if err != nil {
		return d
	}
	if d.provider, err = users.providerOf(token); err != nil {
		return d
	}
	d.keys = d.provider.source.Keys()
	if d.provider.nameOf(token) == u.name && d.keys.Has(u.key) {
		d.account = d.provider.grant(token)
	}
	return d
}

// Claims returns the claims of an end user's token as a JSON object, or nil for other users.
func (s Session) Claims() []byte {
	if u := s.endUser; u != nil {
		return issuer.Payload(u.token)
	}
	return nil
}

// Explanation says what a token of an identity provider grants.
type Explanation struct {
	// Session is the login. It is valid only if Err is nil.
	Session Session
	// Err is why the token is refused. Unlike an error of Login, it may name the node's files.
	Err error
	// Unused lists the issuer's grants that give nothing, because the token lacks one of their claims.
	Unused []string
}

// Explain logs in with a token, and says more about the result than a client is told.
func (g *Guard) Explain(ctx context.Context, token string) Explanation {
	var x Explanation
	x.Session, x.Err = g.Login(ctx, Credentials{Token: token})
	if noKeys, ok := errors.AsType[*noKeysError](x.Err); ok {
		x.Err = noKeys.cause
	}
	parsed, err := issuer.ParseToken(token)
	if x.Err != nil || err != nil || g == nil {
		return x
	}
	if p, err := g.users.Load().providerOf(parsed); err == nil {
		for _, template := range slices.Concat(p.read, p.write, p.held) {
			if grants, _ := template.Expand(parsed); len(grants) == 0 {
				x.Unused = append(x.Unused, template.String())
			}
		}
	}
	return x
}
