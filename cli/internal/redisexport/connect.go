package redisexport

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/base/format/resp/client"
	"github.com/kvnode/kvnode/rest"
)

const defaultPort = "6379"

// source is what to export.
type source struct {
	// address is HOST:PORT. Unlike the URL, it may appear in messages.
	address string
	// scheme is "redis", "rediss", or empty if the address had none.
	scheme string
	// table is empty for all databases.
	table string
	login *url.Userinfo
}

func parseSource(text string) (source, error) {
	if !strings.Contains(text, "://") {
		text = "//" + text
	}
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Hostname() == "" || u.RawQuery+u.Fragment != "":
		return source{}, shell.Usagef("ADDRESS must be HOST:PORT or redis://HOST:PORT/DATABASE; in a password, write / ? # %% as %%2F %%3F %%23 %%25")
	case u.Scheme != "" && u.Scheme != "redis" && u.Scheme != "rediss":
		return source{}, shell.Usagef("ADDRESS must start with redis:// or rediss://: give the address of the node's --resp, not that of --http")
	}
	address := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPort))
	return source{address: address, scheme: u.Scheme, table: strings.Trim(u.Path, "/"), login: u.User}, nil
}

// connect returns a connection that is logged in.
func (sh *commands) connect(c *cli.Context, to source) (*client.Conn, error) {
	credentials, err := sh.Credentials(c)
	if err != nil {
		return nil, err
	}
	dial := new(net.Dialer).DialContext
	if to.scheme == "rediss" || to.scheme == "" && credentials.TLS != nil {
		dial = (&tls.Dialer{Config: credentials.TLS}).DialContext
	}
	ctx, cancel := shell.WithTimeout(c.Context, c)
	defer cancel()
	socket, err := dial(ctx, "tcp", to.address)
	if err != nil {
		// The cause is only text, because the usual hints are about --addr and HTTP.
		return nil, exitf(rest.ExitUnavailable, "connect to %s: %s: check the address, and for rediss:// also --cacert", to.address, err.Error())
	}
	conn := &client.Conn{Conn: socket}
	if err := logIn(conn, to, credentials); err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	return conn, nil
}

// logIn sends the credentials of the flags and the environment only to a server that asks for a login.
func logIn(conn *client.Conn, to source, credentials rest.ClientConfig) error {
	isOpen, err := ping(conn, to.address)
	if err != nil {
		return err
	}
	var auth []string
	switch password, hasPassword := to.login.Password(); {
	case hasPassword:
		auth = []string{"AUTH", cmp.Or(to.login.Username(), "default"), password}
	case to.login != nil: // as for redis-cli, a single word is the password
		auth = []string{"AUTH", to.login.Username()}
	case isOpen:
		return nil
	case credentials.User != "":
		auth = []string{"AUTH", credentials.User, credentials.Password}
	case credentials.Token != "":
		auth = []string{"AUTH", credentials.Token}
	default:
		return exitf(rest.ExitDenied, "%s needs a login: put its password or an access token in KVNODE_TOKEN, or use --user", to.address)
	}
	reply, err := conn.Do(auth...)
	if err != nil {
		return fmt.Errorf("log in at %s: %w", to.address, err)
	}
	if reply != "OK" {
		return exitf(rest.ExitDenied, "log in at %s: %s", to.address, shell.Printable(reply))
	}
	return nil
}

// ping reports whether the server can be used without a login.
func ping(conn *client.Conn, address string) (isOpen bool, _ error) {
	const advice = "give the address of Redis or of a node's --resp, with rediss:// if it uses TLS"
	var reply resp.Reply
	err := conn.Send([]string{"PING"})
	if err == nil {
		reply, err = conn.Next()
	}
	switch text := string(reply.Bytes); {
	case err != nil:
		return false, exitf(rest.ExitUnavailable, "%s does not answer PING: %s", address, advice)
	case text == "PONG" || strings.HasPrefix(text, "NOAUTH") || strings.HasPrefix(text, "NOPERM"):
		return text == "PONG", nil
	case reply.Type == resp.Error:
		return false, exitf(rest.ExitUnavailable, "%s refuses PING: %s", address, shell.Printable(text))
	default:
		return false, exitf(rest.ExitUnavailable, "%s answers PING with %s: %s", address, shell.Quoted(string(rune(reply.Type))+text), advice)
	}
}

func exitf(code int, format string, args ...any) error {
	return &shell.ExitError{Code: code, Err: fmt.Errorf(format, args...)}
}
