package gateway

import (
	"context"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/kv"
)

// ErrNotImplemented refuses a verb of [Node] at a read replica, and one whose part of the Config is missing.
var ErrNotImplemented = fmt.Errorf("%w: this server's store does not implement the operation", kv.ErrUnsupported)

// Store has the verbs that both a node and a read replica serve. They have the meaning of the methods of kvnode.Node
// with the same names, and check no rights.
type Store interface {
	Writer
	keyReader
	tableManager
	pluginManager
	conflictManager
	clusterReporter

	kv.BulkUndoer
	kv.EditFeed
	kv.EditRestorer
	kv.HistoryStore
	kv.Indexer
	kv.InteractiveTransactor
	kv.OverlapReporter
	kv.ShardManager
	kv.Transactor
	kv.Transformer
	kv.VersionStore
}

// Writer has the verbs that write keys. Everything that a client asks of a write is in their arguments and options.
type Writer interface {
	Put(ctx context.Context, table string, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error)
	PutFrom(ctx context.Context, table, key string, value io.Reader, o kv.WriteOptions) (kv.Written, error)
	Delete(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error)
	DeleteMatching(ctx context.Context, table string, p kv.Pattern, o kv.WriteOptions) (int, error)
	Remove(ctx context.Context, table, key string, value []byte, o kv.WriteOptions) (kv.Removal, error)
	Erase(ctx context.Context, table string, keys []string, o kv.WriteOptions) (kv.Written, error)
	ErasePrefix(ctx context.Context, table, prefix string, o kv.WriteOptions) (int, error)
	Incr(ctx context.Context, table, key string, by int64, o kv.WriteOptions) (kv.Counted, error)
	Expire(ctx context.Context, table, key string, ttl time.Duration, o kv.WriteOptions) (kv.Written, error)
	CallCommand(ctx context.Context, table string, c kv.FunctionCall, o kv.WriteOptions) (kv.FunctionResult, error)
}

type keyReader interface {
	kv.Resumer
	kv.SiblingOpener

	Get(ctx context.Context, table, key string) (kv.Entry, error)
	GetMany(ctx context.Context, table string, keys []string) ([]kv.Entry, error)
	OpenValue(ctx context.Context, table, key string) (io.ReadSeekCloser, error)
	Match(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Entry, error]
	Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error]
	Count(ctx context.Context, table string, q kv.Query) (int, error)
	Watch(ctx context.Context, table string, p kv.Pattern) iter.Seq2[kv.Change, error]
	CallQuery(ctx context.Context, table string, c kv.FunctionCall) (kv.FunctionResult, error)
}

type tableManager interface {
	kv.ContentVerifier
	kv.StrongTableReporter
	kv.TableAlterer

	Tables(ctx context.Context) ([]kv.TableInfo, error)
	Table(ctx context.Context, name string) (kv.TableInfo, error)
	CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error)
	ClearTable(ctx context.Context, name string) error
	EraseTable(ctx context.Context, name string) error
	DropTable(ctx context.Context, name string) error
	CheckContent(ctx context.Context, table string) (kv.ContentCheck, error)
	// IsPlainTable is kinds.IsPlain for a table's options. To describe the table may take as long as a scan, or need
	// the network.
	IsPlainTable(ctx context.Context, table string) (bool, error)
}

type pluginManager interface {
	kv.HandlerConfigurer

	Plugins(ctx context.Context) ([]kv.PluginInfo, error)
	Plugin(ctx context.Context, plugin string) ([]kv.PluginInfo, error)
	InstallPlugin(ctx context.Context, name string, module []byte, l kv.Limits, opts ...kv.InstallOption) (kv.PluginInfo, error)
	RemovePlugin(ctx context.Context, plugin string) error
	HandlerLog(ctx context.Context, plugin string, follow bool) iter.Seq2[kv.LogLine, error]
	Rollback(ctx context.Context, table string) (kv.Handler, error)
	ForceRollback(ctx context.Context, table string) (kv.Handler, error)
	Disable(ctx context.Context, table string) (kv.Handler, error)
	Shadow(ctx context.Context, table string) (kv.ShadowReport, error)
	EndShadow(ctx context.Context, table string) (kv.ShadowReport, error)
}

type conflictManager interface {
	Conflicts(ctx context.Context, opts ...kv.JournalOption) ([]kv.Conflict, error)
	Conflict(ctx context.Context, id string) (kv.Conflict, error)
	Resolve(ctx context.Context, id string, r kv.Resolution) (kv.Written, error)
	Settle(ctx context.Context, table string, keys ...string) (kv.Settlement, error)
	Replay(ctx context.Context, q kv.ReplayQuery) ([]kv.Replayed, error)
}

type clusterReporter interface {
	kv.ForceForgetter
	kv.ReadReplicaLister
	kv.ReadReplicaPager
	kv.SiteLister

	Ready() bool
	AwaitReady(ctx context.Context) error
	ReadyPeer() (httpAddr string, ok bool)
	Status(ctx context.Context) (kv.Status, error)
	Members(ctx context.Context) ([]kv.Member, error)
	Forget(ctx context.Context, member string) error
	ContentStatus(ctx context.Context) ([]kv.ContentStatus, error)
}

// Node is the Store of a member of the cluster, with the verbs that a read replica lacks.
type Node interface {
	Store
	deviceServer
	nodeState

	kv.BackupRestorer
	kv.ClusterAccepter
	kv.Explainer
	kv.PluginExporter
	kv.Recoverer
	kv.VoterManager

	// BackupIncrement answers a request of a continuous backup.
	BackupIncrement(ctx context.Context, w io.Writer, r increment.Request) error
	// ReportBackup records the state of a continuous backup, and ForgetBackup undoes that.
	ReportBackup(ctx context.Context, report kv.BackupReport) error
	ForgetBackup(ctx context.Context, destination string) error
	// ReportsVersion changes when a person gets or dismisses a report. It never waits.
	ReportsVersion(of kv.Person) int64
	// EraseReports removes a user's reports from all nodes.
	EraseReports(user string)
	// ValueRead returns the value that a client got or wrote with a causal context, or nil.
	ValueRead(ctx context.Context, table, key, token string) []byte
}

// deviceServer takes the writes of devices.
type deviceServer interface {
	Push(ctx context.Context, user string, writes []push.Write) ([]push.Answer, error)
	// KnowsDevice reports whether the device of a write has written before.
	KnowsDevice(user string, w *push.Write) bool
	// HasTableID, CheckLost and PlanRecovery are for the entries that the cluster may have lost.
	HasTableID(table string, id uint64) bool
	CheckLost(ctx context.Context, e *lost.Entry) (lost.Answer, error)
	PlanRecovery(ctx context.Context, e *lost.Entry) (lost.Recovery, error)
}

// nodeState has what a server asks before it passes a request on.
type nodeState interface {
	// ServesWhileNotReady reports whether a table works although the node is not ready.
	ServesWhileNotReady(ctx context.Context, table string) bool
	// SeemsToLack reports whether the node is ready and knows no table of that name, of any kind. It never
	// waits, and takes constant time.
	SeemsToLack(table string) bool
	// IsLocalTable reports whether the node knows a local table of that name. It never waits.
	IsLocalTable(table string) bool
	// IsContentTable reports whether the node knows a content table of that name. It never waits.
	IsContentTable(table string) bool
	// MembersWithoutSeats is Members, but takes no turn in the event loop of the strong tables.
	MembersWithoutSeats() []kv.Member
	// IsStatusOK decides the answer of GET /statusz.
	IsStatusOK(ctx context.Context) bool
	// Quota returns what counts the bytes under the prefixes of end users, or nil.
	Quota() quota.Node
}
