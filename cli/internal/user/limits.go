package user

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/signup"
	"github.com/kvnode/kvnode/rest"
)

const aboutExceptions = "USER is ISSUER:SUBJECT, and the issuer must have spaces. All connected nodes follow within two seconds. "

func (sh *commands) topCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "top", Usage: "list the end users who keep the most, at a node", Action: sh.top,
		Description: "Counts each user's own prefixes and the spaces that are charged to the user, with the earlier values that merges still need. " + shell.JSONArray,
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "limit", Value: 20, Usage: "list at most `N` users, up to 10000"},
			&cli.BoolFlag{Name: "by-content", Usage: "sort by the size of attachments"},
			&cli.BoolFlag{Name: "exceptions", Usage: "list only users who are blocked, or were changed with 'kvnode user limit'"},
		},
	}, "kvnode user top", "kvnode user top --exceptions --output json")
}

func (sh *commands) limitCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "limit", Usage: "give one end user other limits, at a node", ArgsUsage: "USER", Action: sh.limit,
		Description: aboutExceptions + "Limits on a space are those of the user to whom it is charged. The limits of a table still apply.",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "set", Usage: "a limit of the users file as `NAME=VALUE`; the value default returns to the issuer's"},
			&cli.BoolFlag{Name: "established", Usage: "do not count the account as new; with =false, its age decides again"},
		},
	}, "kvnode user limit app:anna --set space_bytes=1GiB --set spaces=100", "kvnode user limit app:anna --established")
}

func (sh *commands) blockCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "block", Usage: "refuse all tokens of an end user, at a node", ArgsUsage: "USER",
		Action: func(c *cli.Context) error { return sh.changeEndUser(c, rest.EndUserChange{Blocked: new(true)}) },
		Description: aboutExceptions + "Open streams end, and the user's invitations admit nobody. The user's data and memberships stay until 'kvnode user erase', and the block outlasts that.\n\n" +
			"Read replicas and devices learn of it while they are connected, and forget it when they restart. For a device that may start " +
			"offline, and for an issuer without spaces, add 'blocked: [SUBJECT]' to the issuer's entry in the users file.",
	}, "kvnode user block app:eve", "kvnode user block app:eve --output json")
}

func (sh *commands) unblockCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "unblock", Usage: "accept the tokens of a blocked end user again, at a node", ArgsUsage: "USER",
		Action:      func(c *cli.Context) error { return sh.changeEndUser(c, rest.EndUserChange{Blocked: new(false)}) },
		Description: aboutExceptions + "The user's devices then deliver their pending writes.",
	}, "kvnode user unblock app:eve", "kvnode user unblock app:eve --output json")
}

func (sh *commands) top(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	if c.Int("limit") < 1 {
		return shell.Usagef("--limit must be at least 1")
	}
	return sh.Transfer(c, func(ctx context.Context, client *rest.Client) error {
		users, err := client.EndUsers(ctx, rest.EndUserQuery{ByContent: c.Bool("by-content"), Exceptions: c.Bool("exceptions"), Limit: c.Int("limit")})
		if err != nil {
			return fmt.Errorf("list end users: %w", err)
		}
		return sh.Show(c, users, func(w *shell.TableWriter) { writeEndUsers(w, users...) })
	})
}

func (sh *commands) limit(c *cli.Context) error {
	to := rest.EndUserChange{Limits: map[string]string{}}
	if c.IsSet("established") {
		to.Established = new(c.Bool("established"))
	}
	if c.IsSet("set") {
		err := eachSetting("set", strings.Join(c.StringSlice("set"), ","), func(name, value string) error {
			to.Limits[name] = value
			return nil
		})
		if err != nil {
			return err
		}
	}
	return sh.changeEndUser(c, to)
}

func (sh *commands) changeEndUser(c *cli.Context, to rest.EndUserChange) error {
	args, err := shell.Operands(c, "USER")
	if err != nil {
		return err
	}
	return sh.Transfer(c, func(ctx context.Context, client *rest.Client) error {
		user, err := client.ChangeEndUser(ctx, args[0], to)
		for _, warning := range user.Warnings {
			sh.Notef("warning: %s", shell.Printable(warning))
		}
		if err != nil {
			return fmt.Errorf("%s %s: %w", c.Command.Name, shell.Quoted(args[0]), err)
		}
		return sh.Show(c, user, func(w *shell.TableWriter) { writeEndUsers(w, user) })
	})
}

func writeEndUsers(w *shell.TableWriter, users ...rest.EndUser) {
	w.Row("USER", "STORED", "CONTENT", "STATE", "LIMITS")
	for _, u := range users {
		state := "established"
		switch {
		case u.Blocked:
			state = "blocked"
		case u.New:
			state = "new"
		}
		var limits []string
		for _, name := range slices.Sorted(maps.Keys(u.Limits)) {
			value := strconv.FormatInt(u.Limits[name], 10)
			if strings.HasSuffix(name, "_bytes") {
				value = access.Size(u.Limits[name]).String()
			}
			limits = append(limits, name+"="+value)
		}
		w.Row(shell.OrDash(shell.Printable(u.User)), shell.Size(u.StoredBytes), shell.Size(u.ContentBytes), state, shell.OrDash(strings.Join(limits, ",")))
	}
}

// applyPolicyFlags sets what the flags of 'issuer add' say about new accounts and tables, and keeps the rest.
func applyPolicyFlags(c *cli.Context, i *access.Issuer) error {
	policy := i.Policy()
	if c.IsSet("new-accounts") {
		if err := eachSetting("new-accounts", strings.Join(c.StringSlice("new-accounts"), ","), policy.NewAccounts.Set); err != nil {
			return err
		}
	}
	if policy.Tables == nil {
		policy.Tables = map[string]signup.TableLimits{}
	}
	var table string
	settings := map[string][]string{}
	for _, list := range c.StringSlice("table-limits") { // which is split at commas
		if name, first, ok := strings.Cut(list, ":"); ok {
			table, list = name, first
		}
		if table == "" {
			return shell.Usagef("--table-limits begins with the table, as in presence:value_bytes=16KiB,ttl=90s")
		}
		settings[table] = append(settings[table], list)
	}
	for table, all := range settings {
		limits := policy.Tables[table]
		if err := eachSetting("table-limits", strings.Join(all, ","), limits.Set); err != nil {
			return err
		}
		policy.Tables[table] = limits
	}
	if err := i.Check(); err != nil {
		return shell.Usagef("%s", err)
	}
	return nil
}

// eachSetting passes the elements of a flag's list NAME=VALUE,... to set.
func eachSetting(flag, list string, set func(name, value string) error) error {
	seen := map[string]bool{}
	for setting := range strings.SplitSeq(list, ",") {
		name, value, ok := strings.Cut(setting, "=")
		if !ok {
			return shell.Usagef("--%s takes NAME=VALUE, not %q", flag, setting)
		}
		if seen[name] {
			return shell.Usagef("--%s has %q twice: give it once", flag, name)
		}
		seen[name] = true
		if err := set(name, value); err != nil {
			return shell.Usagef("--%s %q: %s", flag, setting, err)
		}
	}
	return nil
}
