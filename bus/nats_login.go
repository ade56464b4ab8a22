package bus

// A credentials file has the seed of a user's NKey, and a JWT too if the server is in operator mode. The node
// proves that it has the seed by signing the server's nonce. The seed itself must never leave the machine.
//
// The file is parsed here because nats.UserCredentials sends a whole file as the JWT, seed and all, unless
// the JWT stands between exact marker lines.

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/kvnode/kvnode/internal/base/format/input"
)

const maxCredentialsBytes = 1 << 20

var (
	errNoCredentialsFile = fmt.Errorf("%w: open the file that --nats-creds names", ErrConfig)
	errBadCredentials    = errors.New("bad credentials file")

	// loginWord matches the words of a text that may be a seed or a JWT.
	loginWord = regexp.MustCompile(`[\w.-]+`)
)

// login is the content of a credentials file.
type login struct {
	key nkeys.KeyPair
	// A login presents either jwt or nkey, which is the public key.
	jwt, nkey string
}

// loginOption returns the option with which a connection logs in. The JWT and the seed are read again for
// each attempt, but the client library keeps the public key: see [client.hasOutdatedNKey].
func (e External) loginOption(retry bool) nats.Option {
	return func(o *nats.Options) error {
		if e.CredentialsFile == "" {
			return nil
		}
		l, err := e.readLogin()
		mayBeCorrected := retry && !errors.Is(err, errNoCredentialsFile)
		if err != nil && !mayBeCorrected {
			return err
		}
		o.Nkey, o.SignatureCB = l.nkey, e.sign
		if l.nkey == "" {
			o.UserJWT = e.readJWT
		}
		return nil
	}
}

func (e External) readJWT() (string, error) {
	l, err := e.readLogin()
	if err == nil && l.jwt == "" {
		return "", fmt.Errorf("%w: it no longer has a JWT", errBadCredentials) // or the node would connect as an anonymous client
	}
	return l.jwt, err
}

func (e External) sign(nonce []byte) ([]byte, error) {
	l, err := e.readLogin()
	if err != nil {
		return nil, err
	}
	return l.key.Sign(nonce)
}

func (e External) readLogin() (login, error) {
	file, err := os.Open(e.CredentialsFile)
	// Keep the path out of the message: the user may have passed the seed itself by mistake.
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return login{}, fmt.Errorf("%w: %w", errNoCredentialsFile, failed.Err)
	}
	text, err := io.ReadAll(io.LimitReader(input.NewReader(file), maxCredentialsBytes+1))
	if err := errors.Join(err, file.Close()); err != nil {
		return login{}, fmt.Errorf("%w: %w", errBadCredentials, err)
	}
	if len(text) > maxCredentialsBytes {
		return login{}, fmt.Errorf("%w: it has more than 1 MiB", errBadCredentials)
	}
	return parseLogin(string(text))
}

// parseLogin picks the seed and the JWT from a text. It ignores the rest, such as the marker lines that nsc
// writes, or the public key that nk prints below the seed.
func parseLogin(text string) (login, error) {
	seeds, jwts := wordsOf(text, isSeed), wordsOf(text, beginsJWT)
	switch {
	case len(seeds) == 0:
		return login{}, fmt.Errorf("%w: it has no seed, which is 58 characters that begin with SU", errBadCredentials)
	case len(seeds) > 1, len(jwts) > 1:
		return login{}, fmt.Errorf("%w: it has more than one seed or JWT", errBadCredentials)
	case !strings.HasPrefix(seeds[0], "SU"):
		return login{}, fmt.Errorf("%w: it has the seed of an account or an operator, and not that of a user", errBadCredentials)
	case len(jwts) == 1 && strings.Count(jwts[0], ".") != 2:
		return login{}, fmt.Errorf("%w: its JWT is incomplete, or has been split into lines", errBadCredentials)
	}
	key, err := nkeys.FromSeed([]byte(seeds[0]))
	if err != nil {
		return login{}, fmt.Errorf("decode the seed: %w", err)
	}
	if len(jwts) == 1 {
		return login{key: key, jwt: jwts[0]}, nil
	}
	nkey, err := key.PublicKey()
	return login{key: key, nkey: nkey}, err
}

func wordsOf(text string, isWanted func(word string) bool) []string {
	return slices.DeleteFunc(loginWord.FindAllString(text, -1), func(word string) bool { return !isWanted(word) })
}

func isSeed(word string) bool {
	_, _, err := nkeys.DecodeSeed([]byte(word))
	return err == nil
}

// beginsJWT reports whether a word begins like a JWT, whose first characters are {" in base64.
func beginsJWT(word string) bool { return strings.HasPrefix(word, "eyJ") }

// loginHint suggests a remedy for a login that has failed.
func (e External) loginHint() string {
	if e.CredentialsFile == "" {
		return "check the user and the password in the URL, or give the node a credentials file"
	}
	switch l, err := e.readLogin(); {
	case errors.Is(err, errNoCredentialsFile):
		return "restore the credentials file"
	case l.nkey != "":
		// The client library prefers a login in the URL to an NKey.
		return "check that the server knows the NKey " + l.nkey + ", and that the URL has no login of its own; " +
			"a server in operator mode needs a file with the user's JWT too"
	default:
		return "check that " + e.CredentialsFile + " holds credentials for this server"
	}
}

// hasOutdatedNKey reports whether the credentials file now has another NKey than the one that conn presents,
// or has changed between an NKey and a JWT.
func (c *client) hasOutdatedNKey(conn *nats.Conn) bool {
	if c.external.CredentialsFile == "" {
		return false
	}
	l, err := c.external.readLogin()
	return err == nil && l.nkey != conn.Opts.Nkey
}
