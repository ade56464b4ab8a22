// Package space implements 'kvnode space', which manages the key prefixes that end users share.
package space

import (
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// commands has the actions of this package as its methods.
type commands struct{ *shell.Shell }

// action is a subcommand whose operands have been counted.
type action func(ctx context.Context, c *cli.Context, spaces rest.Spaces, args []string) error

// Commands returns the top-level commands of this package, which use s for input and output.
func Commands(s *shell.Shell) []*cli.Command {
	sh := &commands{s}
	return []*cli.Command{shell.WithExamples(&cli.Command{
		Name: "space", Usage: "manage the key prefixes that end users share, and their members",
		Description: "Spaces need an issuer with --spaces; see 'kvnode user issuer add'. An administrator of all tables can manage " +
			"every space, and end users their own. Name a user as ISSUER:SUBJECT, or yourself as 'me'.",
		Subcommands: append(sh.spaceCommands(), sh.memberCommands()...),
	}, "kvnode space create Launch --owner app:anna", "kvnode space ls")}
}

func (sh *commands) spaceCommands() []*cli.Command {
	return []*cli.Command{
		sh.command(sh.create, &cli.Command{
			Name: "create", Usage: "create a space", ArgsUsage: "NAME",
			Flags: []cli.Flag{&cli.StringFlag{Name: "owner", Usage: "the `USER` who owns it; an administrator must name one"}, memberNameFlag()},
		}, "Launch --owner app:anna"),
		sh.command(sh.list, &cli.Command{
			Name: "ls", Aliases: []string{"list"}, Usage: "list spaces", Description: shell.JSONArray,
			Flags: []cli.Flag{&cli.StringFlag{Name: "member", Usage: "list only the spaces of this `USER`"}},
		}, "--member app:anna"),
		sh.command(sh.rename, &cli.Command{Name: "rename", Usage: "change the name of a space", ArgsUsage: "ID NAME"}, `"$space" Roadmap`),
		sh.command(sh.takeOver, &cli.Command{
			Name: "take-over", Usage: "make a space count towards the limits of one of its owners", ArgsUsage: "ID USER",
			Description: "Only an administrator can name a user other than 'me', or exceed that user's limits.",
		}, `"$space" app:ben`),
		sh.command(sh.delete, &cli.Command{
			Name: "rm", Aliases: []string{"delete"}, Usage: "delete a space, and erase its keys", ArgsUsage: "ID",
			Description: "All rights end at once. The nodes then erase the keys and their history in the background. " +
				"That also works for the keys of a space that a restore has left without members.",
		}, `"$space"`),
	}
}

func (sh *commands) memberCommands() []*cli.Command {
	return []*cli.Command{
		sh.command(sh.members, &cli.Command{Name: "members", Usage: "list the members of a space", ArgsUsage: "ID", Description: shell.JSONArray}, `"$space"`),
		sh.command(sh.grant, &cli.Command{
			Name: "grant", Usage: "make a user a reader, writer or owner", ArgsUsage: "ID USER ROLE", Flags: []cli.Flag{memberNameFlag()},
			Description: "Only an administrator can add a member this way. A demotion ends the space's open invitations. " +
				"To bring back a space that a restore has lost, give it an owner.",
		}, `"$space" app:ben writer`),
		sh.command(sh.remove, &cli.Command{
			Name: "remove", Usage: "remove a member, and end the open invitations", ArgsUsage: "ID USER",
		}, `"$space" app:ben`),
		sh.command(sh.invite, &cli.Command{
			Name: "invite", Usage: "make an invitation, and print its code", ArgsUsage: "ID",
			Description: "The code is shown only now, because the nodes store just its hash.",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "role", Value: "reader", Usage: "the `ROLE` that it gives: reader, writer or owner"},
				&cli.StringFlag{Name: "ttl", Value: "7d", Usage: "the `TIME` for which it is valid"},
				&cli.IntFlag{Name: "uses", Value: 1, Usage: "admit up to `N` users"},
			},
		}, `"$space" --role writer`),
		sh.command(sh.invitations, &cli.Command{
			Name: "invitations", Usage: "list the open invitations of a space", ArgsUsage: "ID", Description: shell.JSONArray,
		}, `"$space"`),
		sh.command(sh.revoke, &cli.Command{Name: "revoke", Usage: "end an invitation", ArgsUsage: "ID INVITATION"}, `"$space" "$invitation"`),
		sh.command(sh.join, &cli.Command{
			Name: "join", Usage: "accept an invitation, as an end user", ArgsUsage: "CODE", Flags: []cli.Flag{memberNameFlag()},
		}, `"$code"`),
	}
}

func memberNameFlag() cli.Flag {
	return &cli.StringFlag{Name: "member-name", Usage: "the user's `NAME` in the list of members"}
}

// command completes a subcommand. example has its arguments.
func (sh *commands) command(do action, command *cli.Command, example string) *cli.Command {
	command.Flags = append(command.Flags, &cli.StringFlag{Name: "issuer", Usage: "the issuer's `NAME`, if several have spaces"})
	command.Action = func(c *cli.Context) error {
		args, err := shell.Operands(c, command.ArgsUsage)
		if err != nil {
			return err
		}
		return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
			spaces := client.Spaces()
			spaces.Issuer = c.String("issuer")
			return do(ctx, c, spaces, args)
		})
	}
	example = "kvnode space " + command.Name + " " + example
	return shell.WithExamples(command, example, example+" --output json")
}

func (sh *commands) create(ctx context.Context, c *cli.Context, spaces rest.Spaces, args []string) error {
	space, err := spaces.Create(ctx, rest.SpaceOptions{Name: args[0], Owner: c.String("owner"), MemberName: c.String("member-name")})
	if err != nil {
		return fmt.Errorf("create a space: %w", err)
	}
	return sh.showSpaces(c, space, space)
}

func (sh *commands) list(ctx context.Context, c *cli.Context, spaces rest.Spaces, _ []string) (err error) {
	var all []rest.Space
	if c.IsSet("member") {
		all, err = spaces.ListOf(ctx, c.String("member"))
	} else {
		all, err = spaces.List(ctx)
	}
	if err != nil {
		return fmt.Errorf("list spaces: %w", err)
	}
	sh.NoteIfEmpty(c, len(all), "no spaces: create one with 'kvnode space create'")
	return sh.showSpaces(c, all, all...)
}

func (sh *commands) rename(ctx context.Context, c *cli.Context, spaces rest.Spaces, args []string) error {
	space, err := spaces.Rename(ctx, args[0], args[1])
	if err != nil {
		return fmt.Errorf("rename a space: %w", err)
	}
	return sh.showSpaces(c, space, space)
}

func (sh *commands) delete(ctx context.Context, c *cli.Context, spaces rest.Spaces, args []string) error {
	if err := spaces.Delete(ctx, args[0]); err != nil {
		return fmt.Errorf("delete a space: %w", err)
	}
	return sh.ShowDone(c, "space", args[0], "deleted")
}

func (sh *commands) members(ctx context.Context, c *cli.Context, spaces rest.Spaces, args []string) error {
	members, err := spaces.Members(ctx, args[0])
	if err != nil {
		return fmt.Errorf("list members: %w", err)
	}
	return sh.showMembers(c, members, members...)
}

func (sh *commands) grant(ctx context.Context, c *cli.Context, spaces rest.Spaces, args []string) error {
	member, err := spaces.SetMember(ctx, args[0], args[1], rest.SpaceMemberChange{Role: rest.SpaceRole(args[2]), Name: c.String("member-name")})
	if err != nil {
		return fmt.Errorf("set a role: %w", err)
	}
	return sh.showMembers(c, member, member)
}

func (sh *commands) takeOver(ctx context.Context, c *cli.Context, spaces rest.Spaces, args []string) error {
	if err := spaces.TakeOver(ctx, args[0], args[1]); err != nil {
		return fmt.Errorf("take a space over: %w", err)
	}
	return sh.ShowDone(c, "space", args[0], "charged")
}

func (sh *commands) remove(ctx context.Context, c *cli.Context, spaces rest.Spaces, args []string) error {
	if err := spaces.Remove(ctx, args[0], args[1]); err != nil {
		return fmt.Errorf("remove a member: %w", err)
	}
	return sh.ShowDone(c, "member", args[1], "removed")
}

func (sh *commands) invite(ctx context.Context, c *cli.Context, spaces rest.Spaces, args []string) error {
	if c.Int("uses") < 1 {
		return shell.Usagef("--uses must be at least 1")
	}
	made, err := spaces.Invite(ctx, args[0], rest.InvitationOptions{Role: rest.SpaceRole(c.String("role")), TTL: kv.TTL(c.String("ttl")), Uses: c.Int("uses")})
	if err != nil {
		return fmt.Errorf("invite: %w", err)
	}
	return sh.Show(c, made, func(w *shell.TableWriter) { w.Row(made.Code) })
}

func (sh *commands) invitations(ctx context.Context, c *cli.Context, spaces rest.Spaces, args []string) error {
	open, err := spaces.Invitations(ctx, args[0])
	if err != nil {
		return fmt.Errorf("list invitations: %w", err)
	}
	sh.NoteIfEmpty(c, len(open), "no open invitations: make one with 'kvnode space invite'")
	return sh.Show(c, open, func(w *shell.TableWriter) {
		w.Row("INVITATION", "ROLE", "USES", "EXPIRES")
		for _, i := range open {
			w.Row(i.ID, i.Role, i.Uses, i.Expires.Format(time.RFC3339))
		}
	})
}

func (sh *commands) revoke(ctx context.Context, c *cli.Context, spaces rest.Spaces, args []string) error {
	if err := spaces.Revoke(ctx, args[0], args[1]); err != nil {
		return fmt.Errorf("revoke an invitation: %w", err)
	}
	return sh.ShowDone(c, "invitation", args[1], "revoked")
}

func (sh *commands) join(ctx context.Context, c *cli.Context, spaces rest.Spaces, args []string) error {
	space, err := spaces.Join(ctx, args[0], c.String("member-name"))
	if err != nil {
		return fmt.Errorf("join a space: %w", err)
	}
	return sh.showSpaces(c, space, space)
}

func (sh *commands) showSpaces(c *cli.Context, asJSON any, rows ...rest.Space) error {
	return sh.Show(c, asJSON, func(w *shell.TableWriter) {
		w.Row("ID", "PREFIX", "ROLE", "NAME")
		for _, s := range rows {
			w.Row(s.ID, s.Prefix, shell.OrDash(string(s.Role)), shell.Cell(s.Name))
		}
	})
}

func (sh *commands) showMembers(c *cli.Context, asJSON any, rows ...rest.SpaceMember) error {
	return sh.Show(c, asJSON, func(w *shell.TableWriter) {
		w.Row("USER", "ROLE", "NAME")
		for _, m := range rows {
			w.Row(shell.Cell(m.User), m.Role, shell.Cell(m.Name))
		}
	})
}
