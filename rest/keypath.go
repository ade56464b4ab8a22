package rest

import (
	"net/url"
	"strings"
)

const (
	tablesPath = "/v1/tables/"
	keysPath   = "/keys/"
)

// KeyPath returns the request path, with its query, of one key. It can carry every key: "." and "..", which browsers and proxies take for steps
// up even when they are percent-encoded, and the empty key go into the query.
func KeyPath(table, key string) string {
	prefix := tablesPath + url.PathEscape(table)
	switch key {
	case "", ".", "..":
		return prefix + "/keys?key=" + url.QueryEscape(key)
	default:
		return prefix + keysPath + url.PathEscape(key)
	}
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
