package kvnode

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
	"github.com/kvnode/kvnode/strong/member"
)

// namesPatience is how long a verb that works without a majority waits for one.
const namesPatience = time.Second

// compareCensus makes the catalogue say what the voters have decided, and moves tables out of the way
// that have the name of a consistent one. What fails is tried again with the next call.
func (n *Node) compareCensus(ctx context.Context, e *engine.Engine, m *member.Member) {
	if !e.Ready() {
		return
	}
	var errs []error
	if census, leads := m.Census(ctx); leads {
		errs = append(errs, e.NoteCensus(ctx, census))
	}
	if members, err := e.Members(ctx); err == nil {
		n.consistent.NoteMembers(namesOfMembers(members))
		errs = append(errs, n.dropExtinct(ctx, e, members), n.consistent.MindPromise(ctx, namesOfMembers(members)))
	}
	for _, name := range e.Contested() {
		errs = append(errs, e.Displace(ctx, name, func() bool { return isAgreed(ctx, m, name) }))
	}
	if err := errors.Join(append(errs, e.MoveDisplaced(ctx))...); err != nil {
		n.cfg.Logger.Debug("chore of consistent tables put off", "chore", "census", "error", err)
	}
}

// dropExtinct frees the names of groups that were adopted, recovered from, or lost with all their discs.
func (n *Node) dropExtinct(ctx context.Context, e *engine.Engine, members []Member) (err error) {
	var extinct []backend.TableDirectory
	var kept []string
	if m := n.consistent.Member(); m != nil {
		kept = m.Known()
	}
	for _, c := range e.Censuses() {
		if n.consistent.IsExtinct(c.Group, namesOfMembers(members)) {
			extinct = append(extinct, c)
		} else {
			kept = append(kept, c.Names...)
		}
	}
	for _, c := range extinct {
		if lost := slices.DeleteFunc(c.Names, func(name string) bool { return slices.Contains(kept, name) }); c.Voters > 0 && len(lost) > 0 {
			n.cfg.Logger.Warn("no member has a copy of these consistent tables any more", "node", n.cfg.Name, "tables", lost)
		}
		err = errors.Join(err, e.DropCensus(ctx, c.Group))
	}
	return err
}

func namesOfMembers(members []Member) (names []string) {
	for _, m := range members {
		names = append(names, m.Name)
	}
	return names
}

// tellCensus lets the connected members know of a table that was just created or dropped. If it cannot,
// the leader does it a moment later.
func (n *Node) tellCensus(ctx context.Context, m *member.Member) {
	if i := n.peek(); i != nil && i.engine.Ready() {
		ctx, cancel := context.WithTimeout(ctx, namesPatience)
		defer cancel()
		if census, _ := m.Census(ctx); census.Origin != 0 {
			_ = i.engine.NoteCensus(ctx, census)
		}
	}
}

func agreedNames(ctx context.Context, m *member.Member) ([]string, error) {
	ctx, cancel := context.WithTimeout(kv.WithCallOptions(ctx, Terms{}), namesPatience)
	defer cancel()
	return m.Names(ctx)
}

// isAgreed reports whether a majority confirms that a table is there.
func isAgreed(ctx context.Context, m *member.Member, table string) bool {
	names, _ := agreedNames(ctx, m) // without one there are none
	return slices.Contains(names, table)
}

// consistentNames returns what a majority says, or else what the copy here and the catalogue have said last.
func (n *Node) consistentNames(ctx context.Context) (names []string) {
	m, err := n.member(ctx)
	if m == nil && err == nil {
		return nil
	}
	if m != nil {
		if m.HasLeader() {
			if names, err = agreedNames(ctx, m); err == nil {
				return names
			}
		}
		names = m.Known()
	}
	if i := n.peek(); i != nil {
		for _, c := range i.engine.Censuses() {
			names = append(names, c.Names...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
