package strongkind

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong/member"
	"github.com/kvnode/kvnode/kv"
)

// The methods of the engine and of the member call a table directory a `Census`. An eventual table
// whose name is in a directory is `Contested`, and `Displace` renames it.

// majorityTimeout bounds how long an operation that also works without a majority waits for one.
const majorityTimeout = time.Second

// LoadDirectories gives the member the table directories in the engine's catalogue, so that it knows of
// other Raft groups before it hears from them.
func (k *Kind) LoadDirectories(e *engine.Engine) { k.slot.Recall(e.Censuses()) }

// syncDirectory brings the table directory up to date if this node leads, and renames eventual tables
// that have the name of a strong one. Whatever fails is retried by the next call.
func (k *Kind) syncDirectory(ctx context.Context, e *engine.Engine, m *member.Member) {
	if !e.Ready() {
		return
	}
	var errs []error
	if directory, isLeader := m.Census(ctx); isLeader {
		errs = append(errs, e.NoteCensus(ctx, directory))
	}
	if members, err := e.Members(ctx); err == nil {
		k.slot.NoteMembers(namesOf(members))
		if !k.areAllCopiesLost(e, members) {
			errs = append(errs, k.dropExtinctGroups(ctx, e, members))
		}
		errs = append(errs, k.slot.MindPromise(ctx, namesOf(members)))
	}
	for _, name := range e.Contested() {
		errs = append(errs, e.Displace(ctx, name, func() bool { return majorityConfirms(ctx, m, name) }))
	}
	if err := errors.Join(append(errs, e.MoveDisplaced(ctx))...); err != nil {
		k.cfg.Logger.Debug("background task of strong tables postponed", "task", "table directory", "error", err)
	}
}

// publishDirectory tells the connected members of a table that was just created or dropped. If that
// fails, the leader's next syncDirectory does it.
func (k *Kind) publishDirectory(ctx context.Context, m *member.Member) {
	if e := k.host.Engine(); e != nil && e.Ready() {
		ctx, cancel := context.WithTimeout(ctx, majorityTimeout)
		defer cancel()
		if directory, _ := m.Census(ctx); directory.Origin != 0 {
			_ = e.NoteCensus(ctx, directory)
		}
	}
}

// dropExtinctGroups frees the table names of groups that no longer exist: they were adopted by another
// group, replaced in a recovery, or lost with all their disks.
func (k *Kind) dropExtinctGroups(ctx context.Context, e *engine.Engine, members []kv.Member) (err error) {
	var extinct []backend.TableDirectory
	var surviving []string
	if m := k.slot.Member(); m != nil {
		surviving = m.Known()
	}
	for _, d := range e.Censuses() {
		if k.slot.IsExtinct(d.Group, namesOf(members)) {
			extinct = append(extinct, d)
		} else {
			surviving = append(surviving, d.Names...)
		}
	}
	for _, d := range extinct {
		if lost := slices.DeleteFunc(d.Names, func(name string) bool { return slices.Contains(surviving, name) }); d.Voters > 0 && len(lost) > 0 {
			k.cfg.Logger.Warn("no member has a replica of these strong tables any more", "node", k.cfg.Name, "tables", lost)
		}
		err = errors.Join(err, e.DropCensus(ctx, d.Group))
	}
	return err
}

// names lists the strong tables, as confirmed by a majority. Without a majority it falls back to
// every name in the local replica or in a table directory, which may be out of date.
func (k *Kind) names(ctx context.Context) (names []string) {
	m, err := k.Member(ctx)
	if m == nil && err == nil {
		return nil
	}
	if m != nil {
		if m.HasLeader() {
			if names, err = confirmedNames(ctx, m); err == nil {
				return names
			}
		}
		names = m.Known()
	}
	if e := k.host.Engine(); e != nil {
		for _, d := range e.Censuses() {
			names = append(names, d.Names...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// confirmedNames lists the tables by a linearizable read, whatever the caller's call options say.
func confirmedNames(ctx context.Context, m *member.Member) ([]string, error) {
	ctx, cancel := context.WithTimeout(kv.WithCallOptions(ctx, kv.CallOptions{}), majorityTimeout)
	defer cancel()
	return m.Names(ctx)
}

// majorityConfirms reports whether a majority is reachable and says that the table exists.
func majorityConfirms(ctx context.Context, m *member.Member, table string) bool {
	names, _ := confirmedNames(ctx, m)
	return slices.Contains(names, table)
}

func namesOf(members []kv.Member) (names []string) {
	for _, m := range members {
		names = append(names, m.Name)
	}
	return names
}
