package rest

import (
	"net/url"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/gateway"
	"github.com/kvnode/kvnode/kv"
)

// Headers of this API.
const (
	headerContext  = "Kvnode-Context"
	headerState    = "Kvnode-State"
	headerSiblings = "Kvnode-Siblings"
	headerProxied  = "Kvnode-Proxied"
	headerBase     = "Kvnode-Base"
	headerExpires  = "Kvnode-Expires"
	headerTTL      = "Kvnode-Ttl-Ms"
)

const headerLastEvent = "Last-Event-Id"

// How kv.Terms and kv.Basis travel.
const (
	paramRead            = "read"
	paramAtLeast         = "at_least"
	headerVersion        = "Kvnode-Version"
	headerStaleness      = "Kvnode-Staleness-Ms"
	headerIdempotencyKey = "Idempotency-Key"
	// headerIdempotencyKeyLower is headerIdempotencyKey in a spelling at which net/http does not send a request again whose answer
	// was lost: a table that is always writable would count twice.
	headerIdempotencyKeyLower = "idempotency-key"

	unknownStaleness = "unknown"
)

const (
	typeNDJSON = "application/x-ndjson"
	typeSSE    = "text/event-stream"
)

const typeOctets = "application/octet-stream"

// valueType is the Content-Type of a value.
const valueType = "application/octet-stream"

// MaxModuleBytes bounds a plugin's module.
const MaxModuleBytes = kv.MaxModuleBytes

// MaxCheckBytes bounds the check report that comes with a module.
const MaxCheckBytes = kv.MaxCheckBytes

// maxBatchBytes bounds the JSON body of a batch; a value takes up to six times its size there.
const maxBatchBytes = 64 << 20

// maxSmallBytes bounds every other JSON body.
const maxSmallBytes = 64 << 10

// Store is what the server needs of a node.
type Store = kv.Store

// The parts of a form that brings a module, and how much of it is neither.
const (
	partModule   = "module"
	partCheck    = "check"
	maxFormBytes = 4 << 10
)

const (
	votersPath = "/v1/cluster/voters"
	// maxVotersBytes bounds a choice of voters.
	maxVotersBytes = 4 << 10
)

const (
	recoverPath = "/v1/cluster/recover"
	adoptPath   = "/v1/cluster/adopt"
)

const (
	sessionsPath = "/v1/txn/sessions"
	// maxSessionMillis is the greatest value of the parameter timeout_ms.
	maxSessionMillis = int64(gateway.MaxSessionTimeout / time.Millisecond)
	// abortTimeout is how long a client tries to give a session up, which ends by itself anyway.
	abortTimeout = time.Second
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

// PrefixGlob returns the glob of the keys that begin with these bytes.
func PrefixGlob(prefix string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(prefix) + "*"
}
