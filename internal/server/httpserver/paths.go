package httpserver

import (
	"net/url"
	"strings"

	"github.com/kvnode/kvnode/internal/model/httpwire"
)

// fastPatternOf returns the table and the route pattern of a path that the fast path serves and that
// contains no key.
func fastPatternOf(u *url.URL) (table, pattern string, ok bool) {
	rest, isOfTable := strings.CutPrefix(u.Path, httpwire.TablesPath)
	table, _, _ = strings.Cut(rest, "/")
	switch rest[len(table):] {
	case httpwire.KeysQueryPath:
		pattern = keyQueryPattern
	case httpwire.CommandPath:
		pattern = commandPattern
	case httpwire.QueryPath:
		pattern = queryPattern
	}
	return table, pattern, isOfTable && pattern != "" && u.RawPath == "" && !httpwire.IsSpecialSegment(table)
}

// keyPathOf splits a path into table and key. Everything after "/keys/" is the key, decoded once
// and not cleaned. http.ServeMux cannot be used, because it would redirect "a//b" and "a/../b" to
// other keys.
func keyPathOf(u *url.URL) (table, key string, ok bool) {
	if u.RawPath == "" { // no slash was escaped
		return cutKeyPath(u.Path)
	}
	table, key, ok = cutKeyPath(u.EscapedPath())
	table, tableErr := url.PathUnescape(table)
	key, keyErr := url.PathUnescape(key)
	return table, key, ok && tableErr == nil && keyErr == nil
}

func cutKeyPath(path string) (table, key string, ok bool) {
	rest, isOfTable := strings.CutPrefix(path, httpwire.TablesPath)
	table, _, _ = strings.Cut(rest, "/")
	key, isOfKey := strings.CutPrefix(rest[len(table):], httpwire.KeysPath)
	return table, key, isOfTable && isOfKey
}
