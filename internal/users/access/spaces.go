package access

// The rights that end users have as members of spaces; see package internal/users/spaces. No template reaches the keys of
// a space, so each key has its rights either from the token or from a membership.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/internal/users/spaces"
)

// Spaces returns the spaces of all issuers, or nil for a nil Guard.
func (g *Guard) Spaces() *spaces.Registry {
	if g == nil {
		return nil
	}
	return &g.spaces
}

// Spaces returns the spaces of an end user's issuer. The Service is nil if it has none.
func (s Session) Spaces() spaces.Caller {
	if a := s.account(); a != nil && a.spaces != nil {
		return spaces.Caller{Service: a.spaces, User: s.name, Name: a.displayName}
	}
	return spaces.Caller{}
}

// AllSpaces returns the spaces that the user can use or administer.
func (s Session) AllSpaces() []*spaces.Service {
	if own := s.Spaces().Service; own != nil {
		return []*spaces.Service{own}
	}
	if s.Check(Everywhere(Admin)) != nil {
		return nil
	}
	return s.guard.Spaces().Services()
}

// WithSpaceOwners extends a result of OnKeys to the end users who own the spaces of all its keys, and to no others.
func (r Right) WithSpaceOwners() Right {
	r.admitsOwners = true
	return r
}

// Authorize is Check for the start of a request. The node may not have learned yet that the user has joined a space, so it
// asks a majority before it refuses one. If it cannot, the error wraps kv.ErrNotReady.
func (s Session) Authorize(ctx context.Context, right Right) error {
	return s.authorize(ctx, right, &confirmation{})
}

// Authorizer returns Authorize for all keys of one request. It asks the majority at most once.
func (s Session) Authorizer(ctx context.Context) func(Right) error {
	var shared confirmation
	return func(right Right) error { return s.authorize(ctx, right, &shared) }
}

// confirmation is the result of spaces.Service.Confirm, once a request has needed it.
type confirmation struct {
	isKnown bool
	err     error
}

func (s Session) authorize(ctx context.Context, right Right, c *confirmation) error {
	err := s.Check(right)
	if err == nil || !s.IsEndUser() {
		return err
	}
	a := s.account()
	switch {
	case a == nil || a.isBlocked() || !right.isForMembers() || !slices.ContainsFunc(right.keys, isInSpace):
		return err
	case !a.isOfSpaces(right):
		return cmp.Or(s.guard.spaces.ConfirmSettings(), err)
	}
	if !c.isKnown {
		*c = confirmation{isKnown: true, err: a.spaces.Confirm(ctx)}
	}
	if err := s.Check(right); err != nil {
		return cmp.Or(c.err, err)
	}
	return nil
}

// MayNeedMembers reports whether a right may depend on the members of spaces or the holders of records, which only nodes
// know. That includes a request in a table with either, whose keys are not known yet.
func (s Session) MayNeedMembers(right Right) bool {
	a := s.account()
	if a == nil || !a.isOfSpaces(right) && !a.canHold(right) {
		return false
	}
	needsSpaces := a.isOfSpaces(right) && slices.ContainsFunc(right.keys, isInSpace)
	return len(right.keys) == 0 || needsSpaces || a.dependsOnHolders(right)
}

// spacesFor returns the service on whose memberships a right depends, or nil.
func (s Session) spacesFor(right Right) *spaces.Service {
	if !s.IsEndUser() || !slices.ContainsFunc(right.keys, isInSpace) {
		return nil
	}
	if a := s.account(); a != nil && a.isOfSpaces(right) {
		return a.spaces
	}
	return nil
}

func isInSpace(key string) bool { return spaces.PrefixOf(key) != "" }

// isOfSpaces reports whether a right is one that members can have, in a table of the user's spaces.
func (a *account) isOfSpaces(r Right) bool {
	return r.isForMembers() && a.spaces.Covers(r.tables[0])
}

func (r Right) isForMembers() bool {
	isOnPart := r.scope == someKeys || r.scope == somePrefix
	admitsMembers := r.admitsEndUsers || r.admitsOwners
	return isOnPart && admitsMembers && r.role <= Write
}

// checkSpaces checks the keys of a right that are in spaces, and returns the others.
func (a *account) checkSpaces(r Right) (others []string, _ error) {
	table, action := r.tables[0], actionOf(r.role)
	if r.admitsOwners {
		action = spaces.Erase
	}
	for _, key := range r.keys {
		switch {
		case a.spaces.Allows(a.Name, action, table, key):
		case isInSpace(key):
			return nil, cmp.Or(a.spaces.Ready(), a.spaceRefusal(action, table, key))
		case r.admitsOwners || a.User.keys(r.role, table).IsEmpty():
			return nil, fmt.Errorf("%w: %.128q is not within a space of the table %s: begin it with a space's prefix", ErrForbidden, key, table)
		default:
			others = append(others, key)
		}
	}
	return others, nil
}

func (a *account) spaceRefusal(action spaces.Action, table, key string) error {
	reason := "is a reader of that space: ask an owner for the role writer"
	switch {
	case a.spaces.RoleOf(a.Name, key) == "":
		reason = "is not a member of such a space: ask an owner for an invitation"
	case action == spaces.Erase:
		reason = "is not an owner of that space: delete without erasing"
	case slices.Contains(a.spaces.Authored, table):
		reason = "is not its author: begin your own keys with the space's author_prefix, and leave the others to their authors or an owner"
	}
	return fmt.Errorf("%w: %.128q in the table %s belongs to a space, and the user %s %s", ErrForbidden, key, table, a.Name, reason)
}

func actionOf(role Role) spaces.Action {
	if role == Read {
		return spaces.Read
	}
	return spaces.Write
}

// keys adds the user's spaces and records to User.keys.
func (a *account) keys(role Role, table string) Keys {
	keys := a.User.keys(role, table)
	if mayHoldMore := len(a.held) > 0 && !keys.All && role <= Write; mayHoldMore {
		keys = keysWith(append(keys.Prefixes, a.heldKeys(role, table)...))
	}
	if a.spaces.Covers(table) && role <= Write {
		at, _ := slices.BinarySearch(keys.Prefixes, spaces.Root)
		keys.Prefixes = slices.Insert(keys.Prefixes, at, a.spaces.Prefixes(a.Name, actionOf(role), table)...)
	}
	return keys
}

// PersonalGrants returns the prefixes that belong to an end user alone, and the other grants that contain the subject.
// An end user's session gets only those that it may write. ok is false for an unknown issuer.
func (s Session) PersonalGrants(user string) (own []Grant, kept []string, ok bool) {
	name, subject, _ := strings.Cut(user, ":")
	if s.guard == nil || subject == "" {
		return nil, nil, false
	}
	providers := s.guard.users.Load().providers
	i := slices.IndexFunc(providers, func(p *provider) bool { return p.Name == name })
	if i < 0 {
		return nil, nil, false
	}
	p := providers[i]
	for n, t := range slices.Concat(p.write, p.read) {
		mayErase := n < len(p.write) || !s.IsEndUser()
		if mayErase && p.isPersonal(t, providers) {
			table, prefix, _ := strings.Cut(strings.Replace(t.String(), "{sub}", issuer.Encode(subject), 1), prefixSeparator)
			own = append(own, Grant{Role: Write, Table: table, Prefix: prefix})
		} else if slices.Contains(t.Claims(), "sub") {
			kept = append(kept, t.String())
		}
	}
	return own, kept, true
}

// isPersonal reports whether a template's keys are those of one person. With user/{sub}/ at two issuers, or beside a
// right to write user/{teams}/, they may be those of a namesake.
func (p *provider) isPersonal(t issuer.Template, all []*provider) bool {
	hasNamesakes := func(other *provider) bool {
		if other == p {
			return slices.ContainsFunc(p.write, t.MixesSubjects)
		}
		return slices.ContainsFunc(slices.Concat(other.read, other.write), t.SharesKeysWith)
	}
	return slices.Equal(t.Claims(), []string{"sub"}) && !slices.ContainsFunc(all, hasNamesakes)
}

func (i *Issuer) spacesConfig() spaces.Config {
	l := i.Limits.withDefaults()
	limits := spaces.Limits{
		Spaces: int(l.Spaces), Memberships: int(l.Memberships), Members: int(l.SpaceMembers),
		Invitations: int(l.SpaceInvitations), SharesPerDay: int(l.SharesPerDay), DeletedSpaces: int(l.DeletedSpaces),
		Bytes: int64(l.SpaceBytes), ContentBytes: int64(l.ContentSpaceBytes),
	}
	return spaces.Config{
		Issuer: i.Name, Table: i.Spaces, Shared: i.Shared, Authored: i.Authored, Limits: limits,
		NewPeriod: i.policy.NewAccounts.Period(), NewPercent: i.policy.NewAccounts.Percent, Blocked: i.blockedUsers(),
	}
}

// configureSpaces gives the providers their services.
func (g *Guard) configureSpaces(providers []*provider) {
	providers = slices.DeleteFunc(slices.Clone(providers), func(p *provider) bool { return p.Spaces == "" })
	configs := make([]spaces.Config, len(providers))
	for n, p := range providers {
		configs[n] = p.spacesConfig()
	}
	g.spaces.Configure(configs)
	for n, service := range g.spaces.Services() {
		providers[n].spaces = service
	}
}

// spaceTables returns the table of members, and then those of keys.
func (i *Issuer) spaceTables() []string {
	if i.Spaces == "" {
		return nil
	}
	return slices.Concat([]string{i.Spaces}, i.Shared, i.Authored)
}

func (i *Issuer) checkSpaces() error {
	switch hasTables := len(i.Shared)+len(i.Authored) > 0; {
	case i.Spaces == "" && hasTables:
		return errors.New("shared and authored tables need spaces: name a strong table for their members")
	case i.Spaces != "" && !hasTables:
		return errors.New("spaces need a table for their keys: name a shared or an authored one")
	case i.Limits.SpaceMembers > spaces.MaxMembers || i.Limits.SpaceInvitations > spaces.MaxInvitations:
		return fmt.Errorf("space_members is at most %d, and space_invitations at most %d", spaces.MaxMembers, spaces.MaxInvitations)
	}
	for _, table := range i.spaceTables() {
		if err := checkSpaceTable(table); err != nil {
			return err
		}
	}
	return nil
}

func checkSpaceTable(table string) error {
	if !isTableName(table) {
		return fmt.Errorf("bad table %.64q for spaces: give the name of one table, without a pattern or a prefix", table)
	}
	return nil
}

// isTableName reports whether a pattern matches only itself.
func isTableName(pattern string) bool {
	return CheckPattern(pattern) == nil && !strings.ContainsAny(pattern, "*?[]^")
}

// checkSpaceTables returns an error if anything but a membership could give an end user a right in a space.
func (f *File) checkSpaceTables(all []issuer.Template) error {
	isNamed := map[string]bool{}
	for _, i := range f.Issuers {
		for _, table := range i.spaceTables() {
			if isNamed[table] {
				return fmt.Errorf("the table %s is named twice for spaces: give each issuer, and each purpose, its own", table)
			}
			isNamed[table] = true
			if n := slices.IndexFunc(all, func(t issuer.Template) bool { return t.MayGrant(table, spaces.Root) }); n >= 0 {
				return fmt.Errorf("the grant %s could reach the keys of spaces in the table %s: name other tables, or begin its prefix "+
					"with another word than space, as in user/{sub}/", all[n], table)
			}
		}
	}
	return nil
}
