package router

import (
	"context"
	"io"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Host is the node, as the router and the kinds see it. A node replaces its engine whenever it restarts
// in place, so do not keep an engine from one call to the next.
type Host interface {
	// Engine returns the current engine, or nil during a restart.
	Engine() *engine.Engine
	// AwaitEngine returns the current engine. During a restart it waits for the next one.
	AwaitEngine(ctx context.Context) (*engine.Engine, error)
}

// ReadyEngine returns the host's engine once it has caught up with its peers.
func ReadyEngine(ctx context.Context, host Host) (*engine.Engine, error) {
	e, err := host.AwaitEngine(ctx)
	if err == nil && !e.Ready() {
		err = e.AwaitReady(ctx)
	}
	return e, err
}

// Namespace is the part of a kind that manages table names. Unlike the rest of [Kind], it is also
// implemented for eventual tables.
type Namespace interface {
	// Kind returns the row of package kinds that describes these tables.
	Kind() kinds.Kind
	// Option is the table option that selects the kind, such as "consistency=strong".
	Option() string
	// Owned returns those of the names that belong to tables of this kind.
	Owned(ctx context.Context, names []string) ([]string, error)
	// Tables describes the kind's tables.
	Tables(ctx context.Context) ([]kv.TableInfo, error)
	// CheckCreate returns the error that CreateTable is sure to fail with, if any. If it reports
	// that the kind already holds the name, the other kinds are not asked whether they own it.
	CheckCreate(ctx context.Context, name string, o kv.TableOptions) (holdsName bool, err error)
	// CreateTable creates a table under a name that no other kind owns.
	CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error)
}

// Kind is a kind of table that is kept outside the engine. Its methods must be safe for concurrent use.
type Kind interface {
	Namespace

	// InUse reports whether the cluster may have tables of this kind. It runs on every call to the node,
	// so it must not block or allocate.
	InUse(e *engine.Engine) bool
	// Claim says whether this kind has a table; see the package overview. e is nil while the engine is
	// not ready, and then only a certain claim counts.
	Claim(ctx context.Context, e *engine.Engine, table string) Claim

	// Backup takes a snapshot of the named tables of this kind, or of all if none is named. It returns
	// nil if there is nothing to back up.
	// isIncrement says that a continuous backup asks, whose user cannot choose the tables.
	Backup(ctx context.Context, named []string, isIncrement bool) (Snapshot, error)
	// CheckRestore returns the reason why a table of a backup cannot be restored. It changes nothing.
	CheckRestore(ctx context.Context, t archive.TableContents, mode kv.RestoreMode) error
	// PlanRestore makes the checks that need the whole backup, and returns the function that restores the
	// wanted tables of this kind. It changes no table.
	PlanRestore(ctx context.Context, backup io.Reader, o kv.RestoreOptions) (RestoreFunc, error)
	// PrepareRestore is called after all kinds have made their checks, and before the first write.
	PrepareRestore(ctx context.Context) error
}

// RestoreFunc reads a whole backup and writes the tables of one kind. The engine keeps the references of
// content tables, and restores them through content. With an error, it returns the tables that it has changed.
type RestoreFunc func(ctx context.Context, backup io.ReadSeeker, content source.Restorer) ([]kv.RestoredTable, error)

// Claim is a kind's answer to the question whether it has a table. The zero value means no.
type Claim struct {
	// Backend serves the table. If the kind cannot serve it right now, Err says why instead.
	Backend FullBackend
	Err     error
	// IsCertain is false if the kind merely cannot rule the table out.
	IsCertain bool
}

func (c Claim) isZero() bool { return c.Backend == nil && c.Err == nil }

// Snapshot is one kind's section of a backup.
type Snapshot interface {
	// Names lists the tables in the snapshot.
	Names() []string
	// HasWatchPrevious reports whether one of them has that option, which affects the backup's format.
	HasWatchPrevious() bool
	// HasIndexesOrBags reports whether one of them has an index or is a bag, which does too.
	HasIndexesOrBags() bool
	// HasEachIndexes reports whether one of them has an index with kv.Index.Each, which does too.
	HasEachIndexes() bool
	// HasShards reports whether one of them is sharded, which does too.
	HasShards() bool
	// HasRedisTables reports whether one of them is a Redis table, which does too.
	HasRedisTables() bool
	// Write appends their records to the backup.
	Write(ctx context.Context, to *archive.Writer) error
	// WriteIncrement appends them to an increment of a continuous backup instead.
	WriteIncrement(ctx context.Context, to *increment.Writer) error
	// Close releases the snapshot.
	Close()
}
