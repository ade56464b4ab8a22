package rest

import (
	"net/url"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/http/plain"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
)

// Headers of this API.
const (
	headerContext  = "Kvnode-Context"
	headerContent  = "Kvnode-Content"
	headerType     = "Kvnode-Type"
	headerState    = "Kvnode-State"
	headerSiblings = "Kvnode-Siblings"
	headerOverlaps = "Kvnode-Overlaps"
	headerPending  = "Kvnode-Pending"
	headerProxied  = "Kvnode-Proxied"
	headerOwner    = "Kvnode-Owner"
	headerBase     = "Kvnode-Base"
	headerExpires  = "Kvnode-Expires"
	headerTTL      = "Kvnode-Ttl-Ms"

	headerBaseLength  = "Kvnode-Base-Length"
	headerSave        = "Kvnode-Save"
	headerContentType = "Kvnode-Content-Type"
	headerUploaded    = "Kvnode-Uploaded-Ms"

	headerLastEvent = "Last-Event-Id"
)

// The parameters and headers of kv.CallOptions and kv.VersionInfo.
const (
	paramRead            = "read"
	paramAtLeast         = "at_least"
	headerVersion        = "Kvnode-Version"
	headerStaleness      = "Kvnode-Staleness-Ms"
	headerRetry          = "Kvnode-Retry"
	headerIdempotencyKey = "Idempotency-Key"
	// headerIdempotencyKeyLower is the spelling used for sending. With the canonical one, net/http
	// would resend a request whose response was lost. It would not add headerRetry, so an eventual
	// table could apply the write twice.
	headerIdempotencyKeyLower = "idempotency-key"

	unknownStaleness = "unknown"
)

// A read replica takes paramSync with a write, and sets headerLate if its copy may still lack the write.
const (
	paramSync  = "sync"
	headerLate = plain.HeaderLate
)

// headerReplica marks the requests that a read replica forwards. With the value replicaNeedsUsers, a
// node without users refuses the request.
const (
	headerReplica     = "Kvnode-Replica"
	replicaForwards   = "true"
	replicaNeedsUsers = "needs-users"
)

// headerReplicaBytes carries feed.Report.Bytes with a sync.
const headerReplicaBytes = "Replica-Bytes"

// headerReplicaFeed names the feed of the device that sends a push or a part; see atFeedNode.
const headerReplicaFeed = "Replica-Feed"

// A device asks for a polled feed with headerReplicaPolls. The response has the ID to poll in headerReplicaPollID, and
// each poll has headerReplicaOffset. In a URL, the offset would cost a browser a preflight request for each poll.
const (
	headerReplicaPolls  = "Replica-Polls"
	headerReplicaPollID = "Replica-Poll-Id"
	headerReplicaOffset = "Replica-Offset"
)

// headerReplicaConfirm asks that this feed confirms the writes of a push without a sync.
const headerReplicaConfirm = "Replica-Confirm"

// These carry feed.Request.ReadsOverlaps, ReadsLineage, ReadsAncestors and FetchesLarge.
const (
	headerReplicaOverlaps  = "Replica-Overlaps"
	headerReplicaLineage   = "Replica-Lineage"
	headerReplicaAncestors = "Replica-Ancestors"
	headerReplicaFetches   = "Replica-Fetches"
	headerReplicaPatches   = "Replica-Patches"
	headerReplicaHashes    = "Replica-Hashes"
	headerReplicaPauses    = "Replica-Pauses"
)

// With preferValueOnce in headerPrefer, the only sibling of an entry need not repeat its value.
const (
	headerPrefer    = "Prefer"
	preferValueOnce = "value-once"
)

// With preferPatches in headerPrefer, the entry of a get or watch may have patches; see server_patch_read.go. It
// implies preferValueOnce. headerHave names a value that the client has.
const (
	preferPatches = "patches"
	// preferXXH3 asks for the faster checksum in those patches.
	preferXXH3 = "xxh3"
	headerHave = "Kvnode-Have"
)

// paramPatch says that the body of a put is a patch. It is a parameter because a proxy may drop a header,
// and the node would then store the patch as the value.
const paramPatch = "patch"

// paramAllowUnresolved is kv.AllowUnresolved.
const paramAllowUnresolved = "allow_unresolved"

// paramContentType is kv.WithContentType, and paramSibling the dot of kv.SiblingOpener.
const (
	paramContentType = "content_type"
	paramSibling     = "sibling"
)

// paramWait makes a request that starts a job wait for its result.
const paramWait = "wait"

// Media types.
const (
	typeNDJSON = "application/x-ndjson"
	typeSSE    = "text/event-stream"
	typeOctets = "application/octet-stream"
)

// Paths that both the client and the server name.
const (
	votersPath   = "/v1/cluster/voters"
	replicasPath = "/v1/cluster/replicas"
	sitesPath    = "/v1/cluster/sites"
	recoverPath  = "/v1/cluster/recover"
	adoptPath    = "/v1/cluster/adopt"
	acceptPath   = "/v1/cluster/accept"

	backupReportsPath = "/v1/cluster/backups"
	pendingPath       = "/v1/pending"
	sessionsPath      = "/v1/txn/sessions"
	tablesPath        = "/v1/tables/"
	keysPath          = "/keys/"
	// keysQueryPath is used instead of keysPath when the key is in the query.
	keysQueryPath = "/keys"
	commandPath   = "/call"
	queryPath     = "/query"
	removePath    = "/remove"
	indexesPath   = "/indexes"
	shardsPath    = "/shards"
	transformPath = "/transform"

	contentStatusPath = "/v1/cluster/content"
	contentCheckPath  = "/content/check"
)

// The parts of the form that uploads a module.
const (
	partModule = "module"
	partCheck  = "check"
)

// MaxModuleBytes is the maximum size of a plugin's module.
const MaxModuleBytes = kv.MaxModuleBytes

// MaxCheckBytes is the maximum size of the check report that accompanies a module.
const MaxCheckBytes = kv.MaxCheckBytes

const (
	// maxBatchBytes is the maximum size of the JSON body of a batch. Escaping can make a value up to
	// six times larger.
	maxBatchBytes = 64 << 20
	// maxCallBodyBytes is the maximum size of the body of a function call. It fits the largest
	// argument and keys even if every byte is escaped.
	maxCallBodyBytes = 7 << 20
	// maxVotersBytes is the maximum size of a body that lists voters.
	maxVotersBytes = 4 << 10
	// maxSmallBytes is the maximum size of other JSON bodies.
	maxSmallBytes = 64 << 10
	// maxHandlerBytes is that size for a body with a handler configuration, whose every byte may be escaped.
	maxHandlerBytes = maxSmallBytes + len(`\u0000`)*kv.MaxHandlerConfigBytes
	// maxTableBytes is that size for the options of a table, which may also have a schema.
	maxTableBytes = maxHandlerBytes + len(`\u0000`)*kv.MaxSchemaBytes
	// maxFormBytes is the allowance for the framing of the form that uploads a module.
	maxFormBytes = 4 << 10
	// maxSessionMillis is the greatest value of the parameter timeout_ms.
	maxSessionMillis = int64(gateway.MaxSessionTimeout / time.Millisecond)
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
		return tablesPath + escapedTable + keysPath + url.PathEscape(key)
	}
	return tablesPath + escapedTable + keysQueryPath + "?key=" + url.QueryEscape(key)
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

// pathSegment escapes the name of a table, plugin or the like. A name that a proxy would rewrite
// into another path is never valid, and is sent in a form that stays invalid so that the node
// refuses it.
func pathSegment(name string) string {
	if isSpecialSegment(name) {
		name = "'" + name + "'"
	}
	return url.PathEscape(strings.ReplaceAll(name, "/", "%2F"))
}

// fastPatternOf returns the table and the route pattern of a path that the fast path serves and that
// contains no key.
func fastPatternOf(u *url.URL) (table, pattern string, ok bool) {
	rest, isOfTable := strings.CutPrefix(u.Path, tablesPath)
	table, _, _ = strings.Cut(rest, "/")
	switch rest[len(table):] {
	case keysQueryPath:
		pattern = keyQueryPattern
	case commandPath:
		pattern = commandPattern
	case queryPath:
		pattern = queryPattern
	}
	return table, pattern, isOfTable && pattern != "" && u.RawPath == "" && !isSpecialSegment(table)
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
	rest, isOfTable := strings.CutPrefix(path, tablesPath)
	table, _, _ = strings.Cut(rest, "/")
	key, isOfKey := strings.CutPrefix(rest[len(table):], keysPath)
	return table, key, isOfTable && isOfKey
}

// PrefixGlob returns the glob that matches the keys starting with prefix.
func PrefixGlob(prefix string) string {
	return tablerules.QuoteGlob(prefix) + "*"
}
