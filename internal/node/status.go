package node

import (
	"context"
	runtimemetrics "runtime/metrics"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/kv"
)

// Status implements the method of kvnode.Node.
func (n *Node) Status(ctx context.Context) (kv.Status, error) {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return kv.Status{}, err
	}
	status, err := e.Status(ctx)
	if i := n.current.Load(); i != nil {
		n.addSecurityStatus(i, &status)
		if status.Ready { // listing the plugins would wait for that
			status.NearLimits = handlers.NearLimits(ctx, e.Plugins, i.host, n.Functions.Host())
			status.Unwritable = e.UnwritableTables()
		}
		status.Ready, status.Content = status.Ready && i.contentLink.Ready(), i.contentLink.Status()
		if problem := i.bus.Health(); problem != nil {
			status.Network = problem.Error()
		}
	}
	status.Disc, status.Consistent = n.diskProblems(), n.Strong.Health(ctx)
	disk, _ := n.dir.Stats()
	status.WritesPostponed = e.TablesAwaitingCheck()
	status.PluginWarnings = e.PluginWarnings()
	status.Backups = e.Backups()
	status.MemoryBytes, status.DiskFreeBytes = MemoryBytes(), disk.FreeBytes
	status.Memory = n.memoryStatus(e)
	n.addSpacesStatus(ctx, &status)
	status.EndUserRoom = n.endUserRoom(e)
	return status, err
}

// diskProblems describes what is wrong with the data directory, including the folders of the journal and of
// dropped writes.
func (n *Node) diskProblems() string {
	problems := []string{n.dir.Problems(), n.dir.Dropped().Problem()}
	if err := n.journal.Problem(); err != nil {
		problems = append(problems, err.Error())
	}
	return strings.Join(slices.DeleteFunc(problems, func(p string) bool { return p == "" }), "; ")
}

// MemoryBytes returns the memory that the Go runtime has taken from the system and not given back.
func MemoryBytes() uint64 {
	samples := []runtimemetrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	runtimemetrics.Read(samples)
	return samples[0].Value.Uint64() - samples[1].Value.Uint64()
}

// ReadyPeer implements the method of kvnode.Node.
func (n *Node) ReadyPeer() (string, bool) {
	if i := n.current.Load(); i != nil {
		return i.userCheck.ReadyPeer(i.engine)
	}
	return "", false
}

// HasConsistentTables implements the method of kvnode.Node.
func (n *Node) HasConsistentTables() bool {
	i := n.current.Load()
	return i == nil || !i.engine.Ready() || n.Strong.InUse(i.engine)
}

// ServesWhileNotReady is true for a strong table of which the node has a replica, if a majority confirms that.
func (n *Node) ServesWhileNotReady(ctx context.Context, table string) bool {
	return n.Strong.Claim(ctx, nil, table).IsCertain
}

// IsPlainTable implements gateway.Store.
func (n *Node) IsPlainTable(ctx context.Context, table string) (bool, error) {
	if n.SeemsToLack(table) { // the router would leave that answer to the strong tables
		return false, kv.ErrNoTable
	}
	return n.Router.IsPlain(ctx, table)
}

// IsLocalTable works while the node is not ready, but the node may then not know the table yet.
func (n *Node) IsLocalTable(table string) bool {
	i := n.current.Load()
	if i == nil {
		return false
	}
	options, err := engine.OptionsOf(i.engine, table)
	return err == nil && kinds.Has(options, kinds.Unreplicated)
}

// ValueRead is [engine.Engine.ValueRead].
func (n *Node) ValueRead(ctx context.Context, table, key, token string) []byte {
	i := n.current.Load()
	if i == nil || !i.engine.Ready() {
		return nil
	}
	return i.engine.ValueRead(ctx, table, key, token)
}

// MembersWithoutSeats returns the members as the engine knows them, or none while it restarts. It never waits.
func (n *Node) MembersWithoutSeats() []kv.Member {
	e := n.Engine()
	if e == nil {
		return nil
	}
	members, _ := e.Members(context.Background()) // it neither waits nor fails
	return members
}

// SeemsToLack asks the engine, which also knows the names of the strong tables.
func (n *Node) SeemsToLack(table string) bool {
	i := n.current.Load()
	if i == nil || !i.engine.Ready() {
		return false
	}
	inEngine, isStrong := i.engine.Whose(table)
	return !inEngine && !isStrong
}
