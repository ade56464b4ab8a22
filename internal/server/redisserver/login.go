package redisserver

import (
	"crypto/tls"
	"errors"
	"net"
	"time"

	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/users/access"
)

const (
	handshakeTimeout = 10 * time.Second
	// defaultUser is the name that clients send if they have only a password.
	defaultUser  = "default"
	errWrongPass = "WRONGPASS invalid username-password pair or user is disabled."
)

// handshake reports whether the client may continue.
func (c *conn) handshake() bool {
	secured, ok := c.stream.(*tls.Conn)
	if !ok {
		return true
	}
	_ = c.socket.SetDeadline(time.Now().Add(handshakeTimeout))
	if err := secured.HandshakeContext(c.server.ctx); err != nil {
		c.server.warn("TLS handshake with a Redis client failed", "from", c.socket.RemoteAddr().String(), "error", err)
		if plain, ok := errors.AsType[tls.RecordHeaderError](err); ok && plain.Conn != nil {
			_, _ = plain.Conn.Write([]byte("-ERR this node accepts only TLS: connect with rediss:// or --tls\r\n"))
		}
		return false
	}
	if c.server.cfg.RequireClientCert && len(secured.ConnectionState().VerifiedChains) == 0 {
		c.out.Error("NOAUTH this node takes only clients with a certificate; 'kvnode cert create-client' makes one")
		return false
	}
	_ = c.socket.SetDeadline(time.Time{})
	return true
}

// loginWithoutSecret gives the connection the rights that it has before AUTH: all on a node without
// users, those of its certificate, or none.
func (c *conn) loginWithoutSecret() {
	var shown access.Credentials
	if secured, ok := c.stream.(*tls.Conn); ok {
		if chains := secured.ConnectionState().VerifiedChains; len(chains) > 0 {
			shown.Certified = chains[0][0].Subject.CommonName
		}
	}
	user, err := c.server.cfg.Users.Login(c.server.ctx, shown)
	if err == nil {
		c.setUser(user)
	} else if !c.parser.IsAnonymous {
		c.stopWatch()
		c.user, c.parser.IsAnonymous = access.Session{}, true
		timeout := time.AfterFunc(loginTimeout, func() { c.outbox.close() })
		c.stopWatch = func() { timeout.Stop() }
	}
}

func (c *conn) setUser(user access.Session) {
	c.user, c.parser.IsAnonymous = user, false
	c.closeOnLoss()
}

// closeOnLoss arranges for the connection to be closed when its login is revoked, or the right to
// its subscriptions.
func (c *conn) closeOnLoss() {
	right := access.AnyUser()
	if c.subscriptions.needRight() {
		right = access.On(access.Read, channelsTable)
	}
	c.stopWatch()
	c.stopWatch = c.user.OnLoss(right, func(error) { c.outbox.close() })
}

// errEndUser refuses the token of an identity provider, because Redis commands know neither prefixes nor limits.
const errEndUser redis.Error = "WRONGPASS an identity provider's token works only over HTTP: use a login from the users file"

func (c *conn) auth(args [][]byte) (err redis.Error) {
	switch {
	case len(args) > 3:
		return redis.ErrSyntax
	case len(args) == 3:
		err = c.login(string(args[1]), string(args[2]))
	case c.server.cfg.Users == nil:
		return "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
	default:
		err = c.login(defaultUser, string(args[1]))
	}
	if err == "" {
		c.out.OK()
	}
	return err
}

// login takes a user's password or token. With the name "default" it also takes any user's token.
func (c *conn) login(name, secret string) redis.Error {
	users := c.server.cfg.Users
	if users == nil && name != defaultUser {
		return errWrongPass
	}
	from, _, _ := net.SplitHostPort(c.socket.RemoteAddr().String())
	user, err := users.Login(c.ctx, access.Credentials{Token: secret, From: from})
	if user.IsEndUser() {
		return errEndUser
	}
	if err != nil || name != defaultUser {
		user, err = users.Login(c.ctx, access.Credentials{User: name, Password: secret, From: from})
	}
	if err == nil {
		c.setUser(user)
		return ""
	}
	c.server.warn("login refused", "from", from, "error", err) // not the name, which may be a mistyped password
	if errors.Is(err, access.ErrUnauthenticated) {
		return errWrongPass
	}
	return replyTo(err)
}
