package catalogue

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/record"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
)

// Facts is what the catalogue says. Whoever shares it guards it.
type Facts struct {
	codec          record.Codec
	Tables         map[string]TableFact
	created        map[string]TableFact     // what Tables would say if nothing was altered
	altered        map[string]Altered       // by option and table
	storageChanges map[string]StorageChange // by table
	Handlers       map[string]Handlers
	Shadows        map[string]Handler
	Plugins        map[string]Plugin // by catalogue key
	Quarantines    map[string]Quarantine
	Members        map[string]Member
	Releases       map[string]Release // by the member's name
	Discs          map[string]Disk    // by the member's name
	Seals          map[clock.Actor]Retirement
	Dropped        uint64 // see [Dropped]
	// Censuses are by catalogue key, and Taken has the names that are in any of them.
	Censuses map[string]TableDirectory
	Taken    map[string]bool
	renamed  map[string]Renamed // by table
	// Told are seals that a member has told of and the catalogue here does not know yet.
	Told map[clock.Actor]ReportedRetirement
	// Secrets authenticate tokens; the first makes them.
	Secrets [][]byte
	// Complete says whether all bytes of a module are here, by SHA-256, of those that were asked
	// for since their bytes have changed.
	Complete map[string]bool
	// Version counts the changes; Judging those that may change what becomes of conflicts; Modules
	// those of modules' bytes.
	Version, Judging, Modules uint64
}

// NewFacts is what an empty catalogue says.
func NewFacts() *Facts {
	return &Facts{
		codec:          record.NewCodec(),
		Tables:         map[string]TableFact{},
		created:        map[string]TableFact{},
		altered:        map[string]Altered{},
		storageChanges: map[string]StorageChange{},
		Handlers:       map[string]Handlers{},
		Shadows:        map[string]Handler{},
		Plugins:        map[string]Plugin{},
		Quarantines:    map[string]Quarantine{},
		Members:        map[string]Member{},
		Releases:       map[string]Release{},
		Discs:          map[string]Disk{},
		Seals:          map[clock.Actor]Retirement{},
		Censuses:       map[string]TableDirectory{},
		Taken:          map[string]bool{},
		renamed:        map[string]Renamed{},
		Told:           map[clock.Actor]ReportedRetirement{},
		Complete:       map[string]bool{},
	}
}

// Learn derives what the siblings of one catalogue key say. Of a table it returns the name, and
// whether it turns out now that two sides of a split wanted different options.
func (f *Facts) Learn(key string, versions []replica.Version) (table string, differ bool) {
	f.count(key)
	rest := key[min(2, len(key)):]
	switch key[:min(2, len(key))] {
	case KeyTable:
		return rest, f.learnTable(rest, versions)
	case KeyAltered:
		return f.learnAltered(rest, versions), false
	case KeyHandler:
		f.learnHandler(rest, versions)
	case KeyShadow:
		put(f.Shadows, rest, versions, f.codec, laterHandler)
	case KeyPlugin:
		delete(f.Plugins, key)
		if p, found := PluginOf(f.codec, versions); found {
			f.Plugins[key] = p
		}
	case KeyQuarantine:
		put(f.Quarantines, key, versions, f.codec, func(a, b Quarantine) bool { return a.Restart && !b.Restart })
	case KeySecret:
		f.Secrets = nil
		for _, v := range versions {
			f.Secrets = append(f.Secrets, v.Value)
		}
	case KeyRetirement:
		f.learnRetirement(rest, versions)
	case KeyMember:
		put(f.Members, rest, versions, f.codec, latest)
	case KeyRetirementHorizon:
		f.Dropped = RetirementHorizonOf(f.codec, versions)
	case KeyRelease:
		put(f.Releases, rest, versions, f.codec, latest)
	case KeyDisk:
		put(f.Discs, rest, versions, f.codec, latest)
	case KeyTableDirectory:
		f.learnTableDirectory(key, versions)
	case KeyRenamed:
		f.learnRenamed(rest, versions)
	}
	return "", false
}

// count notes that a record has changed.
func (f *Facts) count(key string) {
	f.Version++
	if key != "" && strings.Contains("thwpqa", key[:1]) {
		f.Judging++
	}
	if chunk, ok := strings.CutPrefix(key, KeyModule); ok {
		sha, _, _ := strings.Cut(chunk, "/")
		delete(f.Complete, sha)
		f.Modules++
	}
}

// latest prefers no record to a later one, see put.
func latest[T any](T, T) bool { return false }

// learnRetirement keeps what holds of a dead incarnation. One that cannot be read was written by a newer
// node.
func (f *Facts) learnRetirement(actor string, versions []replica.Version) {
	a, err := clock.ParseActor(actor)
	if err != nil {
		return
	}
	delete(f.Seals, a)
	if rec, found := RetirementOf(f.codec, versions); found {
		f.Seals[a] = rec
	}
}

// put stores the best of the records, or nothing when there is none. Versions ascend by stamp: of
// equals the latest stays.
func put[K comparable, T any](to map[K]T, key K, versions []replica.Version, c record.Codec, better func(winner, other T) bool) {
	delete(to, key)
	for _, v := range versions {
		r, err := record.Decode[T](c, v.Value)
		if err != nil {
			continue // written by a newer node; its meaning is unknown here
		}
		if winner, ok := to[key]; ok && better(winner, r) {
			continue
		}
		to[key] = r
	}
}

// TableOf picks the record that holds: the highest epoch (a drop wins over what it did not see); in
// it, existing wins over dropped; of two creations the earliest stamp. The versions ascend by
// stamp.
func TableOf(c record.Codec, versions []replica.Version) (winner TableFact, found bool) {
	for _, v := range versions {
		r, err := record.Decode[Table](c, v.Value)
		if err != nil {
			continue
		}
		r.Options.Deletes = cmp.Or(r.Options.Deletes, kv.HiddenDeletes) // written by an older node
		switch {
		case !found || r.Epoch > winner.Epoch || r.Epoch == winner.Epoch && r.Live && !winner.Live:
			winner, found = TableFact{Table: r}, true
		case r.Epoch == winner.Epoch && r.Live && r.Options != winner.Options && !slices.Contains(winner.Rejected, r.Options):
			winner.Rejected = append(winner.Rejected, r.Options)
		}
	}
	return winner, found
}

// learnTable keeps what holds of a table, and says whether it turns out now that two sides of a
// split wanted different options.
func (f *Facts) learnTable(name string, versions []replica.Version) (differ bool) {
	winner, found := TableOf(f.codec, versions)
	before := f.created[name]
	if f.created[name] = winner; !found {
		delete(f.created, name)
	}
	f.alter(name)
	return len(winner.Rejected) > len(before.Rejected)
}

// SortedPlugins returns the installed modules, earliest first; those of one name in the order of
// their installation.
func (f *Facts) SortedPlugins() []Plugin {
	first := map[string]uint64{}
	for _, p := range f.Plugins {
		if at, ok := first[p.Name]; !ok || p.Time < at {
			first[p.Name] = p.Time
		}
	}
	return slices.SortedFunc(maps.Values(f.Plugins), func(a, b Plugin) int {
		return cmp.Or(cmp.Compare(first[a.Name], first[b.Name]), strings.Compare(a.Name, b.Name), compareInstalled(a, b))
	})
}

// ReleaseOf is what a known member understands, as the catalogue says.
func (f *Facts) ReleaseOf(m Member) kv.Release {
	if r, ok := f.Releases[m.Name]; ok && r.Actor == m.Actor {
		return r.Release
	}
	return FirstRelease
}

// HasDisc says whether a known member keeps tables on a disc, as the catalogue says.
func (f *Facts) HasDisc(m Member) bool {
	d, ok := f.Discs[m.Name]
	return ok && d.Actor == m.Actor
}
