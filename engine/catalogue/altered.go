package catalogue

import (
	"strings"

	"github.com/kvnode/kvnode/engine/record"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
)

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

func options() []option {
	return []option{
		{"ack", func(o kv.TableOptions) string { return string(o.Ack) }, func(o *kv.TableOptions, v string) { o.Ack = kv.AckLevel(v) }},
		{"unresolved", func(o kv.TableOptions) string { return string(o.Unresolved) }, func(o *kv.TableOptions, v string) { o.Unresolved = kv.Policy(v) }},
		{"deletes", func(o kv.TableOptions) string { return string(o.Deletes) }, func(o *kv.TableOptions, v string) { o.Deletes = kv.Deletes(v) }},
		{"handler", func(o kv.TableOptions) string { return o.Handler }, func(o *kv.TableOptions, v string) { o.Handler = v }},
		{"sync", func(o kv.TableOptions) string { return string(o.Sync) }, func(o *kv.TableOptions, v string) { o.Sync = kv.Sync(v) }},
		{"order", func(o kv.TableOptions) string { return string(o.Order) }, func(o *kv.TableOptions, v string) { o.Order = kv.Order(v) }},
		{"ttl", func(o kv.TableOptions) string { return string(o.TTL) }, func(o *kv.TableOptions, v string) { o.TTL = kv.TTL(v) }},
	}
}

// Differences returns, by name, the alterable options in which wanted differs from is. Storage is
// not included; see StorageChange. A table that moves to disk always gets its sync option, because
// otherwise a value from an earlier period on disk would apply again.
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
			o.set(&fact.Options, a.Value)
		}
	}
	f.Tables[table] = fact.withStorageChange(f.storageChanges[table])
}
