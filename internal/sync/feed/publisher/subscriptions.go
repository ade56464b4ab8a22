package publisher

import (
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// subscriptions is what one replica has been told about its tables. It decides which announcements
// follow from a directory, and does no I/O.
type subscriptions struct {
	selector *selector
	mayRead  func(table string) bool
	// keysOf is Client.Keys for a device, and nil for any other replica.
	keysOf func(access.Role, string, kv.TableOptions) access.Keys
	// spacesEpoch is Client.SpacesEpoch.
	spacesEpoch func() string
	// spacesOf is Client.SpacesVersion. owesTokens says that one has changed without a Begin section.
	spacesOf   func(table string) string
	owesTokens bool
	// paused is Client.PausedTables.
	paused []string
	// followed is that of the request.
	followed *access.Keys
	// active holds the tables that have been announced with Begin.
	active map[string]*subscription
	// refused holds the last section about each name without a copy that would get it again.
	refused map[string]feed.Section
	// copies holds what the replica had when it connected, for as long as a catch-up can build on it.
	copies map[string]feed.Copy
}

// subscription is one table of one replica, from a Begin section to the next.
type subscription struct {
	table feed.Table
	// peers is shared by the tables that were announced together.
	peers *peerCatchUp
	// token is the last one that a device has been sent, without its scope.
	token string
	// The replica gets patches once the logs are complete up to patchesFrom. It is zero during the catch-up.
	patchesFrom uint64
}

func newSubscriptions(req feed.Request, mayRead func(string) bool) subscriptions {
	s := subscriptions{
		selector: newSelector(req.Tables), mayRead: mayRead, followed: req.Followed,
		active: map[string]*subscription{}, refused: map[string]feed.Section{}, copies: map[string]feed.Copy{},
	}
	for _, c := range req.Copies {
		if req.Tables.Has(c.Table) {
			s.copies[c.Table] = c
		}
	}
	return s
}

// has reports whether the replica gets the Live sections of a table.
func (s *subscriptions) has(table identity) bool {
	sub := s.active[table.name]
	return sub != nil && identityOf(sub.table) == table
}

func (s *subscriptions) isCurrent(sub *subscription) bool { return s.active[sub.table.Name] == sub }

// maySee reports whether the replica may get any keys of a table.
func (s *subscriptions) maySee(t feed.Table) bool {
	return s.mayRead(t.Name) || s.keysOf != nil && !s.keysOf(access.Read, t.Name, t.Options).IsEmpty()
}

// isReadable reports whether the replica may still get the keys for which a table was announced.
func (s *subscriptions) isReadable(sub *subscription) bool {
	if s.keysOf == nil {
		return s.mayRead(sub.table.Name)
	}
	keys := s.keysOf(access.Read, sub.table.Name, sub.table.Options)
	return !keys.IsEmpty() && s.narrow(sub.table, keys).Equal(sub.table.Access.Read) // the right may have gone during the announcement
}

// withAccess returns a table of the core as the replica is told of it.
func (s *subscriptions) withAccess(t feed.Table) feed.Table {
	if s.spacesEpoch == nil {
		return s.withRights(t)
	}
	for { // with the rights of one epoch and the name of another, a restore would look like a removal
		epoch := s.spacesEpoch()
		if t = s.withRights(t); t.Access.Spaces == "" {
			return t
		}
		if epoch == s.spacesEpoch() {
			t.Access.SpacesEpoch = epoch
			return t
		}
	}
}

func (s *subscriptions) withRights(t feed.Table) feed.Table {
	if s.keysOf == nil {
		t.Access = feed.Access{}
	} else {
		t.Access.Read = s.narrow(t, s.keysOf(access.Read, t.Name, t.Options))
		t.Access.Write = s.narrow(t, s.keysOf(access.Write, t.Name, t.Options))
	}
	if s.spacesOf != nil {
		t.Access.Spaces = s.spacesOf(t.Name) // after the keys, so that it is never older than they are
		t.Access.SpacesPaused = slices.Contains(s.paused, t.Name)
	}
	return t
}

// waitsFor reports whether the replica may read a selected table that the core cannot serve yet.
func (s *subscriptions) waitsFor(d *directory) bool {
	return slices.ContainsFunc(d.pending, func(name string) bool { return s.selector.has(name) && s.mayRead(name) })
}

// update returns the sections that bring the replica up to date with a state and with its rights.
func (s *subscriptions) update(at *state) (sections []feed.Section) {
	refused := map[string]feed.Section{}
	for _, name := range s.names(at.directory) {
		section := s.describe(name, at)
		switch section.Kind {
		case feed.Begin:
			s.active[name] = &subscription{table: tableOf(section), token: strings.TrimSuffix(section.Token, suffixOf(section.Access))}
		case feed.Alter:
			s.alter(tableOf(section))
		case feed.Absent, feed.Forbidden, feed.Local, feed.Forwarded:
			delete(s.active, name)
			delete(s.copies, name)
			refused[name] = section
			if last := s.refused[name]; last.Kind == section.Kind && tableOf(last).Equal(tableOf(section)) {
				continue
			}
		case feed.Live, feed.Resume, feed.FullCopy, feed.CatchUp, feed.Synced, feed.Compare, feed.Bucket, feed.Delivered, feed.Reports, feed.Identity:
			continue
		}
		sections = append(sections, section)
	}
	s.refused = refused
	return sections
}

func tableOf(s feed.Section) feed.Table {
	return feed.Table{Name: s.Table, ID: s.ID, Options: s.Options, Indexes: s.Indexes, Access: s.Access}
}

// names returns the sorted names about which the replica may have to be told something. A table that
// the user may not read is among them only if the replica has named it, or has been told of it.
func (s *subscriptions) names(d *directory) []string {
	names := slices.AppendSeq(slices.AppendSeq(s.selector.patterns.Names(), maps.Keys(s.active)), maps.Keys(s.copies))
	for _, t := range d.tables {
		if (kinds.Has(t.Options, kinds.Unreplicated) || s.selector.has(t.Name)) && s.maySee(t) {
			names = append(names, t.Name)
		}
	}
	for name, last := range s.refused {
		if last.Kind == feed.Local || last.Kind == feed.Forwarded { // so that its drop is announced
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// describe returns the section that describes a table, or one of kind Live if there is nothing to
// announce.
func (s *subscriptions) describe(name string, at *state) feed.Section {
	i, exists := at.directory.find(name)
	t, isPending := feed.Table{Name: name}, slices.Contains(at.directory.pending, name)
	if exists {
		t = at.directory.tables[i]
	}
	switch {
	case !s.maySee(t), isPending && !s.mayRead(name):
		return feed.Section{Kind: feed.Forbidden, Table: name}
	case isPending:
		return feed.Section{Kind: feed.Live}
	case !exists:
		return feed.Section{Kind: feed.Absent, Table: name}
	}
	switch t = s.withAccess(t); {
	case kinds.Has(t.Options, kinds.Unreplicated):
		return feed.Section{Kind: feed.Local, Table: name, ID: t.ID, Options: t.Options, Indexes: t.Indexes}
	case !s.selector.has(name): // it has replaced a local table, and only another replica selects it
		return feed.Section{Kind: feed.Absent, Table: name}
	case kinds.Has(t.Options, kinds.Forwarded):
		return feed.Section{Kind: feed.Forwarded, Table: name, ID: t.ID, Options: t.Options}
	case !s.has(identityOf(t)), !s.active[name].table.Access.Read.Equal(t.Access.Read):
		token := at.tokens[i]
		if s.keysOf != nil {
			token += suffixOf(t.Access)
		}
		return feed.Section{Kind: feed.Begin, Table: name, ID: t.ID, Options: t.Options, Indexes: t.Indexes, Access: t.Access, Token: token}
	case isIncomplete(t):
		// The device keeps the description that it has; see device_rules.go.
	case !s.active[name].table.Equal(t):
		return feed.Section{Kind: feed.Alter, Table: name, ID: t.ID, Options: t.Options, Indexes: t.Indexes, Access: t.Access}
	}
	return feed.Section{Kind: feed.Live}
}
