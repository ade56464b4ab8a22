package access

import (
	"fmt"
	"path"
	"slices"
)

// Role is what a user may do with a table. Each includes those before it.
type Role int

// The roles.
const (
	Read Role = iota + 1
	Write
	Admin
)

// Roles returns all roles, the least first.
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

// AllTables is the pattern that gives a role on every table, and so on the cluster.
const AllTables = "*"

// Right is what it takes to do something. Nobody has the zero Right.
type Right struct {
	scope  scope
	role   Role
	tables []string
}

type scope int

const (
	anyUser scope = iota + 1
	someTables
	allTables
	metrics
	anyTable
)

// AnyUser is the right of everybody who is logged in.
func AnyUser() Right { return Right{scope: anyUser} }

// On is the right of those who have the role on each of the tables. Without tables it is Everywhere.
func On(role Role, tables ...string) Right {
	if len(tables) == 0 {
		return Everywhere(role)
	}
	return Right{scope: someTables, role: role, tables: tables}
}

// OnAny is the right of those who have the role on at least one pattern of tables.
func OnAny(role Role) Right { return Right{scope: anyTable, role: role} }

// Everywhere is the right of those who have the role on AllTables.
func Everywhere(role Role) Right { return Right{scope: allTables, role: role} }

// Metrics is the right of users with User.Metrics and, as metrics name all tables, of their readers.
func Metrics() Right { return Right{scope: metrics} }

// lacks says in words what the user lacks of a right; it is empty when that is nothing.
func (u *User) lacks(r Right) string {
	switch r.scope {
	case anyUser:
		return ""
	case someTables:
		for _, table := range r.tables {
			if !u.has(r.role, func(pattern string) bool { return matches(pattern, table) }) {
				return fmt.Sprintf("the role %s on the table %.128q", r.role, table)
			}
		}
		return ""
	case allTables:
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

// has reports whether a pattern of the role, or of a greater one, fits.
func (u *User) has(role Role, fits func(pattern string) bool) bool {
	for ; role >= Read && role <= Admin; role++ {
		if slices.ContainsFunc(*u.Patterns(role), fits) {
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
