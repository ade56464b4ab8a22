// Package metered makes the form of a plugin that a browser runs.
//
// A node rewrites a module when it loads it, so that it counts fuel. A page has no rewriter, and gets the result instead.
// That is a standalone module of package meter, with two custom sections: the plugin's copy of json-merge if it has one,
// and a Description. handler-limits.js in the JavaScript client sets its limits before each call.
//
// Pages store these modules, so later releases must keep reading this form.
package metered

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/kvnode/kvnode/internal/base/format/wasmsection"
	"github.com/kvnode/kvnode/internal/base/meter"
	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
)

// Section names the custom section that has the Description as JSON.
const Section = "kvnode.metered"

// Description says what a metered module was made from.
type Description struct {
	// SHA256 is that of the plugin, by which tables name it.
	SHA256 string `json:"sha256"`
	// Limits are those of an installation that asks for none. A page prefers those of the table.
	Limits kv.Limits `json:"limits"`
}

// Build returns the metered form of a plugin that a node has accepted. It depends on nothing else.
func Build(module []byte) ([]byte, error) {
	plugin, jsonMerge := ownrules.Split(module)
	host := plugins.DefaultLimits()
	rewritten, err := meter.Rewrite(plugin, meter.Config{
		MaxTableEntries: host.TableEntries, StackBudget: host.StackBytes, InitFuel: int64(host.InitFuel), IsStandalone: true,
	})
	if err != nil {
		return nil, fmt.Errorf("%w: meter: %w", kv.ErrBadModule, err)
	}
	out := rewritten.Module
	if jsonMerge != nil {
		out = ownrules.Link(out, jsonMerge) // json-merge keeps within a budget by itself
	}
	sum := sha256.Sum256(module)
	limits := pluginlimits.Of(module).Limits.Installed(kv.Limits{}, pluginlimits.Defaults())
	description, err := json.Marshal(Description{SHA256: hex.EncodeToString(sum[:]), Limits: limits})
	return wasmsection.AppendCustom(out, Section, description), err
}
