package shell

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

const noHandlerConfigName = "no-handler-config"

// NoHandlerConfigFlag returns the flag that removes a table's handler configuration. An empty
// --handler-config is refused instead, because it may come from a shell variable that is not set.
func NoHandlerConfigFlag() cli.Flag {
	return &cli.BoolFlag{Name: noHandlerConfigName, Usage: "remove the handler's configuration"}
}

// AskedHandlerConfig returns the handler configuration that the command line asks a table for: nil if it
// does not mention one, and the empty string to remove it.
func (sh *Shell) AskedHandlerConfig(c *cli.Context) (*string, error) {
	config, isSet, err := sh.HandlerConfig(c)
	switch removes := c.Bool(noHandlerConfigName); {
	case err != nil:
		return nil, err
	case isSet && removes:
		return nil, Usagef("--%s excludes a configuration: give one or the other", noHandlerConfigName)
	case isSet || removes:
		return &config, nil
	}
	return nil, nil
}

// HandlerConfigRow shows a handler's configuration in full, if it has one.
func (w *TableWriter) HandlerConfigRow(name string, h kv.Handler) {
	config := h.Config
	if config != "" && (config[0] == '"' || !IsUnambiguous(config)) {
		config = strconv.Quote(config)
	}
	w.OptionalRow(name, config)
}

// ReportChangedHandler tells a user who has just changed a table's handler, its merge mode or its configuration
// what else that changes. before is the table as it was.
func (sh *Shell) ReportChangedHandler(before kv.TableInfo, now *kv.Handler) {
	sh.noteMergedAgain(before, now)
	sh.WarnOfRemovedCheck(before, now)
}

// noteMergedAgain says that a change of the handler also applies to existing conflicts.
func (sh *Shell) noteMergedAgain(before kv.TableInfo, now *kv.Handler) {
	was := before.Active
	if was == nil || now == nil || before.Conflicts == 0 || was.SHA256 == now.SHA256 && was.Merge == now.Merge && was.Config == now.Config {
		return
	}
	sh.Notef("kvnode: note: this also applies to %s with siblings, so readers may now see other values there", Plural(before.Conflicts, "key"))
	if was.Config != "" && now.Config != "" && was.Config != now.Config {
		sh.Notef("  the new configuration replaces all of the previous one")
	}
	sh.Notef("  next: to go back, before those keys are written again: kvnode plugin rollback %s", before.Name)
}

// WarnOfRemovedCheck tells a user who has just changed a table's handler if only the previous one checked writes.
func (sh *Shell) WarnOfRemovedCheck(before kv.TableInfo, now *kv.Handler) {
	hadCheck := before.Active != nil && before.Active.ChecksWrites
	if hadCheck && (now == nil || !now.ChecksWrites) {
		sh.Notef("kvnode: warning: the plugin %s no longer checks the table's writes", before.Active.Plugin)
		sh.Notef("  next: if that was not intended: kvnode plugin activate %s %.12s", before.Name, before.Active.SHA256)
	}
}

// MergeMode returns the mode that was asked for, or else the one that a module gives a new table with these
// options. It fails if the table cannot have that mode. The options must be without defaults.
func MergeMode(o kv.TableOptions, asked kv.MergeMode, isModuleThreeWay bool) (kv.MergeMode, error) {
	mode := cmp.Or(asked, kv.MergeSiblings)
	if asked == "" && isModuleThreeWay && kinds.CanBeThreeWay(o) {
		mode = kv.MergeThreeWay
	}
	if mode != kv.MergeSiblings && !kinds.AllowsMode(o, mode) {
		return "", fmt.Errorf("%w: merge %s: the table's kind or its --evict excludes this mode: leave the option out", kv.ErrBadOption, mode)
	}
	return mode, nil
}
