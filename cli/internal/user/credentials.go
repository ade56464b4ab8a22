package user

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/rest"
)

// newPasswordFlag has no environment variable, because KVNODE_PASSWORD_FILE is the operator's own
// password.
func newPasswordFlag() cli.Flag {
	return &cli.StringFlag{Name: "password-file", Usage: "read the new password from this `FILE`; '-' for stdin"}
}

// giveLogin gives a new user a password or an access token, as the flags select, and returns the
// token.
func (sh *commands) giveLogin(c *cli.Context, u *access.User) (token string, err error) {
	if c.Bool("token") {
		var hash string
		token, hash = access.NewTokenFor(u.Name)
		u.Tokens = []string{hash}
	}
	if c.IsSet("password-file") || token == "" && !u.Certificate {
		u.Password, err = sh.hashNewPassword(c)
	}
	return token, err
}

func (sh *commands) setPassword(c *cli.Context) error {
	if _, err := userOperand(c); err != nil {
		return err
	}
	hash, err := sh.hashNewPassword(c)
	if err != nil {
		return err
	}
	return sh.changeUser(c, "changed", "", func(_ *access.File, u *access.User) error {
		u.Password = hash
		return nil
	})
}

func (sh *commands) addToken(c *cli.Context) error {
	token, hash := access.NewTokenFor(c.Args().First())
	return sh.changeUser(c, "changed", token, func(_ *access.File, u *access.User) error {
		if c.Bool("replace") {
			u.Tokens = nil
		}
		u.Tokens = append(u.Tokens, hash)
		return nil
	})
}

func revokeLogins(c *cli.Context, u *access.User) error {
	for _, id := range c.StringSlice("token-id") {
		i := slices.Index(tokenIDs(u), id)
		if i < 0 {
			return cli.Exit(fmt.Sprintf("the user %s has no token with this ID, only %q", u.Name, tokenIDs(u)), rest.ExitNotFound)
		}
		u.Tokens = slices.Delete(u.Tokens, i, i+1)
	}
	if c.Bool("password") {
		u.Password = ""
	}
	u.Certificate = u.Certificate && !c.Bool("certificate")
	return nil
}

func (sh *commands) hashNewPassword(c *cli.Context) (string, error) {
	if _, err := usersPath(c); err != nil { // fail before prompting
		return "", err
	}
	password, err := sh.newPassword(c)
	if err != nil {
		return "", err
	}
	return access.HashPassword(password)
}

func (sh *commands) newPassword(c *cli.Context) (string, error) {
	switch path := c.String("password-file"); {
	case path != "" && path != "-":
		return shell.ReadSecret("password-file", path)
	case shell.IsTerminal(sh.Stdin):
		return sh.askNewPassword(c)
	case path == "":
		return "", shell.Usagef("there is no terminal to prompt for the password: give --password-file FILE, or '-' for stdin")
	}
	text, err := io.ReadAll(io.LimitReader(input.NewReader(sh.Stdin), shell.MaxCredentialBytes))
	if err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	return strings.Trim(string(text), "\r\n"), nil
}

func (sh *commands) askNewPassword(c *cli.Context) (string, error) {
	password, err := sh.AskPassword(c.Context, "New password: ")
	if err != nil {
		return "", err
	}
	again, err := sh.AskPassword(c.Context, "Repeat the password: ")
	if err == nil && again != password {
		return "", errors.New("the passwords do not match: nothing was changed")
	}
	return password, err
}
