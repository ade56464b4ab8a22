package catalogue

import (
	"cmp"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Table records that a table exists (Live) or has been dropped. Epoch counts the drops.
type Table struct {
	_       struct{} `cbor:",toarray"`
	Epoch   uint64
	Live    bool
	Options kv.TableOptions
}

// TableFact is the winning Table record, with the options that lost if both sides of a network
// split created the table.
type TableFact struct {
	Table
	Rejected []kv.TableOptions
	Shift    StorageChange // zero if the storage was never altered
}

// TableOf picks the winning table record from versions sorted by timestamp. The highest epoch wins,
// so a drop beats a creation that it has not seen. Within an epoch, a live table beats a dropped
// one, and the earliest creation beats later ones.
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
	return winner.withRedis().withContent().withAgreedEviction(), found
}

// learnTable applies a table record and reports whether it reveals a new concurrent creation with
// different options.
func (f *Facts) learnTable(name string, versions []replica.Version) (differ bool) {
	winner, found := TableOf(f.codec, versions)
	before := f.created[name]
	if f.created[name] = winner; !found {
		delete(f.created, name)
	}
	f.alter(name)
	return len(winner.Rejected) > len(before.Rejected)
}

// Altered records the new value of one table option. Each option has its own record, so if both
// sides of a network split alter a table, all their changes apply; for the same option, the later
// value wins.
type Altered struct {
	_     struct{} `cbor:",toarray"`
	Epoch uint64   // of the table
	Value string
}

// KeyOfAltered returns the catalogue key of a table's Altered record for an option.
func KeyOfAltered(table, option string) string { return KeyAltered + option + "/" + table }

// option is a table option that can be altered.
type option struct {
	name string
	get  func(o kv.TableOptions) string
	set  func(o *kv.TableOptions, value string)
}

// options returns the options that have Altered records.
func options() (all []option) {
	for _, o := range kinds.Options() {
		switch {
		case !o.IsAlterable, !o.IsStored(), o.Form == kinds.Compound, o.Name == storageOption:
		case o.Name == "ttl":
			all = append(all, ttlOption("ttl", false), ttlOption("redis-ttl", true))
		case o.Name == "copies":
			all = append(all, copiesOption())
		default:
			all = append(all, option{o.Name, o.Get, o.Set})
		}
	}
	return all
}

// Differences returns, by name, the alterable options in wanted that differ from the current
// options, is. Storage is not included; see StorageChange. For a table that moves to disk the sync
// option is always included, because otherwise a value from an earlier period on disk would apply
// again.
func Differences(is, wanted kv.TableOptions) map[string]string {
	out := map[string]string{}
	for _, o := range options() {
		if o.get(is) != o.get(wanted) || o.name == "sync" && is.Storage != kv.OnDisk && wanted.Storage == kv.OnDisk {
			out[o.name] = o.get(wanted)
		}
	}
	return out
}

// AlteredKeys returns the keys of a table's Altered and StorageChange records.
func (f *Facts) AlteredKeys(table string) (keys []string) {
	for _, o := range options() {
		if _, altered := f.altered[o.name+"/"+table]; altered {
			keys = append(keys, KeyOfAltered(table, o.name))
		}
	}
	if _, isCleared := f.altered[HistoryCleared+"/"+table]; isCleared {
		keys = append(keys, KeyOfAltered(table, HistoryCleared))
	}
	if _, changed := f.storageChanges[table]; changed {
		keys = append(keys, KeyOfStorageChange(table))
	}
	return keys
}

// AlteredEpoch returns the highest table epoch among the versions of an Altered or StorageChange
// record.
func AlteredEpoch(c record.Codec, versions []replica.Version) uint64 {
	epoch := StorageChangeOf(c, versions).Epoch
	for _, v := range versions {
		if a, err := record.Decode[Altered](c, v.Value); err == nil {
			epoch = max(epoch, a.Epoch)
		}
	}
	return epoch
}

// learnAltered applies an Altered or StorageChange record and returns the name of its table.
func (f *Facts) learnAltered(key string, versions []replica.Version) (table string) {
	name, table, _ := strings.Cut(key, "/")
	switch {
	case name != storageOption:
		put(f.altered, key, versions, f.codec, func(winner, other Altered) bool { return winner.Epoch > other.Epoch })
	case len(versions) == 0:
		delete(f.storageChanges, table)
	default:
		f.storageChanges[table] = StorageChangeOf(f.codec, versions)
	}
	f.alter(table)
	return table
}

// alter recomputes a table's entry in Tables from its creation record and its alterations.
func (f *Facts) alter(table string) {
	fact, created := f.created[table]
	if !created {
		delete(f.Tables, table)
		return
	}
	for _, o := range options() {
		if a, altered := f.altered[o.name+"/"+table]; altered && a.Epoch == fact.Epoch {
			if o.name == evictOption {
				a.Value = string(fact.alteredEviction(a.Value))
			}
			o.set(&fact.Options, a.Value)
		}
	}
	if kinds.Has(fact.Options, kinds.NoHandler) {
		fact.Options.Handler = table // it may have merged with a table that named one
	}
	if kinds.Has(fact.Options, kinds.References|kinds.OwnedKeys) {
		fact.Options.Evict = "" // or with one that was made a cache
	}
	if kinds.Has(fact.Options, kinds.References) {
		fact.Options.Scope = "" // or with one whose scope was the site
	}
	if fact = fact.withRedis(); !kinds.IsPlain(fact.Options) {
		fact.Options.Schema = "" // or with one that had a schema
	}
	f.Tables[table] = fact.withStorageChange(f.storageChanges[table])
}

// storageOption is the option whose record is a StorageChange instead of an Altered.
const storageOption = "storage"

// StorageChange records the latest move of a table between memory and disk.
type StorageChange struct {
	_     struct{} `cbor:",toarray"`
	Epoch uint64   // of the table
	// Stamp is the time of the change. It is greater than that of the previous change, and never 0.
	Stamp uint64
	Stage Stage
}

// Stage is the progress of a table's move from memory to disk.
type Stage int

const (
	// InMemory means that no member stores the table on disk.
	InMemory Stage = iota
	// ToDisk means that members are writing the table to disk, while its options still say memory.
	ToDisk
	// OnDisk means that all connected members have written it.
	OnDisk
)

// KeyOfStorageChange returns the catalogue key of a table's StorageChange record.
func KeyOfStorageChange(table string) string { return KeyOfAltered(table, storageOption) }

// StorageChangeOf picks the winning record: the latest change at its furthest stage. It returns the
// zero value if there is none.
func StorageChangeOf(c record.Codec, versions []replica.Version) (winner StorageChange) {
	for _, v := range versions {
		r, err := record.Decode[StorageChange](c, v.Value)
		if err == nil && cmp.Or(cmp.Compare(r.Epoch, winner.Epoch), cmp.Compare(r.Stamp, winner.Stamp), cmp.Compare(r.Stage, winner.Stage)) > 0 {
			winner = r
		}
	}
	return winner
}

// IsKept reports whether members that have a disk write the table to it.
func (f TableFact) IsKept() bool { return f.Options.Storage == kv.OnDisk || f.Shift.Stage == ToDisk }

// withStorageChange returns the table with the change applied. A table in memory has no sync
// option, even if the other side of a network split set one.
func (f TableFact) withStorageChange(t StorageChange) TableFact {
	if t.Stamp != 0 && t.Epoch == f.Epoch {
		if f.Shift, f.Options.Storage = t, ""; t.Stage == OnDisk {
			f.Options.Storage = kv.OnDisk
		}
	}
	if f.Options.Storage != kv.OnDisk {
		f.Options.Sync = ""
	}
	return f
}
