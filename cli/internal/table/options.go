package table

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/features/schema/keywords"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// unchanged is the default of every flag of 'table alter'.
const unchanged = "unchanged"

// describeKinds returns the description of 'table create', which lists the kinds.
func describeKinds() string {
	var text strings.Builder
	text.WriteString("Most tables need one of these:\n" +
		"  --documents           JSON that people edit, merged field by field\n" +
		"  --handler PLUGIN      any values, merged by your own handler\n" +
		"  --consistency strong  transactions, and no conflicts\n\n")
	text.WriteString("A table's kind is permanent. To change it later, copy the keys to a new table with 'kvnode table copy'.")
	for _, kind := range kinds.All() {
		if kind == kind.Base() {
			fmt.Fprintf(&text, "\n\nThe kinds of %s table, and the flags that select them:", kind)
		}
		fmt.Fprintf(&text, "\n  %-13s %s\n  %-13s %s", kind, cmp.Or(kind.Flags(), "(no flag)"), "", kind.Summary())
	}
	return text.String()
}

// optionFlags returns the flags of 'table create' or 'table alter'. Those of all kinds come first, and the
// others are grouped by kind.
func optionFlags(isAlter bool) []cli.Flag {
	var common []cli.Flag
	byKind := make([][]cli.Flag, len(kinds.All()))
	for _, option := range kinds.Options() {
		flags := flagsOf(option, isAlter)
		kind, isOfOneKind := kindWith(option)
		if !isOfOneKind {
			common = append(common, flags...)
			continue
		}
		for _, flag := range flags {
			setCategory(flag, "For "+kind.String()+" tables")
		}
		byKind[kind] = append(byKind[kind], flags...)
	}
	return append(common, slices.Concat(byKind...)...)
}

// kindWith returns the kind under which the help lists an option: the only one that it selects, or else
// the only one of Eventual and Strong that allows it.
func kindWith(option kinds.Option) (_ kinds.Kind, ok bool) {
	selected := slices.DeleteFunc(kinds.All(), func(kind kinds.Kind) bool {
		return !slices.Contains(strings.Fields(kind.Flags()), "--"+option.Flag())
	})
	switch isEventual, isStrong := kinds.Eventual.Allows(option.Name), kinds.Strong.Allows(option.Name); {
	case len(selected) == 1:
		return selected[0], true
	case isEventual:
		return kinds.Eventual, !isStrong
	default:
		return kinds.Strong, true
	}
}

func setCategory(flag cli.Flag, category string) {
	switch flag := flag.(type) {
	case *cli.StringFlag:
		flag.Category = category
	case *cli.BoolFlag:
		flag.Category = category
	case *cli.IntFlag:
		flag.Category = category
	}
}

// flagsOf returns the flags that set an option.
func flagsOf(option kinds.Option, isAlter bool) []cli.Flag {
	switch name := option.Name; {
	case isAlter && (name == "consistency" || name == "if_not_exists"):
		return nil
	case name == "handler":
		option.Usage += ": an installed one, or " + shell.JoinList(kvnode.Builtins())
	case name == "merge" && isAlter:
		return []cli.Flag{shell.MergeFlag(unchanged + ", or that of a new handler")}
	case name == "merge":
		return []cli.Flag{shell.MergeFlag("three-way for json-merge, text-merge and modules that ask for it, otherwise siblings")}
	case name == "handler_config" && isAlter:
		return append(shell.WithHandlerConfigFlags(), shell.NoHandlerConfigFlag())
	case name == "handler_config":
		return shell.WithHandlerConfigFlags()
	case name == "shards":
		return shardFlags(isAlter)
	}
	return []cli.Flag{declaredFlag(option, isAlter)}
}

// declaredFlag returns the flag that follows from an option's declaration. 'table alter' accepts the flag
// of a fixed option only so that the node can explain the refusal, and hides it.
func declaredFlag(option kinds.Option, isAlter bool) cli.Flag {
	name, byDefault, isHidden := option.Flag(), option.DefaultText, isAlter && !option.IsAlterable
	if isAlter {
		byDefault = unchanged
	}
	if option.Form == kinds.Boolean {
		return &cli.BoolFlag{Name: name, Usage: option.Usage, Hidden: isHidden}
	}
	if option.Form == kinds.Number {
		return &cli.IntFlag{Name: name, Usage: option.Usage, Hidden: isHidden, DefaultText: byDefault}
	}
	return &cli.StringFlag{Name: name, Usage: option.Usage, Hidden: isHidden, DefaultText: byDefault}
}

// tableOptions returns the options set by flags. Flags that the command lacks read as zero.
func (sh *commands) tableOptions(c *cli.Context) (o kv.TableOptions, err error) {
	if c.IsSet("copies") && c.Int("copies") == 0 { // the node would take it for not given
		return o, shell.Usagef("--copies 0: use a number from 1 to %d", kv.MaxCopies)
	}
	for _, option := range kinds.Options() {
		if option.Form != kinds.Compound {
			option.Set(&o, c.String(option.Flag()))
		}
	}
	o.RefuseOldWrites = o.RefuseOldWrites || c.IsSet("accept-old-writes") && !o.AcceptOldWrites // --accept-old-writes=false
	o.Storage, o.Merge = o.Storage.Canonical(), kv.MergeMode(c.String("merge"))
	if o.HandlerConfig, err = sh.AskedHandlerConfig(c); err != nil {
		return o, err
	}
	if o.Schema, err = sh.askedSchema(c); err != nil {
		return o, err
	}
	if warning := keywords.Warning(o.Schema); warning != "" && keywords.Check(o.Schema, "") == nil { // the node refuses the others
		sh.Notef("kvnode: warning: %s", warning)
	}
	o.Shards, err = shardPolicy(c)
	return o, err
}

// fillOptions writes the rows of 'table info' for a table's options.
func fillOptions(w *shell.TableWriter, o kv.TableOptions) {
	for _, option := range kinds.Options() {
		if option.Name != "handler" { // fillEventualTable shows the active one instead
			w.OptionalRow(option.Flag(), option.Shown(o))
		}
	}
	if kinds.Has(o, kinds.KeyRanges) {
		fillShardPolicy(w, o.Shards)
	}
}
