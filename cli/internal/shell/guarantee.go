package shell

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/internal/model/faultmodel"
	"github.com/kvnode/kvnode/internal/plugintools/builtin"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// Some commands take three-way tables out of their fault model. They say so first, and ask if they have a terminal.
// A script only gets the warning, because it may be older than the question.

var errDeclined = errors.New("nothing was changed")

// Risk describes how a command ends the guarantee of three-way tables. The zero Risk means that it does not.
type Risk struct {
	// Effect says what can go wrong afterwards, and Instead what would keep the guarantee.
	Effect, Instead string
}

// Call is a callback of Request, Stream or Transfer.
type Call = func(context.Context, *rest.Client) error

// Assessment asks a node whether a command has a risk.
type Assessment func(context.Context, *rest.Client) Risk

// ConfirmRisk warns of a risk, and returns an error if the user declines it.
func (sh *Shell) ConfirmRisk(c *cli.Context, r Risk) error {
	if sh.warnOf(c, r) && !sh.Agrees(c, "continue") {
		return errDeclined
	}
	return nil
}

// warnOf prints a risk, and reports whether the user must be asked.
func (sh *Shell) warnOf(c *cli.Context, r Risk) (mustAsk bool) {
	if r == (Risk{}) {
		return false
	}
	sh.Notef("kvnode: warning: this ends the guarantee that every edit counts once: %s", Printable(r.Effect))
	sh.Notef("  to keep it: %s", Printable(r.Instead))
	return !c.Bool("yes") && sh.CanAsk()
}

// AfterConfirming runs do through connect, which is Request, Stream or Transfer, unless the user declines the risk that
// assess finds. That may be nil. The time that the user takes does not count towards --timeout.
func (sh *Shell) AfterConfirming(c *cli.Context, connect func(*cli.Context, Call) error, assess Assessment, do Call) error {
	mustAsk := false
	err := connect(c, func(ctx context.Context, client *rest.Client) error {
		mustAsk = assess != nil && sh.warnOf(c, assess(ctx, client))
		if mustAsk {
			return nil
		}
		return do(ctx, client)
	})
	switch {
	case !mustAsk:
		return err
	case !sh.Agrees(c, "continue"):
		return errDeclined
	}
	return connect(c, do)
}

// ThreeWayState returns the three-way tables, and the members that are not connected. It returns none if it cannot tell.
func ThreeWayState(ctx context.Context, client *rest.Client) (tables, absent []string) {
	status, _ := client.Status(ctx) // only for a warning
	for _, t := range status.ThreeWayTables {
		tables = append(tables, t.Name)
	}
	return tables, absentOf(status.Members)
}

// RiskOfChange returns the risk of giving a table other options, of which empty ones are unchanged, and a merge mode.
// There is none unless the table has the options that the guarantee needs.
func RiskOfChange(t kv.TableInfo, asked kv.TableOptions, mode kv.MergeMode) Risk {
	isThreeWay := t.Active != nil && t.Active.Merge == kv.MergeThreeWay
	if !isThreeWay || len(faultmodel.MissingOptions(t.Options)) > 0 {
		return Risk{}
	}
	if mode != kv.MergeThreeWay {
		return Risk{Effect: t.Name + " will not be a three-way table", Instead: "use a three-way handler, with --merge three-way"}
	}
	o := t.Options
	o.Storage, o.Ack = cmp.Or(asked.Storage, o.Storage), cmp.Or(asked.Ack, o.Ack)
	o.Sync, o.Scope = cmp.Or(asked.Sync, o.Sync), cmp.Or(asked.Scope, o.Scope)
	if missing := faultmodel.MissingOptions(o); len(missing) > 0 {
		return Risk{
			Effect:  "a crash or a lost disk can then lose acknowledged edits of " + t.Name,
			Instead: "leave the table at " + strings.Join(missing, " "),
		}
	}
	return Risk{}
}

// ModeWith returns the merge mode that a table has once a plugin is its handler. plugin is what 'kvnode plugin activate'
// takes, or empty for the present one. asked may be empty too. If the plugin is unknown, the mode stays.
func ModeWith(ctx context.Context, client *rest.Client, t kv.TableInfo, plugin string, asked kv.MergeMode) kv.MergeMode {
	name, _, _ := strings.Cut(plugin, "@")
	switch {
	case asked != "" || t.Active == nil:
		return asked
	case name == "" || name == t.Active.Plugin:
		return t.Active.Merge
	}
	installed, _ := client.Plugins(ctx) // only for a warning
	for _, p := range slices.Backward(installed) {
		if p.Name == name || strings.HasPrefix(p.SHA256, name) {
			return modeOfModule(*t.Active, p.Name, p.ThreeWay)
		}
	}
	if h, isBuiltin := builtin.Find(name); isBuiltin {
		return modeOfModule(*t.Active, name, h.ThreeWay)
	}
	return t.Active.Merge
}

func modeOfModule(active kv.Handler, plugin string, isThreeWay bool) kv.MergeMode {
	switch {
	case plugin == active.Plugin:
		return active.Merge
	case isThreeWay:
		return kv.MergeThreeWay
	}
	return kv.MergeSiblings
}
