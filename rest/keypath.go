package rest

import (
	"net/url"
	"strings"
)

const (
	tablesPath = "/v1/tables/"
	keysPath   = "/keys/"
	// keysQueryPath is the path of a key that is in the query.
	keysQueryPath = "/keys"
)

// KeyPath returns the request path, with its query, of one key. It can carry every key. Proxies decode paths,
// merge slashes and resolve "..", so only keys that survive this stand in the path; the others go into the query.
func KeyPath(table, key string) string {
	return tablesPath + url.PathEscape(table) + keySuffix(key)
}

// keySuffix is what follows the table in KeyPath.
func keySuffix(key string) string {
	if survivesInPath(key) {
		return keysPath + url.PathEscape(key)
	}
	return keysQueryPath + "?key=" + url.QueryEscape(key)
}

func survivesInPath(key string) bool {
	for segment := range strings.SplitSeq(key, "/") {
		if isSpecialSegment(segment) || strings.ContainsFunc(segment, mayBeRewritten) {
			return false
		}
	}
	return true
}

func isSpecialSegment(segment string) bool { return segment == "" || segment == "." || segment == ".." }

func mayBeRewritten(c rune) bool {
	isAlphanumeric := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
	return !isAlphanumeric && !strings.ContainsRune("-._~:@,=", c)
}

// pathSegment escapes the name of a table, plugin or the like. A name that a proxy would turn into another
// path is never a valid one. It is sent in a form that stays invalid, so that the node refuses it.
func pathSegment(name string) string {
	if isSpecialSegment(name) {
		name = "'" + name + "'"
	}
	return url.PathEscape(strings.ReplaceAll(name, "/", "%2F"))
}

// keyQueryPathOf returns the table of a request that has its key in the query.
func keyQueryPathOf(u *url.URL) (table string, ok bool) {
	rest, isOfTable := strings.CutPrefix(u.Path, tablesPath)
	table, isOfKey := strings.CutSuffix(rest, keysQueryPath)
	return table, isOfTable && isOfKey && u.RawPath == "" && !isSpecialSegment(table) && !strings.Contains(table, "/")
}

// keyPathOf takes a request's path apart. All that follows "/keys/" is the key, decoded once and otherwise as it is: http.ServeMux
// would redirect "a//b" and "a/../b" to other keys.
func keyPathOf(u *url.URL) (table, key string, ok bool) {
	if u.RawPath == "" { // so no slash was escaped
		return cutKeyPath(u.Path)
	}
	table, key, ok = cutKeyPath(u.EscapedPath())
	table, tableErr := url.PathUnescape(table)
	key, keyErr := url.PathUnescape(key)
	return table, key, ok && tableErr == nil && keyErr == nil
}

func cutKeyPath(path string) (table, key string, ok bool) {
	rest, isOfTable := strings.CutPrefix(path, tablesPath)
	table, _, _ = strings.Cut(rest, "/")
	key, isOfKey := strings.CutPrefix(rest[len(table):], keysPath)
	return table, key, isOfTable && isOfKey
}
