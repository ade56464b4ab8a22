package user

// An issuer for development has a key pair instead of a provider.

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/internal/base/format/units"
	"github.com/kvnode/kvnode/internal/users/issuer/devkey"
)

// The files of the key pair are beside the users file, and have the issuer's name with these suffixes.
const keySetSuffix, privateKeySuffix = ".jwks.json", ".private.json"

func (sh *commands) signCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "sign", Usage: "print a token of an issuer that was added with --dev", ArgsUsage: "NAME SUBJECT", Action: sh.sign,
		Flags: []cli.Flag{
			usersFileFlag(),
			&cli.StringFlag{Name: "claims", Usage: "further claims, as a `JSON` object"},
			&cli.StringFlag{Name: "valid-for", Value: "1d", Usage: "the token expires after this `DURATION`"},
		},
	}, "kvnode user issuer sign dev anna --users users.yaml > anna.token",
		`kvnode user issuer sign dev ben --claims '{"teams": [7]}' --valid-for 1h --users users.yaml`)
}

// createDevKey writes a key pair. It keeps a private key that exists, so that its tokens stay valid.
func (sh *commands) createDevKey(dir, name string) error {
	path := filepath.Join(dir, name+privateKeySuffix)
	key, err := readDevKey(path)
	if errors.Is(err, fs.ErrNotExist) {
		key, err = sh.writeDevKey(path)
	}
	if err != nil {
		return err
	}
	public, err := key.KeySet()
	if err != nil {
		return err
	}
	if !sh.JSON {
		sh.Notef("whoever has %s can log in as any user of this issuer; nodes need only %s", shell.Quoted(path), name+keySetSuffix)
	}
	return sh.writePEM(filepath.Join(dir, name+keySetSuffix), true, public, 0o644)
}

func (sh *commands) writeDevKey(path string) (*devkey.Key, error) {
	key, err := devkey.New()
	if err != nil {
		return nil, err
	}
	private, err := key.Encode()
	if err != nil {
		return nil, err
	}
	return key, sh.writePEM(path, false, private, 0o600)
}

func readDevKey(path string) (*devkey.Key, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if raw, err = input.Text(raw); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	key, err := devkey.Parse(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return key, nil
}

func (sh *commands) sign(c *cli.Context) error {
	args, err := shell.Operands(c, "NAME SUBJECT")
	if err != nil {
		return err
	}
	claims, err := claimsOf(c, args[1])
	if err != nil {
		return err
	}
	f, dir, err := readUsers(c)
	if err != nil {
		return err
	}
	i, err := issuerNamed(f, args[0])
	if err != nil {
		return err
	}
	key, err := readDevKey(filepath.Join(dir, i.Name+privateKeySuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: only an issuer that was added with --dev has a private key here; get other tokens from their provider", err)
	}
	if err != nil {
		return err
	}
	claims.Issuer, claims.Audience = i.Issuer, i.Audiences[0]
	token, err := key.Sign(claims)
	if err != nil {
		return err
	}
	signed := map[string]any{"user": i.Name + ":" + claims.Subject, "token": token, "expires": claims.Expires}
	return sh.Show(c, signed, func(w *shell.TableWriter) { w.Row(token) })
}

func claimsOf(c *cli.Context, subject string) (devkey.Claims, error) {
	lifetime, err := units.ParseDuration(c.String("valid-for"))
	switch {
	case err != nil:
		return devkey.Claims{}, shell.Usagef("--valid-for %s: %s", shell.Quoted(c.String("valid-for")), err)
	case subject == "":
		return devkey.Claims{}, shell.Usagef("the subject is empty: name a user")
	}
	claims := devkey.Claims{Subject: subject, Expires: time.Now().Add(lifetime).UTC().Truncate(time.Second)}
	if text := c.String("claims"); c.IsSet("claims") {
		decoder := json.NewDecoder(strings.NewReader(text))
		decoder.UseNumber() // a float would round large IDs
		if !json.Valid([]byte(text)) || decoder.Decode(&claims.More) != nil {
			return claims, shell.Usagef(`--claims is not a JSON object: write it in single quotes, as in '{"teams": [7]}'`)
		}
	}
	return claims, nil
}
