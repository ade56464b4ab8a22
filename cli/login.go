package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"strings"
	"sync"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/certs"
	"github.com/kvnode/kvnode/rest"
)

// loginFlags name files, never a secret itself: all users of a machine can read a command line.
func loginFlags() []cli.Flag {
	flag := func(name, usage string) cli.Flag {
		return &cli.StringFlag{Name: name, EnvVars: []string{loginVariable(name)}, Usage: usage}
	}
	return []cli.Flag{
		flag("user", "`USER` to log in as; the password is asked for, unless --password-file or KVNODE_PASSWORD has it"),
		flag("password-file", "`FILE` with the user's password"),
		flag("token-file", "`FILE` with a token to log in with; KVNODE_TOKEN takes the token itself"),
		flag("cacert", "`FILE` with the authorities that sign the certificates of nodes; with it or --cert, HOST:PORT means https"),
		flag("cert", "`FILE` with the certificate of this client"),
		flag("key", "`FILE` with the key of that certificate; put it before a command that has a --key of its own"),
	}
}

func loginVariable(flag string) string {
	return "KVNODE_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// login is who asks. It is read once, however many clients a command makes: it may come from a person
// or from a pipe.
type login struct {
	// typed are the flags of kvnode itself that stand on the command line, with their values.
	typed map[string]string

	once   sync.Once
	client rest.ClientConfig
	err    error
}

// prompter asks a person for a password.
type prompter func(ctx context.Context, prompt string) (string, error)

// config returns all that a client needs but its addresses.
func (l *login) config(c *cli.Context, ask prompter, notef func(string, ...any)) (rest.ClientConfig, error) {
	l.once.Do(func() {
		if l.client.TLS, l.err = clientTLS(c); l.err == nil {
			if variable := l.variableOverCertificate(); variable != "" {
				notef("%s says who you are, not --cert: unset it to log in by the certificate", variable)
			}
			l.err = l.identify(c, ask)
		}
	})
	return l.client, l.err
}

// variableOverCertificate names the variable that logs in although --cert is typed, if there is one.
// Both are sent, since a node may want a certificate and a login.
func (l *login) variableOverCertificate() string {
	if l.typed["cert"] == "" || l.typed["user"]+l.typed["password-file"]+l.typed["token-file"] != "" {
		return ""
	}
	for _, flag := range []string{"user", "token-file", "token"} {
		if _, emptied := l.typed[flag]; !emptied && os.Getenv(loginVariable(flag)) != "" {
			return loginVariable(flag)
		}
	}
	return ""
}

// identify reads the user or the token. What the command line names wins over the environment.
func (l *login) identify(c *cli.Context, ask prompter) (err error) {
	user, tokenFile, token := c.String("user"), c.String("token-file"), strings.TrimSpace(os.Getenv("KVNODE_TOKEN"))
	byUser, byToken := l.typed["user"] != "" || l.typed["password-file"] != "", l.typed["token-file"] != ""
	if !byUser && !byToken {
		byUser, byToken = user != "", tokenFile != "" || token != ""
	}
	switch {
	case byUser && byToken:
		return usagef("there is both a user and a token to log in with: choose one with --user or --token-file")
	case byUser:
		l.client.User = user
		l.client.Password, err = passwordFor(c, user, ask)
	case tokenFile != "":
		token, err = readOnlyLine("token-file", tokenFile)
		l.client.Token = strings.TrimSpace(token)
	default:
		l.client.Token = token
	}
	return err
}

func passwordFor(c *cli.Context, user string, ask prompter) (string, error) {
	const elsewhere = "put it into KVNODE_PASSWORD, or name a file with --password-file"
	switch {
	case user == "":
		return "", usagef("--password-file needs --user")
	case strings.Contains(user, ":"):
		return "", usagef("--user takes the name alone, since others can read a command line: type the password when asked, %s", elsewhere)
	case c.String("password-file") != "":
		return readSecret("password-file", c.String("password-file"))
	case os.Getenv("KVNODE_PASSWORD") != "":
		return os.Getenv("KVNODE_PASSWORD"), nil
	}
	password, err := ask(c.Context, "Password of "+cell(user)+": ")
	if errors.Is(err, errNoTerminal) {
		return "", usagef("there is no terminal to ask for the password of %s: %s", quoted(user), elsewhere)
	}
	return password, err
}

// clientTLS returns nil when the command line names no certificates.
func clientTLS(c *cli.Context) (*tls.Config, error) {
	files := certs.Files{CA: c.String("cacert"), Cert: c.String("cert"), Key: c.String("key")}
	switch {
	case files == certs.Files{}:
		return nil, nil
	case strings.Contains(files.CA+files.Cert+files.Key, "-----BEGIN"):
		return nil, usagef("--cacert, --cert, --key and their variables take the name of a file, not what is in it")
	case files.Cert == "" && files.Key != "":
		return nil, usagef("--key is the file with the key of a certificate, and needs --cert; the key of an entry is an argument")
	case files.Cert != "" && files.Key == "":
		return nil, usagef("--cert needs its key, which may be in the same file: put --key FILE before the command, or set KVNODE_KEY")
	}
	source, err := certs.Open(files, nil)
	if err != nil {
		return nil, err
	}
	return source.Client(), nil
}
