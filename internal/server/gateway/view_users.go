package gateway

// What an operator sees of end users, and decides about one.

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

var errNoProfiles = fmt.Errorf("%w: exceptions for a user are stored with the members of spaces, and this user's issuer has none: "+
	"add them with 'kvnode user issuer add --spaces', or list the subject under blocked in the issuer's entry of the users file", kv.ErrUnsupported)

// ledgerLister is a quota.Node that can list what it counts, by table.
type ledgerLister interface {
	Ledgers() iter.Seq2[string, *quota.Ledger]
}

// accountUsage is what is charged to an account. user is empty if only spaces are.
type accountUsage struct {
	user string
	size quota.Size
}

// EndUsers returns the end users who keep the most at this node, in that order.
func (v View) EndUsers(q kv.EndUserQuery) ([]kv.EndUser, error) {
	const defaultLimit = 20
	if err := v.user.Check(access.Everywhere(access.Admin)); err != nil {
		return nil, err
	}
	usage := v.usageByAccount()
	for _, s := range v.spacesOf("") {
		if err := s.Ready(); err != nil {
			return nil, err
		}
		for account, user := range s.Users() {
			usage[account] = accountUsage{user, usage[account].size}
		}
	}
	users := []kv.EndUser{}
	for account, u := range usage {
		if s := v.spacesOfUser(u.user); !q.Exceptions || s.Profile(account).HasException() || s.IsBlockedInFile(u.user) {
			users = append(users, describeEndUser(s, u))
		}
	}
	slices.SortFunc(users, func(a, b kv.EndUser) int {
		if q.ByContent && a.ContentBytes != b.ContentBytes {
			return cmp.Compare(b.ContentBytes, a.ContentBytes)
		}
		return cmp.Or(cmp.Compare(b.StoredBytes, a.StoredBytes), strings.Compare(a.User, b.User))
	})
	return users[:min(len(users), cmp.Or(q.Limit, defaultLimit))], nil
}

// ChangeEndUser changes how all nodes treat an end user, who need not have logged in yet.
func (v View) ChangeEndUser(ctx context.Context, user string, to kv.EndUserChange) (kv.EndUser, error) {
	if err := v.user.Check(access.Everywhere(access.Admin)); err != nil {
		return kv.EndUser{}, err
	}
	s := v.spacesOfUser(user)
	switch {
	case !strings.Contains(user, ":"):
		return kv.EndUser{}, fmt.Errorf("%w: name an end user as ISSUER:SUBJECT, not as %.80q", spaces.ErrBadRequest, user)
	case s == nil:
		return kv.EndUser{}, errNoProfiles
	}
	limits := map[string]int64{}
	for name, text := range to.Limits {
		value, err := v.user.ParseLimit(name, text)
		if err != nil {
			return kv.EndUser{}, fmt.Errorf("%w: %.40q: %s", spaces.ErrBadRequest, name, err.Error())
		}
		limits[name] = value
	}
	err := s.ChangeProfile(ctx, user, func(p *spaces.Profile) {
		p.IsBlocked = *cmp.Or(to.Blocked, &p.IsBlocked)
		p.IsEstablished = *cmp.Or(to.Established, &p.IsEstablished)
		maps.Copy(p.Limits, limits)
		maps.DeleteFunc(p.Limits, func(_ string, value int64) bool { return value == 0 })
	})
	if err != nil {
		return kv.EndUser{}, err
	}
	changed := describeEndUser(s, accountUsage{user, v.usageByAccount()[spaces.AccountOfUser(user)].size})
	changed.Warnings = warningsAfter(ctx, s, changed, to)
	v.gateway.log.Info("end user changed", "user", user, "blocked", changed.Blocked, "new", changed.New, "limits", changed.Limits, "by", v.user.Name())
	return changed, nil
}

// Blocks tells a replica who is blocked. It names accounts by their hashes, so any user of the users file may ask.
func (v View) Blocks(issuer, knownVersion string) (spaces.Blocks, error) {
	if err := v.user.Check(access.AnyUser()); err != nil {
		return spaces.Blocks{}, err
	}
	s := v.spacesOfUser(issuer)
	if s == nil {
		return spaces.Blocks{}, v.errNoSpaces(issuer)
	}
	return s.Blocks(knownVersion)
}

func warningsAfter(ctx context.Context, s *spaces.Service, u kv.EndUser, to kv.EndUserChange) (warnings []string) {
	p := s.Profile(spaces.AccountOfUser(u.User))
	hasWritten := u.StoredBytes > 0 || p.Since != 0 || s.VersionOf(u.User) != 0
	if !hasWritten {
		warnings = append(warnings, "no keys or spaces of this user are known: check the name with 'kvnode user top'")
	}
	switch {
	case to.Blocked == nil:
		// The other warnings are about blocks.
	case *to.Blocked:
		ids, _ := s.SoleOwnerships(ctx, u.User) // the block is in effect in any case
		if len(ids) > 0 {
			warnings = append(warnings, "all owners of the spaces "+strings.Join(ids, ", ")+" are blocked: choose another with 'kvnode space grant ID USER owner'")
		}
	case s.IsBlockedInFile(u.User):
		warnings = append(warnings, "the users file still blocks this user: remove the subject from the issuer's blocked list, and reload the file")
	}
	return warnings
}

// spacesOfUser returns nil unless the issuer of an end user has spaces.
func (v View) spacesOfUser(user string) *spaces.Service {
	issuer, _, _ := strings.Cut(user, ":")
	for _, s := range v.gateway.spaces.Services() {
		if s.Issuer == issuer {
			return s
		}
	}
	return nil
}

func describeEndUser(s *spaces.Service, u accountUsage) kv.EndUser {
	p := s.Profile(spaces.AccountOfUser(u.user))
	isBlocked := p.IsBlocked || s.IsBlockedInFile(u.user)
	return kv.EndUser{User: u.user, StoredBytes: u.size.Memory(), ContentBytes: u.size.Chunks, New: s.IsNewUser(u.user), Blocked: isBlocked, Limits: p.Limits}
}

// usageByAccount adds up all spaces and personal prefixes. A prefix that a claim shares, such as a team's, has no account.
func (v View) usageByAccount() map[string]accountUsage {
	usage := map[string]accountUsage{}
	node, ok := v.gateway.counter.(ledgerLister)
	if !ok {
		return usage
	}
	type prefixSize struct {
		prefix string
		size   quota.Size
	}
	for table, ledger := range node.Ledgers() {
		var all []prefixSize // a copy, because writes wait during Each
		ledger.Each(func(prefix string, size quota.Size) { all = append(all, prefixSize{prefix, size}) })
		ownerOf := v.user.PrefixOwners(table)
		for _, p := range all {
			user, account := ownerOf(p.prefix), v.gateway.accountOfSpace(table, p.prefix)
			if user != "" {
				account = spaces.AccountOfUser(user)
			}
			usage[account] = accountUsage{cmp.Or(user, usage[account].user), usage[account].size.Plus(p.size)}
		}
	}
	delete(usage, "")
	return usage
}

// accountOfSpace returns "" unless the prefix is that of a space in the table.
func (g *Gateway) accountOfSpace(table, prefix string) (account string) {
	for _, s := range g.spaces.Services() {
		if s.Covers(table) && spaces.PrefixOf(prefix) != "" {
			account, _ = s.Account(prefix)
		}
	}
	return spaces.OwnAccount(account)
}
