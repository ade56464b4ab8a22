package kinds

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// NormalizeEventual checks the options of a table that the engine keeps, and fills in their defaults.
func NormalizeEventual(o kv.TableOptions, table string) (kv.TableOptions, error) {
	if o.Consistency != "" && o.Consistency != kv.Eventual {
		return o, fmt.Errorf("%w: consistency %.40q: an engine has only tables that are %s", kv.ErrBadOption, o.Consistency, kv.Eventual)
	}
	if err := cmp.Or(Eventual.CheckExcluded(o), Redis.checkIfSelected(o), checkOldWrites(o)); err != nil {
		return o, err
	}
	o, err := normalizeOwned(o)
	if err != nil {
		return o, err
	}
	if o.Schema, err = compactSchema(o.Schema); err != nil {
		return o, err
	}
	o.Consistency, o.Merge, o.HandlerConfig, o.RefuseOldWrites, o.Storage = "", "", nil, false, o.Storage.Canonical()
	o.Removals = ""
	if o.Type == kv.Redis {
		o.Deletes, o.Unresolved = kv.VisibleDeletes, kv.LWW
	}
	o.Type, o.Ack = cmp.Or(o.Type, kv.Set), cmp.Or(o.Ack, kv.AckAll)
	o.Unresolved, o.Deletes = cmp.Or(o.Unresolved, kv.Keep), cmp.Or(o.Deletes, kv.HiddenDeletes)
	named := o // the default handler does not count as one that a content table asks for
	if o.Handler = cmp.Or(o.Handler, table); o.Handler == table {
		named.Handler = ""
	}
	// The checks have different error codes, so their order decides which one a request with two mistakes gets.
	err = cmp.Or(Eventual.checkValues(o, "type", "ack", "storage", "ttl", "copies"), Content.checkIfSelected(named),
		Eventual.checkValues(o, "evict", "unresolved", "deletes", "sync"), Eventual.checkValues(o), Local.checkIfSelected(o))
	if ttl, _ := o.TTL.Duration(); err == nil && o.TTL != "" {
		o.TTL = kv.TTLOf(ttl)
	}
	if period, _ := o.History.Duration(); err == nil && o.History != "" {
		o.History = kv.TTLOf(period)
	}
	o.Documents, o.IfNotExists = false, false
	return o, err
}

func normalizeOwned(o kv.TableOptions) (kv.TableOptions, error) {
	if o.Owned == "" {
		return o, nil
	}
	grace, err := o.Owned.Duration()
	if err != nil {
		return o, err
	}
	if o.Type = cmp.Or(o.Type, kv.OrderedSet); grace != kv.Forever {
		o.Owned = kv.Grace(kv.TTLOf(grace))
	}
	return o, Owned.CheckExcluded(o)
}

// AlterEventual returns the options, without defaults, that a table of the engine has after the fields of
// change that are not zero have been applied.
func AlterEventual(o, change kv.TableOptions, table string) (kv.TableOptions, error) {
	if err := cmp.Or(CheckAlteration(change), checkFixed(o, change), checkOldWrites(change)); err != nil {
		return o, err
	}
	o.AcceptOldWrites = o.AcceptOldWrites && !change.RefuseOldWrites
	if o.Storage = cmp.Or(change.Storage, o.Storage, kv.InMemory); o.Storage == kv.InMemory {
		o.Sync = ""
	}
	for _, option := range options {
		if option.IsStored() && option.IsSet(change) {
			option.assign(&o, &change)
		}
	}
	o, err := normalizeMerged(o, table)
	return WithoutDefaults(o), err
}

// checkFixed refuses a change of an option that cannot be altered.
func checkFixed(o, change kv.TableOptions) error {
	switch {
	case change.Type != "" && change.Type != o.Type:
		return fmt.Errorf("%w: type %q: it stays what it was created with, %s: create another table, and copy the entries there", kv.ErrBadOption, change.Type, o.Type)
	case change.Local && !o.Local:
		return fmt.Errorf("%w: a table that is replicated stays so: create another one", kv.ErrBadOption)
	}
	for _, option := range options {
		isFixed := !option.IsAlterable && option.IsStored() && Eventual.Allows(option.Name)
		if isFixed && option.IsSet(change) && option.Get(change) != option.Get(o) {
			return fmt.Errorf("%w: %s is fixed when a table is created: create another table", kv.ErrBadOption, option.Name)
		}
	}
	if change.Copies != 0 && o.Copies == 0 {
		return fmt.Errorf("%w: a table cannot become a content table: create another one with --copies", kv.ErrBadOption)
	}
	return nil
}

// normalizeMerged is NormalizeEventual, but accepts a Redis table that has merged with a content table.
func normalizeMerged(o kv.TableOptions, table string) (kv.TableOptions, error) {
	if o.Type != kv.Redis || o.Copies == 0 {
		return NormalizeEventual(o, table)
	}
	asContent, asRedis := o, o
	asContent.Type, asRedis.Copies = kv.Set, 0
	o, err := NormalizeEventual(asContent, table)
	o.Type = kv.Redis
	return o, cmp.Or(err, Redis.CheckExcluded(asRedis))
}

// WithoutDefaults returns the options as the catalogue stores them. The options that level 1
// did not have are left empty if they have their default value.
func WithoutDefaults(o kv.TableOptions) kv.TableOptions {
	for _, option := range options {
		if option.implied != "" && option.Get(o) == option.implied {
			option.Set(&o, "")
		}
	}
	return o
}

// MatchedTo returns the options that creating an existing table again asks for, in a form that is equal to
// the table's if they match. An empty storage matches any, and so does an empty option that is stored
// without its default. Two sync options match if they have the same delay. A table still matches after a
// restore has set AcceptOldWrites.
func MatchedTo(asked, existing kv.TableOptions) kv.TableOptions {
	switch asked.Storage {
	case "":
		asked.Storage = existing.Storage
	case kv.InMemory:
		asked.Storage = ""
	case kv.OnDisk:
	}
	asked.AcceptOldWrites = asked.AcceptOldWrites || existing.AcceptOldWrites
	if asked.Sync.Patience() == existing.Sync.Patience() {
		asked.Sync = existing.Sync
	}
	for _, option := range options {
		if option.implied != "" && !option.IsSet(asked) {
			option.assign(&asked, &existing)
		}
	}
	return WithoutDefaults(asked)
}

// DescribeDifferences lists the options in which two tables of the engine differ, with both values.
func DescribeDifferences(o, others kv.TableOptions) string {
	o.Storage, others.Storage = kv.Storage(StorageName(o.Storage)), kv.Storage(StorageName(others.Storage))
	var out []string
	for _, option := range options {
		unset := cmp.Or(option.implied, [...]string{Text: "no", Boolean: "false", Number: "0", Compound: "no"}[option.Form])
		if ours, theirs := cmp.Or(option.Get(o), unset), cmp.Or(option.Get(others), unset); ours != theirs {
			out = append(out, fmt.Sprintf("%s=%.128s, not %.128s", option.Name, ours, theirs))
		}
	}
	return strings.Join(out, "; ")
}
