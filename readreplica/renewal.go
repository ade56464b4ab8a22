package readreplica

// A device's Config.TokenFunc may give a token of any user at any time, but its requests must carry only those of
// the user whose pending writes it has. So its clients get a function that passes on a token only if that is a
// renewal of the one that the device has adopted. Any other token goes through setDeviceLogin first, which may
// change the user. That waits for the requests in progress, so it runs on a goroutine of its own.

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/jwtclaims"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/sync/device/login"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/rest"
)

const (
	// tokenInterval is how often a device asks its function. That doubles up to maxTokenInterval while it gets no token.
	tokenInterval    = time.Second
	maxTokenInterval = time.Minute
)

var errNoTokenYet = errors.New("the function that gives the device its access token has not given one yet")

// loginOf returns what a token says about its user. All tokens that an identity provider gives to one user have the
// same hash, so a renewal needs no network.
func loginOf(token string) login.Login {
	if subject, isFromProvider := jwtclaims.Subject(token); isFromProvider {
		sum := sha256.Sum256([]byte(subject))
		return login.Login{TokenHash: hex.EncodeToString(sum[:])}
	}
	hash, user := access.DescribeToken(token)
	return login.Login{User: user, TokenHash: hash}
}

func isSameLogin(token, other string) bool { return token == other || loginOf(token) == loginOf(other) }

// withCurrentToken sets Token to the result of TokenFunc. It leaves Token alone if there is no function, or if that
// fails, as it may without a network.
func withCurrentToken(ctx context.Context, cfg Config) (_ Config, hasToken bool) {
	if cfg.TokenFunc == nil {
		return cfg, false
	}
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	next := cfg
	token, err := cfg.TokenFunc(ctx)
	if next.Token = token; err != nil || token == "" || next.Validate() != nil {
		return cfg, false
	}
	return next, true
}

// clientConfig returns the configuration of a client with the login in cfg.
func (c *cores) clientConfig(cfg Config, addr string) rest.ClientConfig {
	client := cfg.client(addr)
	if c.hasOtherToken == nil || cfg.TokenFunc == nil {
		return client
	}
	client.TokenFunc = func(ctx context.Context) (string, error) { return c.renewalOf(ctx, cfg), nil }
	return client
}

// renewalOf returns the latest token of the user of cfg.Token. If the function fails, as it may without a network,
// that is an earlier one, and the request shows whether a core is reachable.
func (c *cores) renewalOf(ctx context.Context, cfg Config) string {
	token, err := cfg.TokenFunc(ctx)
	if err == nil && isSameLogin(token, cfg.Token) {
		c.renewed.Store(&token)
		return token
	}
	if err == nil {
		c.noteOtherToken()
	}
	if last := c.renewed.Load(); last != nil && isSameLogin(*last, cfg.Token) {
		return *last
	}
	return cfg.Token
}

func (c *cores) noteOtherToken() {
	select {
	case c.hasOtherToken <- struct{}{}:
	default:
	}
}

func (r *Replica) startAdopting() {
	ctx, cancel := context.WithCancel(context.Background())
	var adopting sync.WaitGroup
	adopting.Go(func() { r.adoptTokens(ctx) })
	r.cores.stopAdopting = func() {
		cancel()
		adopting.Wait()
	}
}

// adoptTokens gives a device each token that is not a renewal, until ctx is done. It also asks by itself, because
// a device that is idle or offline sends few requests.
func (r *Replica) adoptTokens(ctx context.Context) {
	for pause := tokenInterval; ; {
		select {
		case <-ctx.Done():
			return
		case <-r.cores.hasOtherToken:
		case <-time.After(pause):
		}
		if pause = wait.NextPause(pause, tokenInterval, maxTokenInterval); r.adoptToken(ctx) {
			pause = tokenInterval
		}
	}
}

// adoptToken reports whether the device now has the login of its function's token.
func (r *Replica) adoptToken(ctx context.Context) bool {
	r.cores.replaceMu.Lock()
	defer r.cores.replaceMu.Unlock()
	old, _ := r.cores.login()
	next, hasToken := withCurrentToken(ctx, old)
	if !hasToken || isSameLogin(next.Token, old.Token) {
		return hasToken
	}
	defer r.follower.RequestSync() // which asks for the user, if that is still necessary
	return r.cores.setDeviceLogin(next, r.follower.Snapshot().Core) == nil
}
