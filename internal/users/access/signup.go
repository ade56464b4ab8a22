package access

// An issuer's rules for open sign-up (package internal/users/signup), and the exceptions for single end users.

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/internal/users/signup"
	"github.com/kvnode/kvnode/internal/users/spaces"
	"github.com/kvnode/kvnode/kv"
)

// assumedTokenAge is the age of a token without the claim iat.
const assumedTokenAge = 24 * time.Hour

var (
	// errBlocked is not ErrForbidden, so that the user's devices keep their pending writes, and deliver them if the block ends.
	errBlocked = fmt.Errorf("%w: %s: ask the operator of the service", ErrUnauthenticated, signup.BlockedMessage)
	errErased  = fmt.Errorf("%w: this account was erased after the token was issued: log in again", ErrForbidden)
)

// Policy returns a pointer to the issuer's rules for open sign-up.
func (i *Issuer) Policy() *signup.Policy { return &i.policy }

// Policy returns the rules of an end user's issuer.
func (s Session) Policy() signup.Policy {
	if a := s.account(); a != nil && a.provider != nil {
		return a.provider.policy
	}
	return signup.Policy{}
}

// LimitsOfAccount is Limits for another account of an end user's issuer, such as the one that a space is charged to.
func (s Session) LimitsOfAccount(name string) Limits {
	if a := s.account(); a != nil && a.provider != nil {
		return a.provider.limitsOf(name)
	}
	return Limits{}.withDefaults()
}

func (p *provider) limitsOf(account string) Limits {
	own := p.spaces.Profile(account).Limits
	if len(own) == 0 {
		return p.limits
	}
	l := p.limits
	numbers, sizes := limitFields(&l)
	for name, value := range own {
		switch {
		case value <= 0:
			// Somebody has edited the row by hand. A rate of 0 would be divided by.
		case numbers[name] != nil:
			*numbers[name] = uint32(min(value, math.MaxInt32))
		case sizes[name] != nil:
			*sizes[name] = Size(value)
		}
	}
	return l
}

// ParseLimit parses a limit that is named as in the users file. The text "default" is 0.
func (Session) ParseLimit(name, text string) (int64, error) {
	numbers, sizes := limitFields(new(Limits))
	most := int64(math.MaxInt32)
	switch {
	case numbers[name] == nil && sizes[name] == nil:
		names := slices.Concat(slices.Sorted(maps.Keys(numbers)), slices.Sorted(maps.Keys(sizes)))
		return 0, errors.New("unknown limit: name one of " + strings.Join(names, ", "))
	case text == "default":
		return 0, nil
	case sizes[name] != nil:
		return signup.ParseSize(text)
	case name == "space_members":
		most = spaces.MaxMembers
	case name == "space_invitations":
		most = spaces.MaxInvitations
	}
	n, _ := strconv.ParseInt(text, 10, 64)
	if n < 1 || n > most {
		return 0, fmt.Errorf("give a number from 1 to %d, or default", most)
	}
	return n, nil
}

func (a *account) isBlocked() bool { return a.isBlockedInFile || a.spaces.IsBlocked(a.id) }

// CheckNotErased returns an error if an administrator has erased the user since the token was issued. Such a token
// may add nothing. It still reads, so that the user's devices learn that their entries are gone.
func (s Session) CheckNotErased() error {
	if a := s.account(); a != nil && a.isErased() {
		return errErased
	}
	return nil
}

func (a *account) isErased() bool {
	erasedAt := a.spaces.Profile(a.id).ErasedAt
	if erasedAt != 0 && a.issuedAt == 0 {
		return time.Since(time.UnixMilli(erasedAt)) < assumedTokenAge
	}
	return erasedAt != 0 && a.issuedAt <= erasedAt/1000
}

// PrefixOwners returns a function that names the end user to whom alone a prefix of a table belongs, or returns "".
func (s Session) PrefixOwners(table string) func(prefix string) string {
	type personalGrant struct{ issuer, before, after string }
	var grants []personalGrant
	providers := s.providers()
	for _, p := range providers {
		for _, t := range p.write {
			pattern, prefix, _ := strings.Cut(t.String(), prefixSeparator)
			if matches, _ := path.Match(pattern, table); matches && p.isPersonal(t, providers) {
				before, after, _ := strings.Cut(prefix, "{sub}")
				grants = append(grants, personalGrant{p.Name, before, after})
			}
		}
	}
	return func(prefix string) string {
		for _, g := range grants {
			subject, _ := url.PathUnescape(strings.TrimSuffix(strings.TrimPrefix(prefix, g.before), g.after))
			if g.before+issuer.Encode(subject)+g.after == prefix {
				return g.issuer + ":" + subject
			}
		}
		return ""
	}
}

func (s Session) providers() []*provider {
	if s.guard == nil {
		return nil
	}
	return s.guard.users.Load().providers
}

// blockedUsers returns names as ISSUER:SUBJECT. An entry that has that form already counts both ways, since a subject may contain colons.
func (i *Issuer) blockedUsers() (users []string) {
	for _, entry := range i.policy.Blocked {
		users = append(users, i.Name+":"+entry)
		if strings.HasPrefix(entry, i.Name+":") {
			users = append(users, entry)
		}
	}
	return users
}

func (i *Issuer) checkPolicy() error {
	switch n := i.policy.NewAccounts; {
	case n.Percent != 0 && i.Spaces == "":
		return errors.New("the ages of new accounts are stored with the members of spaces: give this issuer spaces")
	case slices.Contains(i.blockedUsers(), i.Name+":"):
		return errors.New("blocked has an empty subject: name a user, or remove it")
	}
	for table := range i.policy.Tables {
		mayWrite := func(grant string) bool {
			pattern, _, _ := strings.Cut(grant, prefixSeparator)
			matches, _ := path.Match(pattern, table)
			return matches
		}
		if checkSpaceTable(table) != nil || !slices.ContainsFunc(slices.Concat(i.Write, i.Shared, i.Authored), mayWrite) {
			return fmt.Errorf("%.64q has table limits, but is not a table that this issuer's users may write: correct its name, or remove its limits", table)
		}
	}
	return nil
}

// settings passes the fields of a mapping to set.
func (r *reader) settings(node ast.Node, set func(name, value string) error) {
	for _, field := range r.fields(node) {
		r.check(field.Key, set(r.text(field.Key), r.text(field.Value)))
	}
}

func (r *reader) tableLimits(node ast.Node) map[string]signup.TableLimits {
	tables := map[string]signup.TableLimits{}
	for _, field := range r.fields(node) {
		var l signup.TableLimits
		r.settings(field.Value, l.Set)
		tables[r.text(field.Key)] = l
	}
	return tables
}

// These types are a File as it is written. The encoder would not see an issuer's policy, which is unexported.
type (
	fileYAML struct {
		RequestsPerSecond uint32       `yaml:"requests_per_second,omitempty"`
		Users             []*User      `yaml:"users"`
		Issuers           []issuerYAML `yaml:"issuers,omitempty"`
	}
	issuerYAML struct {
		Entry       Issuer                      `yaml:",inline"`
		NewAccounts newAccountsYAML             `yaml:"new_accounts,omitempty"`
		TableLimits map[keyYAML]tableLimitsYAML `yaml:"table_limits,omitempty"`
		Blocked     []string                    `yaml:"blocked,omitempty"`
	}
	// keyYAML is not quoted like a string, because the encoder would then indent it wrongly.
	keyYAML         string
	newAccountsYAML struct {
		Percent int    `yaml:"percent,omitempty"`
		Age     string `yaml:"age,omitempty"`
	}
	tableLimitsYAML struct {
		ValueBytes  Size   `yaml:"value_bytes,omitempty"`
		StoredBytes Size   `yaml:"stored_bytes,omitempty"`
		TTL         string `yaml:"ttl,omitempty"`
	}
)

func (f *File) toYAML() fileYAML {
	out := fileYAML{RequestsPerSecond: f.RequestsPerSecond, Users: f.Users}
	for _, i := range f.Issuers {
		n, tables := i.policy.NewAccounts, map[keyYAML]tableLimitsYAML{}
		for table, l := range i.policy.Tables {
			tables[keyYAML(table)] = tableLimitsYAML{Size(l.ValueBytes), Size(l.StoredBytes), durationText(l.TTL)}
		}
		out.Issuers = append(out.Issuers, issuerYAML{*i, newAccountsYAML{n.Percent, durationText(n.Age)}, tables, i.policy.Blocked})
	}
	return out
}

func durationText(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return string(kv.TTLOf(d))
}
