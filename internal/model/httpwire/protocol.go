package httpwire

import (
	"time"

	"github.com/kvnode/kvnode/internal/base/http/plain"
	"github.com/kvnode/kvnode/kv"
)

// Headers of this API.
const (
	HeaderContext  = "Kvnode-Context"
	HeaderContent  = "Kvnode-Content"
	HeaderType     = "Kvnode-Type"
	HeaderState    = "Kvnode-State"
	HeaderSiblings = "Kvnode-Siblings"
	HeaderOverlaps = "Kvnode-Overlaps"
	HeaderPending  = "Kvnode-Pending"
	HeaderProxied  = "Kvnode-Proxied"
	HeaderOwner    = "Kvnode-Owner"
	HeaderBase     = "Kvnode-Base"
	HeaderExpires  = "Kvnode-Expires"
	HeaderTTL      = "Kvnode-Ttl-Ms"

	HeaderBaseLength  = "Kvnode-Base-Length"
	HeaderSave        = "Kvnode-Save"
	HeaderSkipCheck   = "Kvnode-Skip-Check"
	HeaderContentType = "Kvnode-Content-Type"
	HeaderUploaded    = "Kvnode-Uploaded-Ms"

	HeaderLastEvent = "Last-Event-Id"
)

// The parameters and headers of kv.CallOptions and kv.VersionInfo.
const (
	ParamRead            = "read"
	ParamAtLeast         = "at_least"
	HeaderVersion        = "Kvnode-Version"
	HeaderStaleness      = "Kvnode-Staleness-Ms"
	HeaderRetry          = "Kvnode-Retry"
	HeaderIdempotencyKey = "Idempotency-Key"
	// HeaderIdempotencyKeyLower is the spelling used for sending. With the canonical one, net/http
	// would resend a request whose response was lost. It would not add HeaderRetry, so an eventual
	// table could apply the write twice.
	HeaderIdempotencyKeyLower = "idempotency-key"

	UnknownStaleness = "unknown"
)

// A read replica takes ParamSync with a write, and sets HeaderLate if its copy may still lack the write.
const (
	ParamSync  = "sync"
	HeaderLate = plain.HeaderLate
)

// HeaderReplica marks the requests that a read replica forwards. With the value ReplicaNeedsUsers, a
// node without users refuses the request.
const (
	HeaderReplica     = "Kvnode-Replica"
	ReplicaForwards   = "true"
	ReplicaNeedsUsers = "needs-users"
)

// HeaderReplicaBytes carries feed.Report.Bytes with a sync.
const HeaderReplicaBytes = "Replica-Bytes"

// HeaderReplicaFeed names the feed of the device that sends a push or a part; see atFeedNode.
const HeaderReplicaFeed = "Replica-Feed"

// A device asks for a polled feed with HeaderReplicaPolls. The response has the ID to poll in HeaderReplicaPollID, and
// each poll has HeaderReplicaOffset. In a URL, the offset would cost a browser a preflight request for each poll.
const (
	HeaderReplicaPolls  = "Replica-Polls"
	HeaderReplicaPollID = "Replica-Poll-Id"
	HeaderReplicaOffset = "Replica-Offset"
)

// HeaderReplicaConfirm asks that this feed confirms the writes of a push without a sync.
const HeaderReplicaConfirm = "Replica-Confirm"

// A replica opens a feed with the first two, and a device with the third. They say that it can decode those parts of
// frames, which a node of version 0.4.0 leaves out otherwise. The others carry the options of a feed.Request.
const (
	HeaderReplicaOverlaps    = "Replica-Overlaps"
	HeaderReplicaLineage     = "Replica-Lineage"
	HeaderReplicaAncestors   = "Replica-Ancestors"
	HeaderReplicaFetches     = "Replica-Fetches"
	HeaderReplicaPatches     = "Replica-Patches"
	HeaderReplicaDifferences = "Replica-Differences"
	HeaderReplicaHashes      = "Replica-Hashes"
	HeaderReplicaPauses      = "Replica-Pauses"
	HeaderReplicaReports     = "Replica-Reports"
)

// With PreferValueOnce in HeaderPrefer, the only sibling of an entry need not repeat its value.
const (
	HeaderPrefer    = "Prefer"
	PreferValueOnce = "value-once"
)

// With PreferPatches in HeaderPrefer, the entry of a get or watch may have patches; see patch_read.go. It
// implies PreferValueOnce. HeaderHave names a value that the client has.
const (
	PreferPatches = "patches"
	// PreferXXH3 asks for the faster checksum in those patches.
	PreferXXH3 = "xxh3"
	HeaderHave = "Kvnode-Have"
)

// ParamPatch says that the body of a put is a patch. It is a parameter because a proxy may drop a header,
// and the node would then store the patch as the value.
const ParamPatch = "patch"

// ParamAllowUnresolved is kv.AllowUnresolved.
const ParamAllowUnresolved = "allow_unresolved"

// ParamContentType is kv.WithContentType, and ParamSibling the dot of kv.SiblingOpener.
const (
	ParamContentType = "content_type"
	ParamSibling     = "sibling"
)

// ParamWait makes a request that starts a job wait for its result.
const ParamWait = "wait"

// ParamErase makes a clear also remove the old values from the journals.
const ParamErase = "erase"

// ParamUpload is the digest of the upload that completes a push or a sync.
const ParamUpload = "upload"

// SourcesFormat is that of the two sources which a request for an entry of a feed names.
const SourcesFormat = "%x,%x"

// Media types.
const (
	TypeNDJSON = "application/x-ndjson"
	TypeSSE    = "text/event-stream"
	TypeOctets = "application/octet-stream"
	TypeWasm   = "application/wasm"
	// TypeMetered is a plugin in the form that browsers run.
	TypeMetered = "application/vnd.kvnode.metered-wasm"
)

// Paths that both the client and the server name.
const (
	VotersPath   = "/v1/cluster/voters"
	ReplicasPath = "/v1/cluster/replicas"
	SitesPath    = "/v1/cluster/sites"
	RecoverPath  = "/v1/cluster/recover"
	AdoptPath    = "/v1/cluster/adopt"
	AcceptPath   = "/v1/cluster/accept"

	BackupReportsPath = "/v1/cluster/backups"
	PendingPath       = "/v1/pending"
	SessionsPath      = "/v1/txn/sessions"
	TablesPath        = "/v1/tables/"
	KeysPath          = "/keys/"
	// KeysQueryPath is used instead of KeysPath when the key is in the query.
	KeysQueryPath = "/keys"
	CommandPath   = "/call"
	QueryPath     = "/query"
	RemovePath    = "/remove"
	IndexesPath   = "/indexes"
	ShardsPath    = "/shards"
	TransformPath = "/transform"

	PushPath  = "/v1/push"
	PartsPath = PushPath + "/parts"
	LostPath  = PushPath + "/lost"

	MultiplexPath     = "/v1/multiplex"
	SpacesPath        = "/v1/spaces"
	BlocksPath        = "/v1/users/blocks"
	WhoAmIPath        = "/v1/whoami"
	ContentStatusPath = "/v1/cluster/content"
	ContentCheckPath  = "/content/check"
)

// The parts of the form that uploads a module.
const (
	PartModule = "module"
	PartCheck  = "check"
)

const (
	// MaxBatchBytes is the maximum size of the JSON body of a batch. Escaping can make a value up to
	// six times larger.
	MaxBatchBytes = 64 << 20
	// MaxCallBodyBytes is the maximum size of the body of a function call. It fits the largest
	// argument and keys even if every byte is escaped.
	MaxCallBodyBytes = 7 << 20
	// MaxVotersBytes is the maximum size of a body that lists voters.
	MaxVotersBytes = 4 << 10
	// MaxSmallBytes is the maximum size of other JSON bodies.
	MaxSmallBytes = 64 << 10
	// MaxHandlerBytes is that size for a body with a handler configuration, whose every byte may be escaped.
	MaxHandlerBytes = MaxSmallBytes + len(`\u0000`)*kv.MaxHandlerConfigBytes
	// MaxTableBytes is that size for the options of a table, which may also have a schema.
	MaxTableBytes = MaxHandlerBytes + len(`\u0000`)*kv.MaxSchemaBytes
	// MaxFormBytes is the allowance for the framing of the form that uploads a module.
	MaxFormBytes = 4 << 10
	// MaxBackupReportBytes is the maximum size of the report of a continuous backup.
	MaxBackupReportBytes = 64 << 10
	// LongSyncBytes is the size from which a sync may take any time to arrive, while its bytes keep coming.
	LongSyncBytes = 64 << 10
	// MaxSessionMillis is the greatest value of the parameter timeout_ms of a session.
	MaxSessionMillis = int64(time.Minute / time.Millisecond)
)

// IsSpecialSegment reports whether servers and proxies would remove or resolve a segment of a path.
func IsSpecialSegment(segment string) bool { return segment == "" || segment == "." || segment == ".." }

// FailurePrefix begins the reason of a backup that fails after its status has been sent, for example at a lost chunk.
// The server must then abort the connection, or a client such as curl would report success. That rules out an HTTP
// trailer, so the reason is sent as the last bytes of the body: this prefix and an ErrorJSON.
const FailurePrefix = "\nkvnode backup failed: "

// ContinueTimeout limits the search for a table, and how long a forwarded request waits for the other
// node's permission to send its body. Clients do not wait much longer.
const ContinueTimeout = time.Second
