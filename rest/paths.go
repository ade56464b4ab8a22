package rest

import (
	"net/url"
	"strings"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/tablerules"
)

// KeyPath returns the path and query that address a key. It works for any key. Proxies decode
// paths, merge slashes and resolve "..", so a key goes into the path only if it would survive that,
// and otherwise into the query.
func KeyPath(table, key string) string {
	return joinKeyPath(url.PathEscape(table), key)
}

// keyTarget is KeyPath for the client, which escapes the table with pathSegment.
func keyTarget(table, key string) string { return joinKeyPath(pathSegment(table), key) }

func joinKeyPath(escapedTable, key string) string {
	if survivesInPath(key) {
		return httpwire.TablesPath + escapedTable + httpwire.KeysPath + url.PathEscape(key)
	}
	return httpwire.TablesPath + escapedTable + httpwire.KeysQueryPath + "?key=" + url.QueryEscape(key)
}

func survivesInPath(key string) bool {
	for segment := range strings.SplitSeq(key, "/") {
		if httpwire.IsSpecialSegment(segment) || strings.ContainsFunc(segment, mayBeRewritten) {
			return false
		}
	}
	return true
}

func mayBeRewritten(c rune) bool {
	isAlphanumeric := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
	return !isAlphanumeric && !strings.ContainsRune("-._~:@,=", c)
}

// pathSegment escapes the name of a table, plugin or the like. A name that a proxy would rewrite
// into another path is never valid, and is sent in a form that stays invalid so that the node
// refuses it.
func pathSegment(name string) string {
	if httpwire.IsSpecialSegment(name) {
		name = "'" + name + "'"
	}
	return url.PathEscape(strings.ReplaceAll(name, "/", "%2F"))
}

// PrefixGlob returns the glob that matches the keys starting with prefix.
func PrefixGlob(prefix string) string {
	return tablerules.QuoteGlob(prefix) + "*"
}

func tablePath(table, rest string) string {
	return httpwire.TablesPath + pathSegment(table) + rest
}
