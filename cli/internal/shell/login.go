package shell

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/kvnode/kvnode/internal/base/certs"
	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/rest"
)

// LoginFlags returns the global flags for credentials. They take file names rather than secrets,
// because every user of a machine can read a command line.
func LoginFlags() []cli.Flag {
	flag := func(name, usage string) cli.Flag {
		return &cli.StringFlag{Name: name, EnvVars: []string{loginVariable(name)}, Usage: usage}
	}
	return []cli.Flag{
		flag("user", "log in as this `USER`; prompts for the password unless --password-file or KVNODE_PASSWORD is set"),
		flag("password-file", "`FILE` that contains the user's password"),
		flag("token-file", "`FILE` that contains an access token, which is read again when it changes; or put the token itself in KVNODE_TOKEN"),
		flag("cacert", "CA `FILE` for verifying nodes; with this flag or --cert, HOST:PORT implies https"),
		flag("cert", "client certificate `FILE`"),
		flag("key", "private key `FILE` for --cert; put this flag before a command that has its own --key"),
	}
}

func loginVariable(flag string) string {
	return "KVNODE_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// login holds the client's credentials. They are read only once, however many clients a command
// creates, because they may come from a prompt or a pipe.
type login struct {
	// Typed has the global flags that were given on the command line, as opposed to the
	// environment.
	Typed map[string]string

	once   sync.Once
	client rest.ClientConfig
	err    error
}

// Credentials returns the login and the TLS configuration that the global flags and the environment
// give, as a client configuration without addresses.
func (sh *Shell) Credentials(c *cli.Context) (rest.ClientConfig, error) {
	return sh.Login.config(globals(c), sh.AskPassword, sh.Notef)
}

// prompter asks a person for a password.
type prompter func(ctx context.Context, prompt string) (string, error)

// config returns the client configuration without addresses.
func (l *login) config(c *cli.Context, ask prompter, notef func(string, ...any)) (rest.ClientConfig, error) {
	l.once.Do(func() {
		if l.client.TLS, l.err = clientTLS(c); l.err == nil {
			if variable := l.variableOverCertificate(); variable != "" {
				notef("%s takes precedence over --cert: unset it to log in with the certificate", variable)
			}
			l.err = l.identify(c, ask)
		}
	})
	return l.client, l.err
}

// variableOverCertificate returns the environment variable, if any, whose credentials override a
// --cert on the command line. Both are sent, because a node may require a certificate as well as a
// login.
func (l *login) variableOverCertificate() string {
	if l.Typed["cert"] == "" || l.Typed["user"]+l.Typed["password-file"]+l.Typed["token-file"] != "" {
		return ""
	}
	for _, flag := range []string{"user", "token-file", "token"} {
		if _, emptied := l.Typed[flag]; !emptied && os.Getenv(loginVariable(flag)) != "" {
			return loginVariable(flag)
		}
	}
	return ""
}

// identify reads the user and password, or the access token. The command line overrides the
// environment.
func (l *login) identify(c *cli.Context, ask prompter) (err error) {
	user, tokenFile, token := c.String("user"), c.String("token-file"), strings.TrimSpace(os.Getenv("KVNODE_TOKEN"))
	byUser, byToken := l.Typed["user"] != "" || l.Typed["password-file"] != "", l.Typed["token-file"] != ""
	if !byUser && !byToken {
		byUser, byToken = user != "", tokenFile != "" || token != ""
	}
	switch {
	case byUser && byToken:
		return Usagef("both a user and an access token are set: choose one with --user or --token-file")
	case byUser:
		l.client.User = user
		l.client.Password, err = passwordFor(c, user, ask)
	case tokenFile != "":
		token, err = readOnlyLine("token-file", tokenFile)
		l.client.Token = strings.TrimSpace(token)
		l.client.TokenFunc = FollowTokenFile("token-file", tokenFile, l.client.Token)
	default:
		l.client.Token = token
	}
	return err
}

func passwordFor(c *cli.Context, user string, ask prompter) (string, error) {
	const elsewhere = "set KVNODE_PASSWORD, or use --password-file"
	switch {
	case user == "":
		return "", Usagef("--password-file needs --user")
	case strings.Contains(user, ":"):
		return "", Usagef("--user takes only the name, because other users can read a command line: type the password at the prompt, %s", elsewhere)
	case c.String("password-file") != "":
		return ReadSecret("password-file", c.String("password-file"))
	case os.Getenv("KVNODE_PASSWORD") != "":
		return os.Getenv("KVNODE_PASSWORD"), nil
	}
	password, err := ask(c.Context, "Password for "+Cell(user)+": ")
	if errors.Is(err, errNoTerminal) {
		return "", Usagef("there is no terminal to prompt for the password of %s: %s", Quoted(user), elsewhere)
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
		return nil, Usagef("--cacert, --cert, --key and their variables take a file name, not the file's contents")
	case files.Cert == "" && files.Key != "":
		return nil, Usagef("--key is the private key file of a certificate, and needs --cert; the key of an entry is an argument")
	case files.Cert != "" && files.Key == "":
		return nil, Usagef("--cert needs its private key, which may be in the same file: put --key FILE before the command, or set KVNODE_KEY")
	}
	source, err := certs.Open(files, nil)
	if err != nil {
		return nil, err
	}
	return source.Client(), nil
}

// errNoTerminal means that the user cannot be prompted.
var errNoTerminal = errors.New("there is no terminal")

// MaxCredentialBytes bounds a file with a password or a token.
const MaxCredentialBytes = 64 << 10

// readCredential reads the file that a flag names, and normalizes line endings to LF. Errors omit
// the path, because users sometimes pass the secret itself by mistake.
func readCredential(flag, path string) (string, error) {
	if path == "-" {
		return "", Usagef("--%s does not accept '-', because stdin is reserved for data: name a file, which may be /dev/stdin", flag)
	}
	file, err := os.Open(path)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return "", fmt.Errorf("open the file given by --%s: %w", flag, failed.Err)
	}
	defer func() { _ = file.Close() }() // it was only read
	text, err := io.ReadAll(io.LimitReader(input.NewReader(file), MaxCredentialBytes+1))
	switch {
	case err != nil:
		return "", fmt.Errorf("--%s: %w", flag, err)
	case len(text) > MaxCredentialBytes:
		return "", fmt.Errorf("--%s: the file has more than %d KiB: is it the right file?", flag, MaxCredentialBytes>>10)
	default:
		return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), nil
	}
}

// readOnlyLine returns the only non-blank line of the file that a flag names.
func readOnlyLine(flag, path string) (string, error) {
	text, err := readCredential(flag, path)
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return strings.TrimSpace(line) == "" })
	switch {
	case err != nil:
		return "", err
	case len(lines) == 0:
		return "", fmt.Errorf("--%s: %s is empty", flag, path)
	case len(lines) > 1:
		return "", fmt.Errorf("--%s: %s has several lines: keep only the one with the secret", flag, path)
	default:
		return lines[0], nil
	}
}

// ReadSecret reads a secret from the file that a flag names. It rejects leading or trailing spaces
// rather than guess whether they are part of the secret.
func ReadSecret(flag, path string) (string, error) {
	secret, err := readOnlyLine(flag, path)
	if secret != strings.TrimSpace(secret) {
		return "", fmt.Errorf("--%s: the line in %s begins or ends with a space: remove the space", flag, path)
	}
	return secret, err
}

// AskPassword reads a line from the terminal without echo, even if stdin is a pipe.
func (sh *Shell) AskPassword(ctx context.Context, prompt string) (string, error) {
	in, ok := sh.Stdin.(*os.File)
	if !ok {
		return "", errNoTerminal
	}
	if tty, err := os.OpenFile("/dev/tty", os.O_RDWR, 0); err == nil {
		defer func() { _ = tty.Close() }() // nothing is buffered
		return readHidden(ctx, tty, tty, prompt)
	}
	return readHidden(ctx, in, sh.Stderr, prompt)
}

func readHidden(ctx context.Context, in *os.File, out io.Writer, prompt string) (string, error) {
	fd := int(in.Fd())
	before, err := term.MakeRaw(fd)
	if err != nil {
		return "", errNoTerminal
	}
	defer func() { _ = term.Restore(fd, before) }() // fails when the terminal is gone
	terminal := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{in, out}, "")
	typed := make(chan string, 1)
	go func() { // a terminal read cannot be cancelled, so this may run until the process exits
		defer close(typed)
		if line, err := terminal.ReadPassword(prompt); err == nil {
			typed <- line
		}
	}()
	select {
	case line, ok := <-typed:
		if ok {
			return line, nil
		}
	case <-ctx.Done():
	}
	_, _ = io.WriteString(out, "\r\n")
	return "", errors.New("no password was entered")
}
