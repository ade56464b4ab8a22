package table

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/features/schema"
	"github.com/kvnode/kvnode/internal/features/schema/keywords"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// plan works out how to make a table what 'table create --or-alter' describes. It sends no request, so
// a dry run and a real one decide alike, and a refusal comes before the first change.
type plan struct {
	// What the command line says.
	name    string
	asked   kv.TableOptions
	indexes []kv.Index

	// What the cluster has. current is zero if the table does not exist.
	current kv.TableInfo
	plugins []kv.PluginInfo
	status  kv.Status

	// wanted has the options that a new table would get, as TableInfo reports them.
	wanted kv.TableOptions
	// alteration has the fields that AlterTable must set.
	alteration kv.TableOptions
	added      []kv.Index
	dropped    []kv.Index
	changes    shell.Changes
	notes      []string
	// needsNewest says that the options need the plugin's newest module, and not the active one.
	needsNewest bool
}

func (p *plan) exists() bool { return p.current.Name != "" }

func (p *plan) notef(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

func (p *plan) decide() error {
	if !tablerules.IsName(p.name) {
		return kv.ErrBadTableName
	}
	if err := p.fillDefaults(); err != nil {
		return err
	}
	if err := p.checkFixed(); err != nil {
		return err
	}
	p.compareOptions()
	return cmp.Or(p.compareHandler(), p.compareIndexes())
}

func (p *plan) fillDefaults() error {
	base, err := kinds.ParseConsistency(p.asked)
	if err := cmp.Or(err, base.CheckIgnored(p.asked), kinds.Of(p.asked).CheckIgnored(p.asked)); err != nil {
		return err
	}
	if base == kinds.Strong {
		p.wanted = kinds.NormalizeStrong(p.asked, kv.TableOptions{})
		p.wanted.Consistency = kv.Strong
		p.wanted.Storage = cmp.Or(p.asked.Storage, p.current.Options.Storage) // the voters decide
		return cmp.Or(kinds.CheckStrong(p.asked), kinds.CheckSharded(p.wanted))
	}
	o := p.withHandlerOptions(kinds.WithPreset(p.asked))
	o.Schema = keywords.AssertingFormats(o.Schema, p.current.Options.Schema)
	if o.Storage == "" {
		o.Storage = p.defaultStorage()
	}
	if o, err = kinds.NormalizeEventual(o, p.name); err != nil {
		return err
	}
	isLeftOpen := !p.asked.AcceptOldWrites && !p.asked.RefuseOldWrites
	if isLeftOpen && p.current.Options.AcceptOldWrites {
		o.AcceptOldWrites = true
		p.notef("--accept-old-writes stays on, because devices need it after a restore: to turn it off, add --refuse-old-writes")
	}
	p.wanted = kinds.WithoutDefaults(o)
	return cmp.Or(schema.Verify(o.Schema), keywords.Check(o.Schema, p.current.Options.Schema))
}

func (p *plan) defaultStorage() kv.Storage {
	hasDisk := slices.ContainsFunc(p.status.Members, func(m kv.Member) bool { return m.Disc })
	switch {
	case p.exists():
		return cmp.Or(p.current.Options.Storage, kv.InMemory)
	case hasDisk && kinds.Has(p.asked, kinds.References):
		return kv.OnDisk
	case p.asked.Evict != "" && p.asked.Evict != kv.NoEviction && p.asked.Sync == "":
		return "" // the node decides, by whether it was started with --storage
	}
	return p.status.DefaultStorage
}

// checkFixed refuses a difference in what only a new table can choose.
func (p *plan) checkFixed() error {
	has, wanted := p.current.Options, p.wanted
	if !p.exists() {
		p.changes.Add("kind", "", kinds.Of(wanted).String())
		return nil
	}
	var fixed shell.Changes
	fixed.Add("kind", kinds.Of(has).String(), kinds.Of(wanted).String())
	fixed.Add("key-group-separator", has.Shards.Separator, wanted.Shards.Separator)
	for _, option := range kinds.Options() {
		isFixed := !option.IsAlterable || option.Name == "storage" && kinds.Has(has, kinds.Linearizable)
		if isFixed && option.IsStored() {
			fixed.Add(option.Flag(), option.Shown(has), option.Shown(wanted))
		}
	}
	if len(fixed.List) == 0 {
		return nil
	}
	c := fixed.List[0]
	return &shell.KeyError{
		Step: "nothing was changed",
		Hint: "keep that option as it is, or create another table and fill it with 'kvnode table copy'",
		Err:  fmt.Errorf("%w: its %s cannot be altered from %s to %s", kv.ErrTableExists, c.What, cmp.Or(c.From, "none"), cmp.Or(c.To, "none")),
	}
}

func (p *plan) compareOptions() {
	for _, option := range kinds.Options() {
		if option.IsStored() && option.Form != kinds.Compound && option.Name != "handler" {
			p.compareOption(option)
		}
	}
	if kinds.Has(p.wanted, kinds.KeyRanges) {
		p.compareShards()
	}
}

func (p *plan) compareOption(option kinds.Option) {
	from, to := option.Shown(p.current.Options), option.Shown(p.wanted)
	switch {
	case !p.exists():
		if option.IsSet(p.wanted) {
			p.changes.Add(option.Flag(), "", to)
		}
		return
	case from == to:
		return
	case option.IsSet(p.wanted):
		option.Set(&p.alteration, option.Get(p.wanted))
	case option.Name == "accept_old_writes":
		p.alteration.RefuseOldWrites = true
	case option.Name == "sync" && to == "":
		// The move to memory clears it.
	default:
		option.Set(&p.alteration, option.DefaultText) // an empty value would leave it unchanged
	}
	p.changes.AddWithLoss(option.Flag(), from, to, p.lossBy(option.Name))
}

func (p *plan) compareShards() {
	from, to := shardRows(p.current.Options.Shards), shardRows(p.wanted.Shards)
	for i, row := range to {
		switch {
		case !p.exists():
			p.changes.Add(row.flag, "", row.value)
		case from[i] != row:
			p.changes.Add(row.flag, from[i].value, row.value)
			p.alteration.Shards = p.wanted.Shards
		}
	}
}

// lossBy says which data the change of an option puts at risk, if any.
func (p *plan) lossBy(option string) string {
	// The other nodes have keys of their own in a local table.
	mayHaveData := p.current.Keys > 0 || p.current.History.Edits > 0 || kinds.Has(p.wanted, kinds.Unreplicated)
	switch {
	case !mayHaveData:
		return ""
	case option == "storage" && p.wanted.Storage != kv.OnDisk:
		return "removes the keys from the disks"
	case option == "evict" && p.wanted.Evict != "":
		return "deletes keys whenever memory is short"
	case option == "history" && kinds.HasHistory(p.current.Options):
		had, _ := p.current.Options.History.Duration() // both are valid
		wanted, _ := p.wanted.History.Duration()
		if !kinds.HasHistory(p.wanted) || wanted < had {
			return "deletes edits from the history"
		}
	}
	return ""
}

// alterations splits the alteration into requests. A table cannot evict keys while it is three-way, so
// eviction stops before the merge mode changes, and starts after it.
func (p *plan) alterations() []kv.TableOptions {
	others, eviction := p.alteration, kv.TableOptions{Evict: p.alteration.Evict}
	others.Evict = ""
	all := []kv.TableOptions{others, eviction}
	if eviction.Evict == kv.NoEviction {
		slices.Reverse(all)
	}
	return slices.DeleteFunc(all, func(o kv.TableOptions) bool { return o == kv.TableOptions{} })
}
