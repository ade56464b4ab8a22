package access

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/kvnode/kvnode/internal/users/holders"
	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/internal/users/spaces"
)

// errWrong does not reveal whether the user exists.
var errWrong = fmt.Errorf("%w: wrong name, password or token", ErrUnauthenticated)

// Guard holds the users of a node. It is safe for concurrent use and starts no goroutines. A nil
// *Guard stands for a node without users, where everyone may do everything.
type Guard struct {
	path      string
	options   Options
	users     atomic.Pointer[userSet]
	passwords *passwords
	tokens    tokenCache
	spaces    spaces.Registry
	holders   holders.Registry

	reloading sync.Mutex // serializes reloads, so that the latest file wins; taken before mu

	mu            sync.Mutex // guards subscriptions
	subscriptions map[*subscription]struct{}
}

// Credentials are what a client has presented. A token takes precedence over a password, and a
// password over a certificate.
type Credentials struct {
	Token string
	// Password may also be one of User's tokens, for programs that support only passwords.
	User, Password string
	// Certified is the name in a client certificate that the caller has already verified.
	Certified string
	// From is the client's host. Failed logins are rate-limited by it.
	From string
}

// Options configures a Guard. They matter only for a file with issuers.
type Options struct {
	// KeyDir is where the issuers' public keys are stored, so that end users can log in after a restart
	// while their provider is unreachable. Default: they are not stored.
	KeyDir string
	// Logger receives warnings about the file, and about keys that cannot be fetched. Default: discarded.
	Logger *slog.Logger
}

// Open loads a users file, which must define an admin. If it may have issuers, also call [Guard.Run].
func Open(path string) (*Guard, error) { return OpenWith(path, Options{}) }

// OpenWith is Open with options. It does not wait for any identity provider.
func OpenWith(path string, o Options) (*Guard, error) {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	g := &Guard{path: path, options: o, passwords: newPasswords(), subscriptions: map[*subscription]struct{}{}}
	g.spaces.OnBlock(g.recheckAll)
	if err := g.Reload(); err != nil {
		return nil, err
	}
	return g, nil
}

// Reload reads the file again. On an error the previous users stay in effect. On success, the
// callbacks of Session.OnLoss for revoked rights have run when it returns.
func (g *Guard) Reload() error {
	if g == nil {
		return nil
	}
	g.reloading.Lock()
	defer g.reloading.Unlock()
	f, err := ReadFile(g.path)
	if err != nil {
		return err
	}
	if !f.hasAdmin() {
		return fmt.Errorf("users in %s: %w", g.path, errNoAdmin)
	}
	users := newUserSet(f)
	if users.providers, err = g.openProviders(f); err != nil {
		return fmt.Errorf("users in %s: %w", g.path, err)
	}
	for _, warning := range f.Warnings() {
		g.options.Logger.Warn("the users file may not be as intended", "warning", warning)
	}
	g.configureSpaces(users.providers)
	g.configureHolders(users.providers)
	g.users.Store(users)
	g.recheckAll()
	return nil
}

// HasIssuers reports whether end users can log in.
func (g *Guard) HasIssuers() bool { return g != nil && len(g.users.Load().providers) > 0 }

// HasCertificateUsers reports whether some user can log in with a client certificate.
func (g *Guard) HasCertificateUsers() bool {
	return g != nil && g.users.Load().hasCertificateUsers
}

func (g *Guard) recheckAll() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for l := range g.subscriptions {
		g.recheckLocked(l)
	}
}

// Fingerprint returns File.Fingerprint of the current users, or "" for a nil Guard.
func (g *Guard) Fingerprint() string {
	if g == nil {
		return ""
	}
	return g.users.Load().fingerprint
}

// Allows reports whether the named user has a right. It authenticates nobody: use it only for a
// name that has logged in elsewhere. A nil Guard allows everything.
func (g *Guard) Allows(user string, right Right) bool {
	if g == nil {
		return true
	}
	a := g.users.Load().byName[user]
	return a != nil && a.lacks(right) == ""
}

// Login authenticates a client. It is cheap enough to call for every request; only the first use of
// each password is slow. Errors: ErrUnauthenticated, ErrTooManyRequests and that of ctx; kv.ErrNotReady
// if the keys of a token's issuer cannot be fetched.
func (g *Guard) Login(ctx context.Context, c Credentials) (Session, error) {
	if g == nil {
		return Session{method: noUsers}, nil
	}
	users := g.users.Load()
	switch {
	case issuer.IsToken(c.Token):
		return g.byIssuer(ctx, users, c.Token)
	case c.Token != "":
		return g.byToken(users, c.Token)
	case c.User != "" || c.Password != "":
		return g.byPassword(ctx, users, c)
	case c.Certified == "" && !users.hasCertificateUsers: // so the client was not asked for one
		return Session{}, fmt.Errorf("%w: this node has users; give a name and password, or a token (no user logs in with a certificate)", ErrUnauthenticated)
	case c.Certified == "":
		return Session{}, fmt.Errorf("%w: this node has users; give a name and password, a token or a certificate", ErrUnauthenticated)
	}
	s := Session{guard: g, name: c.Certified, method: byCertificate}
	if s.account() == nil {
		return Session{}, fmt.Errorf("%w: no user logs in with a certificate for %.64q", ErrUnauthenticated, c.Certified)
	}
	return s, nil
}

func (g *Guard) byToken(users *userSet, token string) (Session, error) {
	hash := hashToken(token)
	a := users.byToken[hash]
	if a == nil {
		return Session{}, errWrong
	}
	return Session{guard: g, name: a.Name, method: byToken, hash: hash}, nil
}

func (g *Guard) byPassword(ctx context.Context, users *userSet, c Credentials) (Session, error) {
	if s, err := g.byToken(users, c.Password); err == nil && s.name == c.User {
		return s, nil
	}
	try := attempt{Credentials: c, hash: users.decoy, isDecoy: true}
	if a := users.byName[c.User]; a != nil && a.Password != "" {
		try.hash, try.isDecoy = a.Password, false
	}
	if err := g.passwords.check(ctx, try, time.Now()); err != nil {
		return Session{}, err
	}
	return Session{guard: g, name: c.User, method: byPassword, hash: try.hash}, nil
}

// subscription is a registration of Session.OnLoss.
type subscription struct {
	session Session
	right   Right
	lost    func(error)
}

func (g *Guard) subscribe(l *subscription) (release func()) {
	stopWatch := func() {}
	if service := l.session.spacesFor(l.right); service != nil {
		stopWatch = service.Watch(l.session.name, func() { g.recheck(l) })
	} else if l.session.account().dependsOnHolders(l.right) {
		stopWatch = l.session.OnChangeOfRecords(func() { g.recheck(l) })
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.subscriptions[l] = struct{}{}
	g.recheckLocked(l)
	var expiry *time.Timer
	if l.session.IsEndUser() {
		expiry = time.AfterFunc(time.Until(l.session.deadline()), func() { g.expire(l) })
	}
	return func() {
		stopWatch()
		if expiry != nil {
			expiry.Stop()
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.subscriptions, l)
	}
}

func (g *Guard) expire(l *subscription) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, isOpen := g.subscriptions[l]; isOpen {
		delete(g.subscriptions, l)
		l.lost(errExpired)
	}
}

func (g *Guard) recheck(l *subscription) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, isOpen := g.subscriptions[l]; isOpen {
		g.recheckLocked(l)
	}
}

func (g *Guard) recheckLocked(l *subscription) {
	if err := l.session.Check(l.right); err != nil {
		delete(g.subscriptions, l)
		l.lost(err)
	}
}

// userSet is an immutable index of one version of the file.
type userSet struct {
	byName, byToken map[string]*account
	providers       []*provider
	quotaRules      *quota.Rules
	fingerprint     string
	// decoy is a hash that is verified for names without a password, so that timing does not reveal
	// which names exist.
	decoy string

	hasCertificateUsers bool
}

type account struct {
	*User

	requests *rate.Limiter // nil if there is no limit
	provider *provider     // nil unless it is an end user
	// truncated is the result of TruncatedGrants.
	truncated []string
	// spaces is nil unless the issuer of an end user has them. displayName is for their lists of members.
	spaces      *spaces.Service
	displayName string
	// held has the held prefixes of an end user's token, in the order of the users file.
	held []HeldPrefix
	// id names an end user's account in spaces. issuedAt is the token's claim iat, or 0.
	id              string
	issuedAt        int64
	isBlockedInFile bool
}

func newUserSet(f *File) *userSet {
	r := &userSet{byName: map[string]*account{}, byToken: map[string]*account{}, fingerprint: f.Fingerprint(), quotaRules: quotaRulesOf(f)}
	for _, u := range f.Users {
		a := &account{User: u}
		if n := f.RateOf(u); n > 0 {
			a.requests = rate.NewLimiter(rate.Limit(n), int(n))
		}
		r.byName[u.Name] = a
		for _, hash := range u.Tokens {
			r.byToken[hash] = a
		}
		r.hasCertificateUsers = r.hasCertificateUsers || u.Certificate
		r.decoy = cmp.Or(r.decoy, u.Password)
	}
	return r
}
