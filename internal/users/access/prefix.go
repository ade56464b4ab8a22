package access

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// prefixSeparator is between the pattern and the key prefix of a grant. No pattern contains it.
const prefixSeparator = ":"

// maxPrefixBytes is the maximum length of a key.
const maxPrefixBytes = 1 << 10

// Keys is the part of a table on which a user has a role. The zero Keys has no key.
type Keys struct {
	// All means that the user has the role on the table itself. Prefixes is then empty.
	All bool
	// Prefixes is sorted, and none of them begins with another.
	Prefixes []string
}

// Has reports whether the key is among them.
func (k Keys) Has(key string) bool {
	return k.All || slices.ContainsFunc(k.Prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// IsEmpty reports whether Has is false for every key.
func (k Keys) IsEmpty() bool { return !k.All && len(k.Prefixes) == 0 }

// Equal reports whether both have the same keys.
func (k Keys) Equal(other Keys) bool {
	return k.All == other.All && slices.Equal(k.Prefixes, other.Prefixes)
}

// OnKeys returns the right that needs the role on the table, or on a prefix of each of the keys. With
// no keys, any prefix in the table is enough. Use it only where rights on prefixes are meant to count.
func OnKeys(role Role, table string, keys ...string) Right {
	return Right{scope: someKeys, role: role, tables: []string{table}, keys: keys}
}

// OnPrefix returns the right that needs the role on all keys of a table that begin with prefix. The empty
// prefix needs the role on the table.
func OnPrefix(role Role, table, prefix string) Right {
	return Right{scope: somePrefix, role: role, tables: []string{table}, keys: []string{prefix}}
}

// Keys returns the keys of a table on which the user has the role. There are none once the credentials
// have been revoked.
func (s Session) Keys(role Role, table string) Keys {
	if s.method == noUsers {
		return Keys{All: true}
	}
	if a := s.account(); a != nil {
		return a.keys(role, table)
	}
	return Keys{}
}

// CheckGrant returns an error unless a user can be given the role on grant. That is a pattern or, for
// Read and Write, PATTERN:PREFIX.
func CheckGrant(role Role, grant string) error {
	pattern, prefix, hasPrefix := strings.Cut(grant, prefixSeparator)
	if err := CheckPattern(pattern); err != nil || !hasPrefix {
		return err
	}
	last, _ := utf8.DecodeLastRuneInString(prefix)
	var advice string
	switch {
	case role != Read && role != Write:
		advice = "only the roles read and write can have one, so name whole tables"
	case prefix == "" || len(prefix) > maxPrefixBytes || !utf8.ValidString(prefix) || strings.ContainsFunc(prefix, unicode.IsControl):
		advice = "use 1 to 1024 bytes of UTF-8 without control characters"
	case unicode.In(last, unicode.Letter, unicode.Mark, unicode.Number):
		advice = "end it with a separator such as '/', because shop1 would also grant shop17"
	case last == '*':
		advice = "it is not a pattern, so leave out the '*'"
	default:
		return nil
	}
	return fmt.Errorf("bad key prefix in %.64q: %s", grant, advice)
}

// keys returns the keys of a table on which the user has the role or a higher one.
func (u *User) keys(role Role, table string) Keys {
	if u.has(role, func(pattern string) bool { return matches(pattern, table) }) {
		return Keys{All: true}
	}
	var prefixes []string
	for ; role >= Read && role <= Write; role++ {
		for _, grant := range *u.Patterns(role) {
			if pattern, prefix, ok := strings.Cut(grant, prefixSeparator); ok && matches(pattern, table) {
				prefixes = append(prefixes, prefix)
			}
		}
	}
	return keysWith(prefixes)
}

// keysWith returns the keys that have any of the prefixes, which it reorders.
func keysWith(prefixes []string) Keys {
	slices.Sort(prefixes)
	shortest := prefixes[:0]
	for _, prefix := range prefixes {
		if len(shortest) == 0 || !strings.HasPrefix(prefix, shortest[len(shortest)-1]) {
			shortest = append(shortest, prefix)
		}
	}
	return Keys{Prefixes: shortest}
}

// lacksKeys is lacks for a result of OnKeys.
func (u *User) lacksKeys(role Role, table string, keys []string) string {
	granted := u.keys(role, table)
	if granted.IsEmpty() {
		return onTable(role, table)
	}
	for _, key := range keys {
		if !granted.Has(key) {
			return fmt.Sprintf("the role %s on the key %.128q of the table %.128q", role, key, table)
		}
	}
	return ""
}

// lacksPrefix is lacks for a result of OnPrefix.
func (u *User) lacksPrefix(role Role, table, prefix string) string {
	switch granted := u.keys(role, table); {
	case granted.IsEmpty():
		return onTable(role, table)
	case !granted.Has(prefix):
		return fmt.Sprintf("the role %s on some keys that the request selects in the table %.128q: select those of one prefix, such as %.128q",
			role, table, granted.Prefixes[0])
	}
	return ""
}
