package user

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) userCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "user",
		Usage: "manage users and their rights",
		Description: "Apart from top, limit, block, unblock and erase, these commands edit a local file and do not contact a node. Give all nodes the same file with 'kvnode start --users " +
			"FILE'. They reload it on SIGHUP.\n\n" +
			"A new file is readable only by its owner, and later edits preserve its owner and mode. It has the SHA-256 of each access " +
			"token and a bcrypt hash of each password. You can also paste in bcrypt hashes from other tools, with a cost of up to 14.\n\n" +
			"You can roll out a change node by node. While the files differ, the nodes keep working together, and 'kvnode cluster health' " +
			"reports the difference.",
		Subcommands: []*cli.Command{
			sh.addCommand(),
			shell.WithExamples(&cli.Command{
				Name:        "ls",
				Aliases:     []string{"list"},
				Usage:       "list users",
				Description: shell.JSONArray,
				Flags:       []cli.Flag{usersFileFlag()},
				Action:      sh.listUsers,
			}, "kvnode user ls --users users.yaml", "kvnode user ls --users users.yaml --output json"),
			shell.WithExamples(&cli.Command{
				Name: "grant", Usage: "give a user more rights", ArgsUsage: "USER", Flags: append(rightFlags(), rateFlag()), Action: sh.grant,
			}, "kvnode user grant anna --read prices --users users.yaml", "kvnode user grant anna --requests-per-second 500 --users users.yaml"),
			shell.WithExamples(&cli.Command{
				Name: "revoke", Usage: "remove rights, an access token or the password from a user", ArgsUsage: "USER", Action: sh.revoke,
				Flags: append(rightFlags(), &cli.BoolFlag{Name: "password", Usage: "remove the password"},
					&cli.StringSliceFlag{Name: "token-id", Usage: "remove the access token with this `ID`, as listed by 'kvnode user ls'"}),
			}, "kvnode user revoke anna --write carts --users users.yaml", "kvnode user revoke anna --certificate --users users.yaml"),
			shell.WithExamples(&cli.Command{
				Name:        "passwd",
				Usage:       "set a user's password",
				ArgsUsage:   "USER",
				Flags:       []cli.Flag{usersFileFlag(), newPasswordFlag()},
				Action:      sh.setPassword,
				Description: "Prompts for the password, unless --password-file is given.",
			}, "kvnode user passwd anna --password-file new.txt --users users.yaml", "kvnode user passwd anna --password-file - --users users.yaml < new.txt"),
			shell.WithExamples(&cli.Command{
				Name: "token", Usage: "create another access token for a user, and print it once", ArgsUsage: "USER", Action: sh.addToken,
				Flags: []cli.Flag{usersFileFlag(), &cli.BoolFlag{Name: "replace", Usage: "revoke the user's other tokens"}},
			}, "kvnode user token anna --users users.yaml > anna.token", "kvnode user token anna --replace --users users.yaml"),
			sh.issuerCommand(),
			sh.explainCommand(),
			sh.topCommand(),
			sh.limitCommand(),
			sh.blockCommand(),
			sh.unblockCommand(),
			sh.eraseCommand(),
			shell.WithExamples(&cli.Command{
				Name:    "rm",
				Aliases: []string{"delete"},
				Usage:   "remove a user",
				Description: "Removing a user does not delete the data on that user's devices, because a device cannot tell a removed user " +
					"from a rotated token. To wipe a lost device, first revoke its user's rights. Remove the user only after the device " +
					"has connected again.",
				ArgsUsage: "USER",
				Flags:     []cli.Flag{usersFileFlag()},
				Action:    sh.removeUser,
			}, "kvnode user rm anna --users users.yaml", "kvnode user rm anna --users users.yaml --output json"),
		},
	}, "kvnode user add ops --admin '*' --token --users users.yaml", "kvnode user ls --users users.yaml")
}

func (sh *commands) addCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "add", Usage: "add a user", ArgsUsage: "USER", Action: sh.addUser,
		Description: "Prompts for a password, unless --password-file, --token or --certificate is given. Adding " +
			"the first user creates the file; that user must have --admin '*'.\n\n" +
			"A right such as --write stock:shop17/ covers the keys that begin with shop17/, in a plain eventual table or a content table. A device " +
			"with that login copies and writes only those keys. The prefix must not end in a letter or digit.",
		Flags: append(rightFlags(), rateFlag(), newPasswordFlag(),
			&cli.BoolFlag{Name: "token", Usage: "create an access token and print it; it cannot be shown again"}),
	}, "kvnode user add ops --admin '*' --token --users users.yaml", "kvnode user add shop --write 'carts*' --token --users users.yaml")
}

// rightFlags returns --users and the flags that name rights to grant or revoke.
func rightFlags() []cli.Flag {
	return []cli.Flag{
		usersFileFlag(),
		&cli.StringSliceFlag{Name: "read", Usage: "read role: read and watch the tables that match this `PATTERN`; PATTERN:PREFIX limits that to the keys with a prefix"},
		&cli.StringSliceFlag{Name: "write", Usage: "write role: also create and write the tables that match this `PATTERN`; PATTERN:PREFIX allows only the keys with that prefix"},
		&cli.StringSliceFlag{
			Name:  "admin",
			Usage: "admin role: also alter and drop the tables that match this `PATTERN`; '*' allows everything",
		},
		&cli.BoolFlag{Name: "metrics", Usage: "the right to read /metrics"},
		&cli.BoolFlag{Name: "certificate", Usage: "the right to log in with a client certificate issued in the user's name"},
	}
}

func rateFlag() cli.Flag {
	return &cli.IntFlag{
		Name:        "requests-per-second",
		DefaultText: "the limit set in the file",
		Usage:       "allow at most `N` requests per second on each node",
	}
}

func (sh *commands) addUser(c *cli.Context) error {
	name, err := userOperand(c)
	if err != nil {
		return err
	}
	u := &access.User{Name: name}
	if err := grantTo(c, u); err != nil {
		return err
	}
	if err := checkNewUser(c, u); err != nil {
		return err
	}
	token, err := sh.giveLogin(c, u)
	if err != nil {
		return err
	}
	err = changeUsers(c, true, func(f *access.File) error {
		if f.User(name) != nil {
			return userExistsError(name)
		}
		f.Users = append(f.Users, u)
		return nil
	})
	if err != nil {
		return err
	}
	return sh.showUserDone(c, name, "added", token)
}

// checkNewUser rejects a user that cannot be added, before a password is prompted for.
func checkNewUser(c *cli.Context, u *access.User) error {
	path, err := usersPath(c)
	if err != nil {
		return err
	}
	switch f, err := access.ReadFile(path); {
	case err == nil && f.User(u.Name) != nil:
		return userExistsError(u.Name)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case !slices.Contains(u.Admin, "*"):
		return fmt.Errorf("%s does not exist: check the name; a new file needs an admin, so give the first user --admin '*'", path)
	default:
		return nil
	}
}

func userExistsError(name string) error {
	return cli.Exit(fmt.Sprintf("the user %s already exists: change it with 'kvnode user grant', 'passwd' or 'token'", name), rest.ExitConflict)
}

func (sh *commands) removeUser(c *cli.Context) error {
	var hadRights bool
	err := sh.changeUser(c, "removed", "", func(f *access.File, u *access.User) error {
		hadRights = len(u.Read)+len(u.Write)+len(u.Admin) > 0
		f.Users = slices.DeleteFunc(f.Users, func(other *access.User) bool { return other == u })
		return nil
	})
	if err == nil && hadRights && !sh.JSON {
		sh.Notef("a device with this login keeps serving its copy: to empty it, revoke the rights first with 'kvnode user revoke', " +
			"and remove the user once the device has connected")
	}
	return err
}

func (sh *commands) grant(c *cli.Context) error {
	if !namesRights(c, "requests-per-second") {
		return shell.Usagef("specify what to grant, as in --read 'carts*'")
	}
	return sh.changeUser(c, "changed", "", func(_ *access.File, u *access.User) error { return grantTo(c, u) })
}

func (sh *commands) revoke(c *cli.Context) error {
	if !namesRights(c, "password", "token-id") {
		return shell.Usagef("specify what to revoke, as in --write carts; 'kvnode user rm' removes the user")
	}
	return sh.changeUser(c, "changed", "", func(_ *access.File, u *access.User) error {
		for _, role := range access.Roles() {
			has := u.Patterns(role)
			for _, pattern := range c.StringSlice(role.String()) {
				if !slices.Contains(*has, pattern) {
					return cli.Exit(fmt.Sprintf("the user %s has the role %s on %q: name one of these patterns, not %s", u.Name, role, *has, shell.Quoted(pattern)), rest.ExitNotFound)
				}
				*has = slices.DeleteFunc(*has, func(other string) bool { return other == pattern })
			}
		}
		u.Metrics = u.Metrics && !c.Bool("metrics")
		return revokeLogins(c, u)
	})
}

func namesRights(c *cli.Context, more ...string) bool {
	return slices.ContainsFunc(append(more, "read", "write", "admin", "metrics", "certificate"), c.IsSet)
}

func grantTo(c *cli.Context, u *access.User) error {
	for _, role := range access.Roles() {
		for _, pattern := range c.StringSlice(role.String()) {
			if err := access.CheckGrant(role, pattern); err != nil {
				return shell.Usagef("--%s: %s", role, err)
			}
			if has := u.Patterns(role); !slices.Contains(*has, pattern) {
				*has = append(*has, pattern)
			}
		}
	}
	u.Metrics, u.Certificate = u.Metrics || c.Bool("metrics"), u.Certificate || c.Bool("certificate")
	switch n := c.Int("requests-per-second"); {
	case n < 0 || n > math.MaxInt32:
		return shell.Usagef("--requests-per-second must be between 0 and two billion, not %d", n)
	case c.IsSet("requests-per-second"):
		u.RequestsPerSecond = uint32(n)
	}
	return nil
}

// userOperand returns the operand USER. Its errors do not echo surplus text, which may be a
// password.
func userOperand(c *cli.Context) (string, error) {
	if c.NArg() > 1 || strings.Contains(c.Args().First(), ":") {
		return "", shell.Usagef("%s takes one name: put patterns in quotes, as in '*', and keep passwords off the command line", c.Command.HelpName)
	}
	args, err := shell.Operands(c, "USER")
	if err != nil {
		return "", err
	}
	if err := access.CheckName(args[0]); err != nil {
		return "", shell.Usagef("%s", err)
	}
	return args[0], nil
}

// changeUser applies change to the user named by the operand. token, if set, is a new access token
// to print.
func (sh *commands) changeUser(c *cli.Context, done, token string, change func(*access.File, *access.User) error) error {
	name, err := userOperand(c)
	if err != nil {
		return err
	}
	err = changeUsers(c, false, func(f *access.File) error {
		if u := f.User(name); u != nil {
			return change(f, u)
		}
		return cli.Exit(fmt.Sprintf("no such user: %s; 'kvnode user ls' lists them", name), rest.ExitNotFound)
	})
	if err != nil {
		return err
	}
	return sh.showUserDone(c, name, done, token)
}

func (sh *commands) showUserDone(c *cli.Context, name, done, token string) error {
	if !sh.JSON {
		sh.Notef("user %s %s: send SIGHUP to running nodes to reload the file", name, done)
	}
	if token == "" {
		return sh.Show(c, map[string]any{"user": name, done: true}, func(*shell.TableWriter) {})
	}
	sh.makeOutputPrivate()
	return sh.Show(c, map[string]any{"user": name, done: true, "token": token}, func(w *shell.TableWriter) { w.Row(token) })
}

// makeOutputPrivate closes the file of '> root.token' to other accounts. The shell has usually made it readable by all.
func (sh *commands) makeOutputPrivate() {
	file, _ := sh.Stdout.(*os.File)
	if _, isRegular := shell.SizeOf(sh.Stdout); isRegular {
		_ = file.Chmod(0o600) // another account's file keeps its mode, and the token cannot be shown again
	}
}

// userJSON is a user without the hashes.
type userJSON struct {
	Name              string   `json:"name"`
	Read              []string `json:"read,omitempty"`
	Write             []string `json:"write,omitempty"`
	Admin             []string `json:"admin,omitempty"`
	Metrics           bool     `json:"metrics"`
	RequestsPerSecond uint32   `json:"requests_per_second,omitempty"`
	Password          bool     `json:"password"`
	Certificate       bool     `json:"certificate"`
	TokenIDs          []string `json:"token_ids,omitempty"`
}

func (sh *commands) listUsers(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	f, _, err := readUsers(c)
	if err != nil {
		return err
	}
	users := make([]userJSON, len(f.Users))
	for i, u := range f.Users {
		users[i] = userJSON{
			Name: u.Name, Read: u.Read, Write: u.Write, Admin: u.Admin, Metrics: u.Metrics, RequestsPerSecond: f.RateOf(u),
			Password: u.Password != "", Certificate: u.Certificate, TokenIDs: tokenIDs(u),
		}
	}
	sh.Notef("fingerprint %s", f.Fingerprint())
	return sh.Show(c, users, func(w *shell.TableWriter) { fillUsers(w, users) })
}

func fillUsers(w *shell.TableWriter, users []userJSON) {
	list := func(words []string) string { return shell.OrDash(strings.Join(words, ",")) }
	w.Row("USER", "READ", "WRITE", "ADMIN", "METRICS", "RATE", "PASSWORD", "CERTIFICATE", "TOKENS")
	for _, u := range users {
		rate := "-"
		if u.RequestsPerSecond > 0 {
			rate = strconv.Itoa(int(u.RequestsPerSecond)) + "/s"
		}
		w.Row(u.Name, list(u.Read), list(u.Write), list(u.Admin), shell.YesNo(u.Metrics), rate, shell.YesNo(u.Password), shell.YesNo(u.Certificate), list(u.TokenIDs))
	}
}

func tokenIDs(u *access.User) (ids []string) {
	for _, hash := range u.Tokens {
		ids = append(ids, access.TokenID(hash))
	}
	return ids
}
