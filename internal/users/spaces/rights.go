package spaces

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/internal/users/quota"
)

const (
	// Root begins the keys of all spaces.
	Root = "space/"
	// EmptyPrefix belongs to no space. A feed has it for a user without spaces, whose table is then empty instead of forbidden.
	EmptyPrefix = Root + "-/"

	idLength     = 20
	prefixLength = len(Root) + idLength + len("/")
)

// Role is what a member may do in a space. Someone who is not a member has the empty Role.
type Role string

// The roles. Each includes the earlier ones.
const (
	Reader Role = "reader"
	Writer Role = "writer"
	Owner  Role = "owner"
)

func (r Role) rank() int { return slices.Index([]Role{Reader, Writer, Owner}, r) }

func (r Role) check() error {
	if r.rank() < 0 {
		return fmt.Errorf("%w: the role is reader, writer or owner, not %.40q", ErrBadRequest, r)
	}
	return nil
}

// Action is what a request does with a key.
type Action int

// The actions.
const (
	Read Action = iota
	Write
	Erase
)

func prefixOfID(id string) string { return Root + id + "/" }

func idOfPrefix(prefix string) string { return prefix[len(Root) : len(prefix)-1] }

// PrefixOf returns the prefix of the space to which a key would belong, or "".
func PrefixOf(key string) string {
	if len(key) < prefixLength || key[prefixLength-1] != '/' || !strings.HasPrefix(key, Root) {
		return ""
	}
	return key[:prefixLength]
}

func subjectOf(user string) string {
	_, subject, _ := strings.Cut(user, ":")
	return subject
}

// authorSuffix is what follows a space's prefix in the keys that a user writes in an authored table.
func authorSuffix(user string) string { return issuer.Encode(subjectOf(user)) + "/" }

// memberships are the spaces of one user. They are never modified once the mirror has them.
type memberships struct {
	version uint64
	list    []membership // sorted by prefix
}

type membership struct {
	prefix string
	role   Role
}

func (ms memberships) find(prefix string) (int, bool) {
	return slices.BinarySearchFunc(ms.list, prefix, func(m membership, prefix string) int { return strings.Compare(m.prefix, prefix) })
}

// Covers reports whether a table has keys of spaces. s may be nil.
func (s *Service) Covers(table string) bool {
	return s != nil && (slices.Contains(s.Shared, table) || s.isAuthored(table))
}

func (s *Service) isAuthored(table string) bool { return slices.Contains(s.Authored, table) }

// RoleOf returns a user's role in the space of a key, as far as this node knows.
func (s *Service) RoleOf(user, key string) Role {
	ms := s.mirror.membershipsOf(user)
	if i, ok := ms.find(PrefixOf(key)); ok {
		return ms.list[i].role
	}
	return ""
}

// Allows reports whether a user may act on a key, and thus on all that begin with it, in a table that the service covers.
func (s *Service) Allows(user string, action Action, table, key string) bool {
	switch role := s.RoleOf(user, key); {
	case role == "":
		return false
	case action == Read:
		return true
	case action == Erase:
		return role == Owner
	case s.isAuthored(table):
		return strings.HasPrefix(key[prefixLength:], authorSuffix(user))
	default:
		return role != Reader
	}
}

// MayReplaceFile reports whether a user who may write a key of a space in a content table may also replace or delete its file.
func (s *Service) MayReplaceFile(user, key string) bool {
	return s.RoleOf(user, key) == Owner || strings.HasPrefix(key[prefixLength:], authorSuffix(user))
}

// Prefixes returns the sorted prefixes for which Allows is true. The action is Read or Write.
func (s *Service) Prefixes(user string, action Action, table string) []string {
	list, isAuthored, suffix := s.mirror.membershipsOf(user).list, s.isAuthored(table), authorSuffix(user)
	prefixes := make([]string, 0, len(list))
	for _, m := range list {
		switch {
		case action == Write && isAuthored:
			prefixes = append(prefixes, m.prefix+suffix)
		case action == Read || m.role != Reader:
			prefixes = append(prefixes, m.prefix)
		}
	}
	return prefixes
}

// QuotaGrants returns the rules by which a node counts the bytes of each space, and of each author in it.
func (c Config) QuotaGrants(limit int64) (grants []quota.Grant) {
	for _, table := range slices.Concat(c.Shared, c.Authored) {
		grants = append(grants, quota.Grant{Template: spaceTemplate(table), Limit: limit})
	}
	for _, table := range c.Authored {
		grants = append(grants, quota.Grant{Template: authorTemplate(table), Limit: limit})
	}
	return grants
}

// spaceTemplate and authorTemplate implement quota.Template for the table that they name.
type (
	spaceTemplate  string
	authorTemplate string
)

func (t spaceTemplate) String() string  { return string(t) + ":" + Root + "{id}/" }
func (t authorTemplate) String() string { return string(t) + ":" + Root + "{id}/{sub}/" }

func (spaceTemplate) PrefixOf(key string) (string, bool) {
	prefix := PrefixOf(key)
	return prefix, prefix != ""
}

func (authorTemplate) PrefixOf(key string) (string, bool) {
	name := AuthorOf(key)
	return name, name != ""
}

// AuthorOf returns the name under which a ledger counts the author of a key, or "". It sorts before the space's prefix, so
// quota.Rules.Owner charges the marks of erasures to the space. An owner could otherwise spread them over invented authors.
func AuthorOf(key string) string {
	prefix := PrefixOf(key)
	subject, _, hasSubject := strings.Cut(key[len(prefix):], "/")
	if prefix == "" || !hasSubject {
		return ""
	}
	return "author " + prefix + subject + "/"
}
