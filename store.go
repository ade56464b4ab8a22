package kvnode

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

var (
	_ kv.Store        = (*Node)(nil)
	_ kv.TableAlterer = (*Node)(nil)
)

// The verbs are the engine's, unless the table is a consistent one; between two incarnations a call waits for the next one.

// CreateTable creates a table in the whole cluster; see [engine.Engine.CreateTable].
func (n *Node) CreateTable(ctx context.Context, name string, o TableOptions) (TableInfo, error) {
	if o.Consistency == Strong {
		return n.createConsistent(ctx, name, o)
	}
	if o.Consistency != "" && o.Consistency != Eventual {
		return TableInfo{}, fmt.Errorf("%w: consistency %.40q: use %s or %s", ErrBadOption, o.Consistency, Eventual, Strong)
	}
	e, err := n.readyEngine(ctx)
	if err == nil {
		err = n.freeName(ctx, e, name)
	}
	if err != nil {
		return TableInfo{}, err
	}
	return e.CreateTable(ctx, name, o)
}

// AlterTable gives a table other options; see [engine.Engine.AlterTable].
func (n *Node) AlterTable(ctx context.Context, name string, o TableOptions) (TableInfo, error) {
	c, e, err := n.keeper(ctx, name)
	switch {
	case err != nil:
		return TableInfo{}, err
	case o.Consistency != "" && (c == nil && o.Consistency != Eventual || c != nil && o.Consistency != Strong):
		return TableInfo{}, fmt.Errorf("%w: consistency: it stays what it was created with: create another table", ErrBadOption)
	case c == nil:
		return e.AlterTable(ctx, name, o)
	}
	if err := c.AlterTable(ctx, name, o); err != nil {
		return TableInfo{}, err
	}
	return describeConsistent(locally(ctx), c, name)
}

// DropTable removes a table with its entries; see [engine.Engine.DropTable].
func (n *Node) DropTable(ctx context.Context, name string) error {
	c, e, err := n.keeper(ctx, name)
	if c != nil {
		defer n.tellCensus(ctx, c)
		return c.DropTable(ctx, name)
	}
	if err != nil {
		return err
	}
	return e.DropTable(ctx, name)
}

// ClearTable deletes all entries that this node knows of; see [engine.Engine.ClearTable].
func (n *Node) ClearTable(ctx context.Context, name string) error {
	c, e, err := n.keeper(ctx, name)
	if c != nil {
		_, err := c.DeleteMatching(ctx, name, Pattern{Key: "*"})
		return err
	}
	if err != nil {
		return err
	}
	return e.ClearTable(ctx, name)
}

// Tables describes all tables, by name.
func (n *Node) Tables(ctx context.Context) ([]TableInfo, error) {
	e, err := n.engine(ctx)
	if err != nil {
		return nil, err
	}
	all, err := e.Tables(ctx)
	if err != nil {
		return nil, err
	}
	return n.withConsistent(ctx, all), nil
}

// Table describes one table; [ErrNoTable].
func (n *Node) Table(ctx context.Context, name string) (TableInfo, error) {
	c, e, err := n.keeper(ctx, name)
	if c != nil {
		return describeConsistent(ctx, c, name)
	}
	if err != nil {
		return TableInfo{}, err
	}
	return e.Table(ctx, name)
}

// Get reads one key; see [engine.Engine.Get].
func (n *Node) Get(ctx context.Context, table, key string) (Entry, error) {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.Get(ctx, strings.Clone(table), key)
	}
	if err != nil {
		return Entry{}, err
	}
	return e.Get(ctx, table, key)
}

// Match yields the entries that a pattern selects; see [engine.Engine.Match].
func (n *Node) Match(ctx context.Context, table string, p Pattern) iter.Seq2[Entry, error] {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.Scan(ctx, table, Query{Pattern: p})
	}
	if err != nil {
		return func(yield func(Entry, error) bool) { yield(Entry{}, err) }
	}
	return e.Match(ctx, table, p)
}

// Watch yields keys as they change; see [engine.Engine.Watch]. A restart of the node ends it with ErrClosed: watch again.
func (n *Node) Watch(ctx context.Context, table string, p Pattern) iter.Seq2[Change, error] {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.Watch(ctx, table, p)
	}
	if err != nil {
		return func(yield func(Change, error) bool) { yield(Change{}, err) }
	}
	return e.Watch(ctx, table, p)
}

// InstallPlugin checks a module and replicates it to all nodes; see [engine.Engine.InstallPlugin].
func (n *Node) InstallPlugin(ctx context.Context, name string, module []byte, l Limits, opts ...InstallOption) (PluginInfo, error) {
	e, err := n.engine(ctx)
	if err != nil {
		return PluginInfo{}, err
	}
	return e.InstallPlugin(ctx, name, module, l, opts...)
}

// Plugins lists the installed modules: those of one name in the order of their installation, the earliest names first.
func (n *Node) Plugins(ctx context.Context) ([]PluginInfo, error) {
	e, err := n.engine(ctx)
	if err != nil {
		return nil, err
	}
	return e.Plugins(ctx)
}

// Plugin describes modules in full; see [engine.Engine.Plugin].
func (n *Node) Plugin(ctx context.Context, plugin string) ([]PluginInfo, error) {
	e, err := n.engine(ctx)
	if err != nil {
		return nil, err
	}
	return e.Plugin(ctx, plugin)
}

// RemovePlugin removes a module from all nodes; see [engine.Engine.RemovePlugin].
func (n *Node) RemovePlugin(ctx context.Context, plugin string) error {
	e, err := n.engine(ctx)
	if err != nil {
		return err
	}
	return e.RemovePlugin(ctx, plugin)
}

// Replay runs a module again on recorded conflicts; see [engine.Engine.Replay].
func (n *Node) Replay(ctx context.Context, q ReplayQuery) ([]Replayed, error) {
	e, err := n.engine(ctx)
	if err != nil {
		return nil, err
	}
	return e.Replay(ctx, q)
}

// Activate makes a module the judge of a table's conflicts; see [engine.Engine.Activate].
func (n *Node) Activate(ctx context.Context, table, plugin string) (Handler, error) {
	e, err := n.engineFor(ctx, table, lacksConflicts)
	if err != nil {
		return Handler{}, err
	}
	return e.Activate(ctx, table, plugin)
}

// Rollback goes back to the handler before the one in force; see [engine.Engine.Rollback].
func (n *Node) Rollback(ctx context.Context, table string) (Handler, error) {
	e, err := n.engineFor(ctx, table, lacksConflicts)
	if err != nil {
		return Handler{}, err
	}
	return e.Rollback(ctx, table)
}

// Disable takes a table's handler out of service; see [engine.Engine.Disable].
func (n *Node) Disable(ctx context.Context, table string) (Handler, error) {
	e, err := n.engineFor(ctx, table, lacksConflicts)
	if err != nil {
		return Handler{}, err
	}
	return e.Disable(ctx, table)
}

// ActivateShadow lets a module run beside the handler in force, without effect; see [engine.Engine.ActivateShadow].
func (n *Node) ActivateShadow(ctx context.Context, table, plugin string) (Handler, error) {
	e, err := n.engineFor(ctx, table, lacksConflicts)
	if err != nil {
		return Handler{}, err
	}
	return e.ActivateShadow(ctx, table, plugin)
}

// Shadow reports on the shadow of a table; see [engine.Engine.Shadow].
func (n *Node) Shadow(ctx context.Context, table string) (ShadowReport, error) {
	e, err := n.engineFor(ctx, table, lacksConflicts)
	if err != nil {
		return ShadowReport{}, err
	}
	return e.Shadow(ctx, table)
}

// EndShadow ends the shadow of a table; see [engine.Engine.EndShadow].
func (n *Node) EndShadow(ctx context.Context, table string) (ShadowReport, error) {
	e, err := n.engineFor(ctx, table, lacksConflicts)
	if err != nil {
		return ShadowReport{}, err
	}
	return e.EndShadow(ctx, table)
}

// Conflicts lists the journal, newest first; see [engine.Engine.Conflicts].
func (n *Node) Conflicts(ctx context.Context, opts ...JournalOption) ([]Conflict, error) {
	e, err := n.engine(ctx)
	if err != nil {
		return nil, err
	}
	all, err := e.Conflicts(ctx, opts...)
	if errors.Is(err, ErrNoTable) && n.isConsistent(ctx, kv.GatherJournalOptions(opts...).Table) {
		return []Conflict{}, nil
	}
	return all, err
}

// Resolve ends a conflict by hand; see [engine.Engine.Resolve].
func (n *Node) Resolve(ctx context.Context, id string, r Resolution) (Written, error) {
	e, err := n.engine(ctx)
	if err != nil {
		return Written{}, err
	}
	return e.Resolve(ctx, id, r)
}

// Settle writes what readers see of keys with conflicts; see [engine.Engine.Settle].
func (n *Node) Settle(ctx context.Context, table string, keys ...string) (Settlement, error) {
	e, err := n.engineFor(ctx, table, lacksConflicts)
	if err != nil {
		return Settlement{}, err
	}
	return e.Settle(ctx, table, keys...)
}

// Conflict shows one conflict; see [engine.Engine.Conflict].
func (n *Node) Conflict(ctx context.Context, id string) (Conflict, error) {
	e, err := n.engine(ctx)
	if err != nil {
		return Conflict{}, err
	}
	return e.Conflict(ctx, id)
}

// Members lists the known and the connected members, this one included, by name.
func (n *Node) Members(ctx context.Context) ([]Member, error) {
	e, err := n.engine(ctx)
	if err != nil {
		return nil, err
	}
	members, err := e.Members(ctx)
	n.seatMembers(ctx, members)
	return members, err
}

// Forget removes a member that is gone for good; see [engine.Engine.Forget]. Given an address of
// Config.Join at which no member is known, it lets this process create the first consistent table without a promise from there.
func (n *Node) Forget(ctx context.Context, member string) error {
	hadSeat, err := n.unseat(ctx, member)
	if err != nil {
		return err
	}
	e, err := n.engine(ctx)
	if err != nil {
		return err
	}
	members, _ := e.Members(ctx) // what fails here fails below
	if err = e.Forget(ctx, member); hadSeat && errors.Is(err, ErrNoMember) {
		return nil // a seat outlasts ForgetAfter
	}
	switch i := slices.IndexFunc(members, func(m Member) bool { return m.Name == member || m.Route == member }); {
	case i >= 0 && err == nil:
		n.waive(members[i].Route)
	case i < 0 && errors.Is(err, ErrNoMember) && n.waive(member):
		return nil
	}
	return err
}

// Status describes this node, also while it is not ready.
func (n *Node) Status(ctx context.Context) (Status, error) {
	e, err := n.engine(ctx)
	if err != nil {
		return Status{}, err
	}
	status, err := e.Status(ctx)
	if i := n.peek(); i != nil {
		n.describeExposure(i, &status)
		if trouble := i.bus.Health(); trouble != nil {
			status.Network = trouble.Error()
		}
	}
	status.Disc, status.Consistent = n.storage.trouble(), n.consistent.Health(ctx)
	return status, err
}

// Ready says whether the node has caught up with its peers and serves from its own data.
func (n *Node) Ready() bool {
	i := n.peek()
	return i != nil && i.engine.Ready()
}

// ReadyPeer names a ready member's HTTP address. A node with users names only one with the same.
func (n *Node) ReadyPeer() (string, bool) {
	if i := n.peek(); i != nil {
		return i.fingerprints.readyPeer(i.engine)
	}
	return "", false
}
