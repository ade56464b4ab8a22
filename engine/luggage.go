package engine

import (
	"errors"
	"log/slog"
	"math"
	"slices"

	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

const (
	// unpackKeys and unpackBytes bound what one step writes of a luggage.
	unpackKeys  = 4096
	unpackBytes = 4 << 20
)

var errStripped = errors.New("members of an earlier release know neither expiry nor order home: what this node was given alone stays without these; " +
	"upgrade them, and give them again with 'kvnode table alter' and 'kvnode expire'")

// luggage is what a loner was given before it joined others. It is written like what clients write who have seen nothing of what the others have: values stand
// beside theirs, tables and modules that they do not have are added, and everything else that they have decided holds.
type luggage struct {
	catalogue *replica.Replica
	facts     *catalogue.Facts
	tables    []*table // by name; those that are written are gone
	packedVolume
	isKept bool // it is on disc
	skip   int  // how many of the keys on disc an earlier process has written
	// onDisc are the partitions that a later process finds whole.
	onDisc map[*partition]bool

	parts   []*partition // of the first table that are left
	keys    []string     // of the first of these that are left
	written int
	// isStripped says that something was left out which the others would not understand.
	isStripped bool
}

// setAside takes everything out of the space.
func (s *space) setAside() *luggage {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := &luggage{facts: s.facts, tables: s.sortedTablesLocked(), onDisc: map[*partition]bool{}}
	s.facts = catalogue.NewFacts()
	s.facts.Version, s.facts.Judging, s.facts.Modules = l.facts.Version+1, l.facts.Judging+1, l.facts.Modules+1
	for _, t := range l.tables {
		for _, p := range t.parts {
			l.onDisc[p] = t.isKept && !p.isPartial.Load()
			s.backlog.release(p.abandon())
		}
		s.closeLocked(t)
	}
	l.catalogue = s.catalogue.replace(newCatalogue(s.self))
	s.setRetired(nil)
	s.takeDirty()
	s.catalogue.dirty.Store(false)
	return l
}

// packUp makes this loner a node that joins others with empty memory, and with what it was given until now as its luggage.
func (c *Core) packUp() {
	c.repair.forgetTransfers(func(*transfer) bool { return true })
	volume, isKept := c.keeper.nextVolume()
	aside := c.space.setAside()
	aside.packedVolume, aside.isKept = volume, isKept
	c.boot.luggage = append(c.boot.luggage, aside)
	c.boot.loner, c.boot.kept, c.boot.pulled, c.boot.age = false, false, newBoot().pulled, newBoot().age
	c.closing, c.handlers, c.untidied = newClosing(), map[string]catalogue.Handler{}, nil
	c.cases = newCases()
	c.introduce()
	c.audit.forgetAudit()
	c.packed = true
}

// unpack writes some of the luggage, and says whether there is none left.
func (b *boot) unpack() (done bool) {
	for keys, bytes := unpackKeys, unpackBytes; len(b.luggage) > 0 && keys > 0 && bytes > 0; keys-- {
		l := b.luggage[0]
		if size, more := b.unpackNext(l); more {
			bytes -= size
			continue
		}
		b.luggage = b.luggage[1:]
		if l.isStripped {
			b.report(Event{Kind: EventAlarm, Err: errStripped})
		}
		b.report(Event{Kind: EventWritesReplayed, Attrs: []slog.Attr{slog.Int("keys", l.written)}})
	}
	return len(b.luggage) == 0
}

// unpackMore goes on with the luggage in the next step, if there is some to write.
func (b *boot) unpackMore() (more bool) {
	if !b.unpacking || b.stopped {
		return false
	}
	b.unpacking = false
	b.advance()
	return b.unpacking
}

// unpackNext writes one thing of a luggage, and returns its size.
func (b *boot) unpackNext(l *luggage) (size int, more bool) {
	switch {
	case !l.Opened:
		l.Opened = true
		b.unpackCatalogue(l)
	case len(l.keys) > 0:
		if l.isNews() {
			size = b.unpackKey(l, l.parts[0], l.keys[0])
		}
		if l.keys = l.keys[1:]; len(l.keys) == 0 {
			l.parts = l.parts[1:]
		}
	case len(l.parts) > 0:
		l.parts[0].look(func(r *replica.Replica) { l.keys = r.Keys("", math.MaxInt) })
		if len(l.keys) == 0 {
			l.parts = l.parts[1:]
		}
	case len(l.tables) > 0:
		l.parts, l.tables = l.tables[0].parts[:], l.tables[1:]
	default:
		return 0, false
	}
	return size, true
}

// isNews says whether the next key is still to be written, and counts it: their order is the same after a start from disc.
func (l *luggage) isNews() bool {
	if !l.onDisc[l.parts[0]] {
		return true
	}
	if l.skip > 0 {
		l.skip--
		return false
	}
	l.Written++
	return true
}

// unpackKey writes the versions of a key beside those that stand.
func (b *boot) unpackKey(l *luggage, from *partition, key string) (size int) {
	t, err := b.space.table(from.id.Table)
	if err != nil {
		return 0 // dropped by others in this moment
	}
	versions := b.understood(l, from.versions(key))
	p := t.partition(key)
	again := replica.Reissued{Key: key}
	p.change(func(r *replica.Replica) {
		if again.Dots = r.Bring(key, versions); t.options.Local {
			leaveNothing(r)
		}
	})
	l.written++
	if len(again.Dots) > 0 {
		b.closing.madeAgain(p, []replica.Reissued{again})
	}
	for _, v := range versions {
		size += len(v.Value)
	}
	return size + len(key)
}

// understood returns the versions of a key that has not ended, without their moments where some member could not read these.
func (b *boot) understood(l *luggage, versions []replica.Version) []replica.Version {
	if !slices.ContainsFunc(versions, func(v replica.Version) bool { return !v.Ends.IsNever() }) {
		return versions
	}
	if versions = slices.Clone(b.living(versions)); b.members.leastRelease() < releaseFour {
		for i := range versions {
			versions[i].Ends, l.isStripped = replica.Instant{}, true
		}
	}
	return versions
}

// unpackCatalogue writes the tables, the modules and the handlers that the others do not have.
func (b *boot) unpackCatalogue(l *luggage) {
	there := map[string]bool{}
	for _, t := range b.space.sortedTables() {
		there[t.name] = true
	}
	b.unpackPlugins(l)
	for _, t := range l.tables {
		o := t.options
		if (o.Order != "" || o.TTL != "") && b.members.leastRelease() < releaseFour {
			o.Order, o.TTL, l.isStripped = "", "", true
		}
		hasKeys := slices.ContainsFunc(t.parts[:], (*partition).hasKeys)
		_, events, err := b.createRecord(t.name, func(held []replica.Version) ([]byte, error) { return b.carriedCreation(held, o, hasKeys) })
		if !errors.Is(err, errAsItIs) {
			b.reportWritten(events, err)
		}
		if !there[t.name] {
			b.unpackHandlers(l, t)
		}
	}
}

// unpackPlugins writes the modules and plugins that the others do not have.
func (b *boot) unpackPlugins(l *luggage) {
	for _, prefix := range []string{catalogue.KeyModule, catalogue.KeyPlugin} {
		for key, versions := range l.catalogue.Prefix(prefix) {
			b.unpackRecord(key, func(held []replica.Version) ([]byte, error) {
				if len(held) > 0 {
					return nil, errAsItIs
				}
				return versions[len(versions)-1].Value, nil
			})
		}
	}
}

// unpackHandlers activates for a table what was activated for it, the shadow too.
func (b *boot) unpackHandlers(l *luggage, was *table) {
	t, err := b.space.table(was.name)
	if err != nil {
		return
	}
	write := func(key string, record any) {
		b.unpackRecord(key, func([]replica.Version) ([]byte, error) { return b.codec.Encode(record), nil })
	}
	if e, ok := l.facts.Handlers[was.name]; ok && e.Active.TableEpoch == was.epoch {
		write(catalogue.KeyHandler+t.name, e.At(t.epoch))
	}
	if w, ok := l.facts.Shadows[was.name]; ok && w.TableEpoch == was.epoch {
		w.TableEpoch = t.epoch
		write(catalogue.KeyShadow+t.name, w)
	}
}

// unpackRecord writes a record of the catalogue as decide says.
func (b *boot) unpackRecord(key string, decide decision) {
	_, events, err := b.decideCatalogue(key, b.stamp(), decide)
	if !errors.Is(err, errAsItIs) {
		b.reportWritten(events, err)
	}
}
