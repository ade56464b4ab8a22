package kv

import (
	"context"
	"iter"
)

// Store is the interface of a node, or of anything that stands in for one. Its methods are safe for
// concurrent use. Their errors wrap those of this package; test for them with errors.Is.
//
// The methods on handlers, shadows and conflicts concern eventual tables. Given a strong table they
// return ErrUnsupported, except Conflicts, which returns an empty list.
type Store interface {
	// Status describes this node. It works even while the node is not ready.
	Status(ctx context.Context) (Status, error)
	// Members lists the known nodes, including this one. It works even while the node is not ready.
	Members(ctx context.Context) ([]Member, error)
	// Forget removes a member that is permanently gone, so that nothing waits for it any more.
	// Errors: ErrNoMember, ErrMemberConnected, and ErrUnsupported for a voter without a
	// replacement.
	Forget(ctx context.Context, member string) error
	// Ready reports whether this node has caught up with its peers and serves from its own data.
	Ready() bool
	// AwaitReady waits until the node is ready. It returns ErrNotReady if ctx is done first.
	AwaitReady(ctx context.Context) error
	// ReadyPeer returns the HTTP address, as in Member.HTTP, of a ready node that can serve
	// requests while this one is not ready.
	ReadyPeer() (httpAddr string, ok bool)

	// CreateTable creates a table in the whole cluster. It is idempotent: if the table exists with
	// the same options it succeeds, and with other options it returns ErrTableExists.
	CreateTable(ctx context.Context, name string, o TableOptions) (TableInfo, error)
	// DropTable removes a table and its entries from the whole cluster.
	DropTable(ctx context.Context, name string) error
	// ClearTable deletes all keys of a table. On an eventual table, writes that this node has not
	// seen survive. On a strong table it takes one transaction for each batch of keys.
	ClearTable(ctx context.Context, name string) error
	// Tables lists the tables, sorted by name.
	Tables(ctx context.Context) ([]TableInfo, error)
	// Table describes one table, or returns ErrNoTable.
	Table(ctx context.Context, name string) (TableInfo, error)

	// Put writes one or more keys. Without options it replaces everything that the node knows of
	// each key. On a strong table a batch is one transaction. On an eventual table a batch is
	// applied or refused as a whole at this node (but see [HomeOrder]), and may become visible key
	// by key at others.
	//
	// After ErrNotAcknowledged, ErrOutcomeUnknown or the error of ctx, the write may have been
	// applied.
	Put(ctx context.Context, table string, kvs []KV, opts ...WriteOption) (Written, error)
	// Delete removes one or more keys, with the options and errors of Put. An absent key is not an
	// error.
	Delete(ctx context.Context, table string, keys []string, opts ...WriteOption) (Written, error)
	// Get reads one key. For an absent key it returns ErrNotFound together with an entry whose
	// Context can be used for a conditional write.
	Get(ctx context.Context, table, key string) (Entry, error)
	// Match yields the entries that a pattern selects, with the isolation described at [Scanner].
	// Only a strong table or an OrderedSet yields them in key order. An error ends the sequence.
	Match(ctx context.Context, table string, p Pattern) iter.Seq2[Entry, error]
	// Watch yields changes to the keys that a pattern selects. The subscription exists when Watch
	// returns, so any write that starts later is seen. It lasts until ctx is done, the iteration
	// stops, or an error is yielded.
	Watch(ctx context.Context, table string, p Pattern) iter.Seq2[Change, error]

	// InstallPlugin validates a WebAssembly module and replicates it to all nodes. The first module
	// installed under a table's handler name becomes active at once; later ones need Activate.
	InstallPlugin(ctx context.Context, name string, module []byte, l Limits, opts ...InstallOption) (PluginInfo, error)
	// Plugins lists the installed modules.
	Plugins(ctx context.Context) ([]PluginInfo, error)
	// Plugin describes in full the modules that a reference matches: all modules of a name, or one
	// given as NAME@NUMBER, as a SHA-256 or as a prefix of one.
	Plugin(ctx context.Context, plugin string) ([]PluginInfo, error)
	// RemovePlugin removes a module from all nodes. It returns ErrPluginInUse while the module is a
	// table's handler or shadow.
	RemovePlugin(ctx context.Context, plugin string) error
	// Replay runs a plugin on recorded conflicts and reports what it would decide. It changes
	// nothing.
	Replay(ctx context.Context, q ReplayQuery) ([]Replayed, error)
	// Activate makes a plugin the table's handler. The reference is as for Plugin.
	Activate(ctx context.Context, table, plugin string) (Handler, error)
	// Rollback reactivates the table's previous handler, or returns ErrNoEarlier.
	Rollback(ctx context.Context, table string) (Handler, error)
	// Disable stops the table's handler until a plugin is activated. Meanwhile readers see the
	// latest sibling of each conflict.
	Disable(ctx context.Context, table string) (Handler, error)

	// HandlerLog yields what the handlers at this node have printed and why they trapped, for one
	// plugin or, if plugin is empty, for all. With follow it keeps yielding new lines until ctx is
	// done.
	HandlerLog(ctx context.Context, plugin string, follow bool) iter.Seq2[LogLine, error]

	// ActivateShadow makes a plugin the table's shadow, which runs on the same conflicts as the
	// active handler. Its verdicts are compared, but have no effect.
	ActivateShadow(ctx context.Context, table, plugin string) (Handler, error)
	// Shadow reports how the shadow's verdicts have differed, or returns ErrNoShadow.
	Shadow(ctx context.Context, table string) (ShadowReport, error)
	// EndShadow stops the shadow and returns its final report.
	EndShadow(ctx context.Context, table string) (ShadowReport, error)

	// Conflicts lists this node's journal of conflicts, newest first.
	Conflicts(ctx context.Context, opts ...JournalOption) ([]Conflict, error)
	// Conflict returns the conflict with the given ID or unambiguous ID prefix, or ErrNoConflict.
	Conflict(ctx context.Context, id string) (Conflict, error)
	// Resolve ends a conflict by hand, with a write that replaces exactly its siblings. It returns
	// ErrNotOpen, and writes nothing, if the key's versions have changed since.
	Resolve(ctx context.Context, id string, r Resolution) (Written, error)
	// Settle ends conflicts by writing the value that readers already see as the key's only
	// version. Without keys it settles all conflicts of the table that this node knows of.
	Settle(ctx context.Context, table string, keys ...string) (Settlement, error)
}
