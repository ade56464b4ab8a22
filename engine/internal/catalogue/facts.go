package catalogue

import (
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/kv"
)

// Facts is the current state of the cluster as derived from the catalogue's records. It is not safe
// for concurrent use.
type Facts struct {
	codec          record.Codec
	Tables         map[string]TableFact
	created        map[string]TableFact        // Tables without alterations
	altered        map[string]Altered          // by option and table
	storageChanges map[string]StorageChange    // by table
	indexes        map[string]map[string]Index // by table and field
	Handlers       map[string]Handlers
	Shadows        map[string]Handler
	Plugins        map[string]Plugin // by catalogue key
	Quarantines    map[string]Quarantine
	Members        map[string]Member
	Releases       map[string]Release    // by member name
	Discs          map[string]Disk       // by member name
	Sites          map[string]Site       // by member name
	Disposables    map[string]Disposable // by member name
	Absences       map[string]Absence    // by member name
	Forgotten      map[string]Forgotten  // by member name
	Meetings       map[string]Meeting    // by catalogue key
	// allLevels and allDisks include the siblings that lose in Releases and Discs. The winner among a
	// name's member records may be of any of their incarnations.
	allLevels map[string][]Release
	allDisks  map[string][]Disk
	Seals     map[clock.Actor]Retirement
	Authors   map[clock.Actor]Authors
	Dropped   uint64 // the retirement horizon; see [RetirementHorizon]
	// Censuses holds the table directories by catalogue key, and Taken the names of all strong
	// tables in them.
	Censuses map[string]TableDirectory
	Taken    map[string]bool
	renamed  map[string]Renamed // by table
	Stagings map[string]Staging // by catalogue key
	Erasures Erasures
	// Markers holds the markers of references, sorted, and Placements the members' records by name.
	Markers    []string
	Placements map[string]Placement
	// Told holds retirements that a member has reported ahead of their replication to this
	// catalogue.
	Told map[clock.Actor]ReportedRetirement
	// Secrets are the keys that authenticate causal contexts and other tokens. New tokens use the
	// first.
	Secrets [][]byte
	// Complete caches, by SHA-256, whether all chunks of a module are present. An entry is dropped
	// when a chunk changes.
	Complete map[string]bool
	// Version counts all changes, Judging those that may affect conflict resolution, and Modules
	// those to module chunks.
	Version, Judging, Modules uint64
}

// NewFacts returns the facts of an empty catalogue.
func NewFacts() *Facts {
	return &Facts{
		codec:          record.NewCodec(),
		Tables:         map[string]TableFact{},
		created:        map[string]TableFact{},
		altered:        map[string]Altered{},
		storageChanges: map[string]StorageChange{},
		indexes:        map[string]map[string]Index{},
		Handlers:       map[string]Handlers{},
		Shadows:        map[string]Handler{},
		Plugins:        map[string]Plugin{},
		Quarantines:    map[string]Quarantine{},
		Members:        map[string]Member{},
		Releases:       map[string]Release{},
		Discs:          map[string]Disk{},
		Sites:          map[string]Site{},
		Disposables:    map[string]Disposable{},
		Absences:       map[string]Absence{},
		Forgotten:      map[string]Forgotten{},
		Meetings:       map[string]Meeting{},
		allLevels:      map[string][]Release{},
		allDisks:       map[string][]Disk{},
		Seals:          map[clock.Actor]Retirement{},
		Authors:        map[clock.Actor]Authors{},
		Censuses:       map[string]TableDirectory{},
		Taken:          map[string]bool{},
		renamed:        map[string]Renamed{},
		Stagings:       map[string]Staging{},
		Placements:     map[string]Placement{},
		Told:           map[clock.Actor]ReportedRetirement{},
		Complete:       map[string]bool{},
	}
}

// Learn updates the facts from the siblings of one catalogue key, which must be sorted by
// timestamp. If the key describes a table, it returns the table's name, and whether it has just
// turned out that two sides of a network split created it with different options.
func (f *Facts) Learn(key string, versions []replica.Version) (table string, differ bool) {
	f.count(key)
	rest := key[min(2, len(key)):]
	switch key[:min(2, len(key))] {
	case KeyTable:
		return rest, f.learnTable(rest, versions)
	case KeyAltered:
		return f.learnAltered(rest, versions), false
	case KeyIndex:
		return f.learnIndex(rest, versions), false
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
	case KeyAuthors:
		f.learnAuthors(rest, versions)
	case KeyMember:
		put(f.Members, rest, versions, f.codec, latest)
	case KeyRetirementHorizon:
		f.Dropped = RetirementHorizonOf(f.codec, versions)
	case KeyRelease:
		put(f.Releases, rest, versions, f.codec, latest)
		putAll(f.allLevels, rest, versions, f.codec)
	case KeyDisk:
		put(f.Discs, rest, versions, f.codec, latest)
		putAll(f.allDisks, rest, versions, f.codec)
	case KeyTableDirectory:
		f.learnTableDirectory(key, versions)
	case KeyRenamed:
		f.learnRenamed(rest, versions)
	case KeyStaging:
		put(f.Stagings, key, versions, f.codec, latest)
	case KeyErasure:
		f.Erasures.learn(f.codec, key, versions)
		f.Erasures.Version = f.Version
	case KeyMarker:
		f.learnMarker(versions)
	case KeyDisposable:
		put(f.Disposables, rest, versions, f.codec, latest)
	case KeyAbsence:
		put(f.Absences, rest, versions, f.codec, laterAbsence)
	case KeyForgotten:
		put(f.Forgotten, rest, versions, f.codec, latest)
	case KeyMeeting:
		put(f.Meetings, key, versions, f.codec, latest)
	case KeySite:
		put(f.Sites, rest, versions, f.codec, latest)
	case KeyPlacement:
		put(f.Placements, rest, versions, f.codec, latest)
	}
	return "", false
}

// count advances the change counters for a key.
func (f *Facts) count(key string) {
	f.Version++
	if key != "" && strings.Contains("thwpqaj", key[:1]) {
		f.Judging++
	}
	if chunk, ok := strings.CutPrefix(key, KeyModule); ok {
		sha, _, _ := strings.Cut(chunk, "/")
		delete(f.Complete, sha)
		f.Modules++
	}
}

// latest is the rule for put under which the latest record always wins.
func latest[T any](T, T) bool { return false }

// put stores the winner among the versions under key, or deletes the key if there is none. The
// versions are sorted by timestamp, and a later one wins unless better prefers the earlier.
func put[K comparable, T any](to map[K]T, key K, versions []replica.Version, c record.Codec, better func(winner, other T) bool) {
	delete(to, key)
	for _, v := range versions {
		r, err := record.Decode[T](c, v.Value)
		if err != nil {
			continue // written by a newer node
		}
		if winner, ok := to[key]; ok && better(winner, r) {
			continue
		}
		to[key] = r
	}
}

// putAll stores all the versions under key, or deletes the key if there are fewer than two.
func putAll[T any](to map[string][]T, key string, versions []replica.Version, c record.Codec) {
	delete(to, key)
	for _, v := range versions {
		if r, err := record.Decode[T](c, v.Value); err == nil && len(versions) > 1 {
			to[key] = append(to[key], r)
		}
	}
}

// ReleaseOf returns the level that a known member runs.
func (f *Facts) ReleaseOf(m Member) kv.Release {
	if r, ok := f.Releases[m.Name]; ok && r.Actor == m.Actor {
		return r.Release
	}
	for _, r := range f.allLevels[m.Name] {
		if r.Actor == m.Actor {
			return r.Release
		}
	}
	return FirstRelease
}

// HasDisc reports whether a known member stores tables on disk.
func (f *Facts) HasDisc(m Member) bool {
	d, ok := f.Discs[m.Name]
	return ok && d.Actor == m.Actor || slices.ContainsFunc(f.allDisks[m.Name], func(d Disk) bool { return d.Actor == m.Actor })
}
