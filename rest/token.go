package rest

// A client with ClientConfig.TokenFunc asks for the token before each request. A node refuses a login before it
// does anything, so a request with a token that has just expired can be sent again, even a write.

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/jwtclaims"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/signup"
	"github.com/kvnode/kvnode/kv"
)

const (
	// renewalTimeout is how long a watch waits for an identity provider's next token. A node that has not yet seen
	// that token's key may take a minute to fetch it.
	renewalTimeout = 2 * time.Minute
	// maxRenewalPause is the limit up to which the pause between its attempts doubles.
	maxRenewalPause = 5 * time.Second
)

var (
	errMalformedToken = errors.New("a token is one word of ASCII characters, and this is not")
	errMissedChanges  = fmt.Errorf("%w: the watch has missed changes while its access token was renewed: watch again", kv.ErrCompacted)
)

// tokenFunc is the type of ClientConfig.TokenFunc.
type tokenFunc func(context.Context) (string, error)

func isMalformedToken(token string) bool {
	return strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' })
}

// current returns the function's token, or a tokenError.
func (f tokenFunc) current(ctx context.Context) (string, error) {
	token, err := f(ctx)
	if err == nil && (token == "" || isMalformedToken(token)) {
		err = errMalformedToken
	}
	if err != nil {
		return "", &tokenError{err}
	}
	return token, nil
}

// tokenError is the failure of a tokenFunc. It hides its cause from errors.Is, apart from a context's error,
// because ErrUnreachable from the identity provider would be taken for a write that may have been applied.
type tokenError struct{ cause error }

func (e *tokenError) Error() string { return "get the access token: " + e.cause.Error() }

func (e *tokenError) Is(target error) bool {
	isContextError := target == context.Canceled || target == context.DeadlineExceeded
	return target == e.kind() || isContextError && errors.Is(e.cause, target)
}

// kind tells a provider that was not reached from a user who has to log in again. It does not ask for a net.Error,
// which the failure to open a file is too.
func (e *tokenError) kind() error {
	_, isRequest := errors.AsType[*url.Error](e.cause)
	_, isConnection := errors.AsType[*net.OpError](e.cause)
	_, isLookup := errors.AsType[*net.DNSError](e.cause)
	if isRequest || isConnection || isLookup || errors.Is(e.cause, context.DeadlineExceeded) {
		return kv.ErrNotReady
	}
	return access.ErrUnauthenticated
}

func isTokenError(err error) bool {
	_, ok := errors.AsType[*tokenError](err)
	return ok
}

// needsToken reports whether a request has to go through sendWithToken.
func (e *endpoint) needsToken(r request) bool { return e.token != nil && r.token == "" && !r.isProbe }

// sendWithToken sends a request with the current token, and once more if that is refused and has changed.
func (e *endpoint) sendWithToken(ctx context.Context, r request, send func(request) (*http.Response, error)) (_ *http.Response, err error) {
	if r.token, err = e.token.current(ctx); err != nil {
		return nil, err
	}
	if !jwtclaims.MaySend(ctx, r.token) {
		return nil, errOtherUser
	}
	resp, err := send(r)
	if !errors.Is(err, access.ErrUnauthenticated) || r.stream != nil {
		return resp, err
	}
	next, nextErr := e.token.current(ctx)
	if nextErr != nil || next == r.token {
		return resp, err
	}
	if !r.reads() && !jwtclaims.IsSamePerson(r.token, next) {
		return resp, errOtherUser
	}
	r.token = next
	return send(r)
}

// tokenFunc returns nil for a client with a fixed login.
func (c *Client) tokenFunc() tokenFunc { return c.nodes.all[0].token }

// mayRenew reports whether a watch that has ended with err may continue with another token.
func (c *Client) mayRenew(err error) bool {
	needsOtherToken := errors.Is(err, access.ErrUnauthenticated) && !strings.Contains(err.Error(), signup.BlockedMessage)
	return c.tokenFunc() != nil && needsOtherToken || isTokenError(err)
}

// renew calls try until a node accepts the client's token, and returns its last error. It waits only for the token
// of an identity provider, which expires by design. One from the users file is refused because it was revoked.
func (c *Client) renew(ctx context.Context, try func() error) error {
	began := time.Now()
	for pause := followPause; ; pause = wait.NextPause(pause, followPause, maxRenewalPause) {
		if !wait.Sleep(ctx, pause) {
			return fmt.Errorf("watch: %w", context.Cause(ctx))
		}
		err := try()
		if !c.mayRenew(err) || time.Since(began) > renewalTimeout {
			return err
		}
		token, tokenErr := c.tokenFunc().current(ctx)
		if _, isFromProvider := jwtclaims.Subject(token); tokenErr == nil && !isFromProvider {
			return err
		}
	}
}

// watchRenewing is Watch for a client with a tokenFunc. It needs resume tokens, and hides the marks that come
// with them.
func (c *Client) watchRenewing(ctx context.Context, table string, p kv.Pattern) (iter.Seq2[kv.Change, error], error) {
	changes, err := c.WatchSince(ctx, table, p, kv.SinceNow)
	if errors.Is(err, kv.ErrUnsupported) {
		return c.watch(ctx, table, p, "", maxSilence, c.newWatchedValues(table, p))
	}
	if err != nil {
		return nil, err
	}
	return func(yield func(kv.Change, error) bool) {
		for change, err := range changes {
			if change.Mark == kv.Restarted {
				yield(kv.Change{}, errMissedChanges)
				return
			}
			if change.Mark == "" && !yield(change, err) {
				return
			}
		}
	}, nil
}
