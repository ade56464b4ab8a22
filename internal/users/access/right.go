package access

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// Role is a level of access to a table. Each role includes the lower ones.
type Role int

// The roles.
const (
	Read Role = iota + 1
	Write
	Admin
)

// Roles returns all roles, lowest first.
func Roles() []Role { return []Role{Read, Write, Admin} }

// String returns the name that the role has in files and flags.
func (r Role) String() string {
	switch r {
	case Read:
		return "read"
	case Write:
		return "write"
	case Admin:
		return "admin"
	}
	return fmt.Sprintf("role(%d)", int(r))
}

// AllTables is the pattern that grants a role on every table, and with that on the cluster itself.
const AllTables = "*"

// Right is the permission that an operation needs. No user has the zero Right.
type Right struct {
	scope  scope
	role   Role
	tables []string
	keys   []string
	// admitsEndUsers is false unless somebody has decided that the operation is safe for strangers.
	admitsEndUsers bool
	// admitsOwners is set by WithSpaceOwners.
	admitsOwners bool
	// admitsFormerHolders is set by WithFormerHolders.
	admitsFormerHolders bool
}

// WithEndUsers returns a right that end users can have too. They lack all others, whatever their grants.
func (r Right) WithEndUsers() Right {
	r.admitsEndUsers = true
	return r
}

type scope int

const (
	anyUser scope = iota + 1
	someTables
	allTables
	metrics
	anyTable
	someKeys
	somePrefix
	adminOrEndUser
)

// AnyUser returns the right that every authenticated user has.
func AnyUser() Right { return Right{scope: anyUser} }

// OrAnyEndUser turns Everywhere(Admin) into a right that every end user has too.
func (r Right) OrAnyEndUser() Right {
	return Right{scope: adminOrEndUser, role: r.role, admitsEndUsers: true}
}

// On returns the right that needs the role on each of the tables. With no tables it is Everywhere.
func On(role Role, tables ...string) Right {
	if len(tables) == 0 {
		return Everywhere(role)
	}
	return Right{scope: someTables, role: role, tables: tables}
}

// OnAny returns the right that needs the role on at least one pattern, without a key prefix.
func OnAny(role Role) Right { return Right{scope: anyTable, role: role} }

// Everywhere returns the right that needs the role on the pattern AllTables.
func Everywhere(role Role) Right { return Right{scope: allTables, role: role} }

// Metrics returns the right to see metrics. Users with User.Metrics have it, and so do those who
// may read all tables, since metrics name every table.
func Metrics() Right { return Right{scope: metrics} }

// lacks describes what the user is missing for a right, or returns "" if the user has it.
func (u *User) lacks(r Right) string {
	switch r.scope {
	case anyUser:
		return ""
	case someTables:
		for _, table := range r.tables {
			if !u.has(r.role, func(pattern string) bool { return matches(pattern, table) }) {
				return onTable(r.role, table)
			}
		}
		return ""
	case someKeys:
		return u.lacksKeys(r.role, r.tables[0], r.keys)
	case somePrefix:
		return u.lacksPrefix(r.role, r.tables[0], r.keys[0])
	case allTables, adminOrEndUser:
		if u.has(r.role, isAll) {
			return ""
		}
		return fmt.Sprintf("the role %s on all tables ('*')", r.role)
	case anyTable:
		if u.has(r.role, func(string) bool { return true }) {
			return ""
		}
		return fmt.Sprintf("the role %s on any table", r.role)
	case metrics:
		if u.Metrics || u.has(Read, isAll) {
			return ""
		}
		return "the right to metrics, or the role read on all tables ('*')"
	}
	return "a right that nobody has"
}

func onTable(role Role, table string) string {
	return fmt.Sprintf("the role %s on the table %.128q", role, table)
}

// has reports whether fits accepts any pattern of the role or of a higher one. It skips the grants of
// key prefixes, which are not rights on tables.
func (u *User) has(role Role, fits func(pattern string) bool) bool {
	isGranted := func(grant string) bool { return !strings.Contains(grant, prefixSeparator) && fits(grant) }
	for ; role >= Read && role <= Admin; role++ {
		if slices.ContainsFunc(*u.Patterns(role), isGranted) {
			return true
		}
	}
	return false
}

func isAll(pattern string) bool { return pattern == AllTables }

func matches(pattern, table string) bool {
	ok, err := path.Match(pattern, table)
	return isAll(pattern) || ok && err == nil
}
