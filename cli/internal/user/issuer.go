package user

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/rest"
)

// noRequirements is the value of --require that removes an issuer's earlier requirements.
const noRequirements = "none"

func (sh *commands) issuerCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "issuer",
		Usage: "manage the identity providers whose tokens log end users in",
		Subcommands: []*cli.Command{
			sh.addIssuerCommand(),
			shell.WithExamples(&cli.Command{
				Name: "ls", Aliases: []string{"list"}, Usage: "list issuers", Description: shell.JSONArray,
				Flags: []cli.Flag{usersFileFlag()}, Action: sh.listIssuers,
			}, "kvnode user issuer ls --users users.yaml", "kvnode user issuer ls --users users.yaml --output json"),
			sh.signCommand(),
			shell.WithExamples(&cli.Command{
				Name: "rm", Aliases: []string{"delete"}, Usage: "remove an issuer", ArgsUsage: "NAME",
				Description: "Its users can no longer log in. Their keys stay in the tables.",
				Flags:       []cli.Flag{usersFileFlag()}, Action: sh.removeIssuer,
			}, "kvnode user issuer rm dev --users users.yaml", "kvnode user issuer rm dev --users users.yaml --output json"),
		},
	}, "kvnode user issuer add trial --dev --write 'notes:user/{sub}/' --users users.yaml", "kvnode user issuer ls --users users.yaml")
}

func (sh *commands) addIssuerCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "add", Usage: "accept the tokens of an identity provider", ArgsUsage: "NAME", Action: sh.addIssuer,
		Description: "Whoever logs in with a token of this provider gets the user name NAME:SUBJECT, where SUBJECT is the token's " +
			"subject.\n\n" +
			"A right can contain a claim in braces, as in 'notes:team/{teams}/'. It then grants one key prefix for each value of that " +
			"claim, so use only claims that users cannot edit. Write a nested claim as {app_metadata.teams}, and the names of an " +
			"object's members as {roles.*}.\n\n" +
			"The provider's keys are found by OpenID Connect discovery, unless --keys, --secret-file or --dev is given. To change an " +
			"issuer's limits, edit the file.\n\n" +
			"A token must meet every --require, as in 'aal=aal2' for a second factor or 'is_anonymous=false'. If the claim is a list or " +
			"has scopes, = asks that it contains the value, and != that it does not. A token without the claim meets neither. " +
			"Only != ignores case. Give one value in each requirement, and put it in double quotes if it has spaces, commas or the like. " +
			"In a list, 'fva.1' names the second element, and 'amr.method' that member of each object.\n\n" +
			"With --spaces, users can share the prefix space/ID/ of the --shared and --authored tables; see 'kvnode space'. Create the " +
			"table for the members with 'kvnode table create TABLE --consistency strong'.\n\n" +
			"With --held 'orders:co/{org}/', the document co/ORG/ID/ is a record. A user whom its member \"holders\" names with true may " +
			"write that prefix, also in the --held-with tables. With a time instead, her devices can deliver their edits until then.\n\n" +
			"A new issuer refuses tokens with the claim cnf, because nodes check no proof of possession.",
		Flags: []cli.Flag{
			usersFileFlag(),
			&cli.StringFlag{Name: "issuer", Usage: "the `URL` in the claim iss of the provider's tokens"},
			shell.RepeatedFlag("audience", "a `NAME` that the claim aud must contain; if you repeat the flag, one is enough"),
			&cli.StringFlag{Name: "audience-claim", Usage: "the `CLAIM` that has the audience in tokens without aud: azp or client_id"},
			&cli.BoolFlag{Name: "refuse-bound-tokens", Value: true, Usage: "refuse tokens with the claim cnf; with =false, accept them"},
			shell.RepeatedFlag("require", "accept only tokens with this `CLAIM=VALUE` or CLAIM!=VALUE; --replace adds it to the earlier ones, unless you also give 'none'"),
			&cli.StringFlag{Name: "keys", Usage: "`URL` or file of the provider's JSON Web Key Set"},
			&cli.StringFlag{Name: "secret-file", Usage: "`FILE` with the secret of a provider that signs with HS256"},
			&cli.BoolFlag{Name: "dev", Usage: "use no provider: create a key pair beside the users file, for 'kvnode user issuer sign'"},
			&cli.StringSliceFlag{Name: "read", Usage: "let users read the keys of this `PATTERN:PREFIX`, or the tables of a PATTERN"},
			&cli.StringSliceFlag{Name: "write", Usage: "let users also write the keys of this `PATTERN:PREFIX`, or the tables of a PATTERN"},
			&cli.StringFlag{Name: "spaces", Usage: "let users create spaces, and keep their members in this strong `TABLE`"},
			&cli.StringSliceFlag{Name: "shared", Usage: "a `TABLE` in which the writers of a space write all its keys"},
			&cli.StringSliceFlag{Name: "authored", Usage: "a `TABLE` in which all members of a space write only their own keys, such as comments or attachments"},
			&cli.StringSliceFlag{Name: "held", Usage: "let users write the records under this `TABLE:PREFIX` that name them as holders"},
			&cli.StringSliceFlag{Name: "held-with", Usage: "a `TABLE` in which holders also write the prefixes of their records, such as attachments"},
			&cli.StringSliceFlag{Name: "new-accounts", Usage: "give new accounts a fixed share of the room, or another age, with `SETTINGS` such as percent=25,age=7d"},
			&cli.StringSliceFlag{Name: "table-limits", Usage: "bound what users write to one table, with `TABLE:SETTINGS` such as presence:value_bytes=16KiB,stored_bytes=1MiB,ttl=90s"},
			&cli.BoolFlag{Name: "replace", Usage: "replace an issuer of this name, and keep its limits, its requirements and whether it refuses bound tokens"},
		},
	}, "kvnode user issuer add trial --dev --write 'notes:user/{sub}/' --users users.yaml",
		"kvnode user issuer add app --issuer https://login.example.com --audience kvnode --write 'notes:user/{sub}/' --users users.yaml")
}

func (sh *commands) addIssuer(c *cli.Context) error {
	path, err := usersPath(c)
	if err != nil {
		return err
	}
	i, err := issuerOf(c, filepath.Dir(path))
	if err != nil {
		return err
	}
	var warnings []string
	err = changeUsers(c, false, func(f *access.File) error {
		keepChoiceOfBoundTokens(c, f.Issuer(i.Name), i)
		warnings = droppedRights(f.Issuer(i.Name), i)
		warnings = append(warnings, keepRequirements(c, f.Issuer(i.Name), i)...)
		if err := putIssuer(c, f, i); err != nil {
			return err
		}
		if _, err := f.Encode(); err != nil { // before any key is written
			return err
		}
		warnings = append(warnings, f.Warnings()...)
		if c.Bool("dev") {
			return sh.createDevKey(filepath.Dir(path), i.Name)
		}
		return checkKeyFile(i, filepath.Dir(path))
	})
	if errors.Is(err, fs.ErrNotExist) && !exists(path) {
		return fmt.Errorf("%s does not exist: create it with 'kvnode user add root --admin \"*\" --token'", path)
	}
	if err != nil {
		return err
	}
	for _, warning := range warnings {
		sh.Notef("%s", warning)
	}
	return sh.showIssuerDone(c, i.Name, "added")
}

// issuerOf returns the entry that the flags describe, for a users file in dir.
func issuerOf(c *cli.Context, dir string) (*access.Issuer, error) {
	args, err := shell.Operands(c, "NAME")
	if err != nil {
		return nil, err
	}
	i := &access.Issuer{
		Name: args[0], Issuer: c.String("issuer"), Audiences: shell.RepeatedValues(c, "audience"), Read: c.StringSlice("read"), Write: c.StringSlice("write"),
		Keys: relativeTo(dir, c.String("keys")), Secret: relativeTo(dir, c.String("secret-file")),
		AudienceClaim: c.String("audience-claim"), RefuseBoundTokens: c.Bool("refuse-bound-tokens"),
		Spaces: c.String("spaces"), Shared: c.StringSlice("shared"), Authored: c.StringSlice("authored"),
		Held: c.StringSlice("held"), HeldWith: c.StringSlice("held-with"),
	}
	i.Require = without(shell.RepeatedValues(c, "require"), noRequirements)
	switch {
	case slices.ContainsFunc(i.Audiences, looksLikeList):
		return nil, shell.Usagef("repeat --audience for each audience; if a single one has a comma, write it into the users file")
	case len(i.Read)+len(i.Write)+len(i.Shared)+len(i.Authored)+len(i.Held)+len(i.HeldWith) == 0 && i.Spaces == "":
		return nil, shell.Usagef("specify what users get, as in --write 'notes:user/{sub}/'")
	case c.Bool("dev") && i.Keys+i.Secret != "":
		return nil, shell.Usagef("--dev creates its own keys: leave out --keys and --secret-file")
	case c.Bool("dev"):
		i.Issuer, i.Keys = cmp.Or(i.Issuer, "urn:kvnode:"+i.Name), i.Name+keySetSuffix
		if len(i.Audiences) == 0 {
			i.Audiences = access.Audiences{"kvnode"}
		}
	case i.Issuer == "" || len(i.Audiences) == 0:
		return nil, shell.Usagef("give --issuer and --audience as they are in the claims iss and aud of the provider's tokens, or --dev")
	}
	if err := i.Check(); err != nil {
		return nil, shell.Usagef("%s", err)
	}
	return i, nil
}

// looksLikeList reports whether an audience is like "web,phone". A distinguished name, such as "cn=phone,o=shop", is not.
func looksLikeList(audience string) bool {
	parts := strings.Split(audience, ",")
	return len(parts) > 1 && slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(part, "=") })
}

func without(texts []string, removed ...string) []string {
	return slices.DeleteFunc(slices.Clone(texts), func(text string) bool { return slices.Contains(removed, text) })
}

// relativeTo turns a path from the command line into one that is valid in a users file in dir.
func relativeTo(dir, path string) string {
	if path == "" || filepath.IsAbs(path) || issuer.IsURL(path) {
		return path
	}
	absoluteDir, dirErr := filepath.Abs(dir)
	absolute, pathErr := filepath.Abs(path)
	relative, err := filepath.Rel(absoluteDir, absolute)
	if cmp.Or(dirErr, pathErr, err) != nil {
		return path
	}
	return relative
}

// checkKeyFile refuses keys with which a node would not start, or nobody could log in.
func checkKeyFile(i *access.Issuer, dir string) error {
	source, err := issuer.Open(issuer.Location{Issuer: i.Issuer, Keys: i.Keys, Secret: i.Secret}.Within(dir), "", nil)
	if err != nil {
		return err
	}
	return source.Keys().CheckNotEmpty()
}

// droppedRights returns a warning for each right of old, which may be nil, that its replacement does not repeat.
func droppedRights(old, replacement *access.Issuer) (warnings []string) {
	if old == nil {
		return nil
	}
	compare := func(flag string, before, after []string) {
		for _, right := range before {
			if !slices.Contains(after, right) {
				warnings = append(warnings, fmt.Sprintf("kvnode: warning: the issuer no longer has --%s %q: to keep that right, repeat the command with it", flag, right))
			}
		}
	}
	compare("read", old.Read, replacement.Read)
	compare("write", old.Write, replacement.Write)
	compare("shared", old.Shared, replacement.Shared)
	compare("authored", old.Authored, replacement.Authored)
	compare("held", old.Held, replacement.Held)
	compare("held-with", old.HeldWith, replacement.HeldWith)
	return warnings
}

// keepRequirements adds the requirements of old, which may be nil, to its replacement. Whoever adds a right or refuses
// anonymous users must not let in those without a second factor. It returns notes for a user who may have meant to
// change a requirement, since aal=aal1 beside aal=aal2 refuses everybody.
func keepRequirements(c *cli.Context, old, replacement *access.Issuer) (notes []string) {
	if old == nil || slices.Contains(shell.RepeatedValues(c, "require"), noRequirements) {
		return nil
	}
	added := without(replacement.Require, old.Require...)
	if len(added) > 0 {
		for _, kept := range without(old.Require, replacement.Require...) {
			notes = append(notes, fmt.Sprintf("kvnode: the issuer also keeps --require %q: to remove its earlier requirements, repeat the command with --require none", kept))
		}
	}
	replacement.Require = slices.Concat(old.Require, added)
	return notes
}

// keepChoiceOfBoundTokens lets a replacement refuse bound tokens as the old entry does, unless the flag is given. old may be nil.
func keepChoiceOfBoundTokens(c *cli.Context, old, replacement *access.Issuer) {
	switch {
	case old == nil:
	case c.IsSet("refuse-bound-tokens"):
		old.RemoveBoundTokensDirective()
	default:
		replacement.RefuseBoundTokens = old.RefuseBoundTokens
	}
}

func putIssuer(c *cli.Context, f *access.File, i *access.Issuer) error {
	switch old := f.Issuer(i.Name); {
	case old == nil:
		f.Issuers = append(f.Issuers, i)
	case !c.Bool("replace"):
		return cli.Exit(fmt.Sprintf("the issuer %s already exists: edit the file, or add --replace and repeat all rights that it should keep", i.Name), rest.ExitConflict)
	default:
		old.Issuer, old.Audiences, old.Keys, old.Secret, old.Read, old.Write = i.Issuer, i.Audiences, i.Keys, i.Secret, i.Read, i.Write
		old.Spaces, old.Shared, old.Authored = i.Spaces, i.Shared, i.Authored
		old.Held, old.HeldWith = i.Held, i.HeldWith
		old.AudienceClaim = i.AudienceClaim
		old.RefuseBoundTokens = i.RefuseBoundTokens
		old.Require = i.Require
	}
	return applyPolicyFlags(c, f.Issuer(i.Name))
}

func (sh *commands) removeIssuer(c *cli.Context) error {
	args, err := shell.Operands(c, "NAME")
	if err != nil {
		return err
	}
	err = changeUsers(c, false, func(f *access.File) error {
		i, err := issuerNamed(f, args[0])
		f.Issuers = slices.DeleteFunc(f.Issuers, func(other *access.Issuer) bool { return other == i })
		return err
	})
	if err != nil {
		return err
	}
	return sh.showIssuerDone(c, args[0], "removed")
}

func issuerNamed(f *access.File, name string) (*access.Issuer, error) {
	if i := f.Issuer(name); i != nil {
		return i, nil
	}
	return nil, cli.Exit(fmt.Sprintf("no such issuer: %s; 'kvnode user issuer ls' lists them", shell.Quoted(name)), rest.ExitNotFound)
}

func (sh *commands) showIssuerDone(c *cli.Context, name, done string) error {
	if !sh.JSON {
		sh.Notef("issuer %s %s: send SIGHUP to running nodes to reload the file", name, done)
	}
	return sh.Show(c, map[string]any{"issuer": name, done: true}, func(*shell.TableWriter) {})
}

type issuerJSON struct {
	Name     string   `json:"name"`
	Issuer   string   `json:"issuer"`
	Audience string   `json:"audience"`
	Keys     string   `json:"keys,omitempty"`
	Secret   string   `json:"secret_file,omitempty"`
	Read     []string `json:"read,omitempty"`
	Write    []string `json:"write,omitempty"`
	Spaces   string   `json:"spaces,omitempty"`
	Shared   []string `json:"shared,omitempty"`
	Authored []string `json:"authored,omitempty"`
	Held     []string `json:"held,omitempty"`
	HeldWith []string `json:"held_with,omitempty"`

	AudienceClaim     string `json:"audience_claim,omitempty"`
	RefuseBoundTokens bool   `json:"refuse_bound_tokens,omitempty"`
	// Audiences is set if there are several. Audience is then the first.
	Audiences []string `json:"audiences,omitempty"`
	Require   []string `json:"require,omitempty"`
}

func (sh *commands) listIssuers(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	f, _, err := readUsers(c)
	if err != nil {
		return err
	}
	issuers := make([]issuerJSON, len(f.Issuers))
	for n, i := range f.Issuers {
		issuers[n] = issuerJSON{
			Name: i.Name, Issuer: i.Issuer, Audience: i.Audiences[0], Require: i.Require, Keys: i.Keys, Secret: i.Secret, Read: i.Read, Write: i.Write,
			AudienceClaim: i.AudienceClaim, RefuseBoundTokens: i.RefusesBoundTokens(), Spaces: i.Spaces, Shared: i.Shared, Authored: i.Authored,
			Held: i.Held, HeldWith: i.HeldWith,
		}
		if len(i.Audiences) > 1 {
			issuers[n].Audiences = i.Audiences
		}
	}
	list := func(grants []string) string { return shell.OrDash(shell.Printable(strings.Join(grants, ","))) }
	return sh.Show(c, issuers, func(w *shell.TableWriter) {
		w.Row("NAME", "ISSUER", "AUDIENCE", "KEYS", "READ", "WRITE", "SPACES", "REQUIRE", "HELD")
		for _, i := range f.Issuers {
			w.Row(i.Name, shell.Printable(i.Issuer), list(i.Audiences), shell.Printable(cmp.Or(i.Keys, i.Secret, "discovery")), list(i.Read), list(i.Write),
				list(slices.Concat(i.Shared, i.Authored)), list(i.Require), list(i.Held))
		}
	})
}
