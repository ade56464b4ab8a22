package plugin

// What the commands say about a module's own rules and its check of writes.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/wasmsection"
	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/rest"
)

func checksWrites(module []byte) bool {
	return wasmsection.FindExport(module, abi.ExportCheckWrite) != nil
}

// warnOfUnusedCheck warns that a node would not run the check that has just been tested.
func (sh *commands) warnOfUnusedCheck(w offlineModule, isThreeWay bool) {
	if checksWrites(w.module) && cmp.Or(w.merge, defaultMode(isThreeWay)) != kv.MergeThreeWay {
		sh.Notef("kvnode: warning: only three-way tables check writes\n  next: declare the handler three-way as docs/guides/handlers.md shows")
	}
}

// warnOfUnmatchedRules warns of the paths of a module's rules that no document of the fixtures has.
func (sh *commands) warnOfUnmatchedRules(ctx context.Context, m *plugins.Module, cases []fixture.Case) {
	rules := mergerules.Parse(string(m.Rules()))
	if len(rules) == 0 {
		return
	}
	sample, _ := mergerules.ReadSample(func(yield func(kv.Entry, error) bool) { // it yields no error
		for _, value := range valuesOf(cases) {
			// A plugin may have rules for the former name of a field, and for its new one.
			upgraded, err := m.Upgrade(ctx, nil, nil, value)
			isUpgraded := err == nil && upgraded.Failure == "" && !bytes.Equal(upgraded.Values[0], value)
			if !yield(kv.Entry{Value: value}, nil) || isUpgraded && !yield(kv.Entry{Value: upgraded.Values[0]}, nil) {
				return
			}
		}
	})
	for _, w := range rules.Check(sample) {
		sh.Notef("kvnode: warning: in the fixtures, %s", w.Message)
	}
}

// valuesOf returns the values in the conflicts and writes among the cases.
func valuesOf(cases []fixture.Case) (values [][]byte) {
	for _, c := range cases {
		for _, v := range c.Versions {
			values = append(values, v.Value)
		}
		if c.Base != nil {
			values = append(values, c.Base.Value)
		}
		if w := c.Write(); w != nil {
			values = append(values, w.Before, w.After)
		}
	}
	return values
}

// shownPlugin is what `plugin show` prints. The catalogue lacks the added fields, so they come from the module itself.
type shownPlugin struct {
	kv.PluginInfo

	Rules         json.RawMessage `json:"rules,omitempty"`
	Shape         int             `json:"shape,omitempty"`
	ChecksWrites  bool            `json:"checks_writes,omitempty"`
	MaxValueBytes int             `json:"max_value_bytes,omitempty"`
	// ModuleError says why those fields are not known.
	ModuleError string `json:"module_error,omitempty"`

	// linked is the module, if it has rules.
	linked []byte
}

// inspect downloads all modules before it runs any, because the time limit of ctx is meant only for requests.
func inspect(ctx context.Context, client *rest.Client, modules []kv.PluginInfo) ([]shownPlugin, error) {
	shown := make([]shownPlugin, len(modules))
	for i, info := range modules {
		shown[i].PluginInfo = info
		shown[i].download(ctx, client)
	}
	for i := range shown {
		if errors.Is(ctx.Err(), context.Canceled) {
			return nil, ctx.Err()
		}
		if err := shown[i].askForRules(context.WithoutCancel(ctx)); err != nil {
			return nil, err
		}
	}
	return shown, nil
}

// download fills the fields that can be read without running the module.
func (p *shownPlugin) download(ctx context.Context, client *rest.Client) {
	if p.Builtin {
		return
	}
	module, err := client.ExportPlugin(ctx, p.Name+"@"+p.SHA256)
	if err != nil {
		p.ModuleError = err.Error()
		return
	}
	p.ChecksWrites = checksWrites(module)
	p.MaxValueBytes = pluginlimits.Of(module).MaxValueBytes
	if ownrules.IsLinked(module) {
		p.linked = module
	}
}

// askForRules runs the module's merge_rules. For one call, interpreting is faster than compiling.
func (p *shownPlugin) askForRules(ctx context.Context) error {
	if p.linked == nil {
		return nil
	}
	host, err := plugins.NewHost(plugins.Config{Workers: 1, Interpret: true})
	if err != nil {
		return err
	}
	if m, err := host.Load(ctx, p.linked, handlers.HostLimits(p.Limits)); err != nil {
		p.ModuleError = err.Error()
	} else {
		p.Rules = json.RawMessage(mergerules.Parse(string(m.Rules())).String())
		p.Shape = m.Info().Shape
	}
	return host.Close(ctx)
}

func (p *shownPlugin) fillFromModule(w *shell.TableWriter) {
	if p.ModuleError != "" {
		w.Row("rules", "unknown, as are its check of writes and max_value_bytes: "+shell.Cell(p.ModuleError))
		return
	}
	w.Row("rules", shell.YesNo(p.Rules != nil))
	for _, rule := range mergerules.Parse(string(p.Rules)) {
		w.Row("", fmt.Sprintf("%q: %s", rule.Path, shell.Cell(shell.JoinList(rule.Names))))
	}
	if p.Shape > 0 {
		w.Row("shape", p.Shape)
	}
	w.Row("checks writes", shell.YesNo(p.ChecksWrites))
	if p.MaxValueBytes == 0 {
		w.Row("max_value_bytes", "not declared")
	} else {
		w.Row("max_value_bytes", p.MaxValueBytes)
	}
}
