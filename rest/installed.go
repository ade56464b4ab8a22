package rest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// InstalledJSON is a kv.PluginInfo in JSON, right after its installation.
type InstalledJSON struct {
	kv.PluginInfo

	// Warning names the laws that nodes rely on and that the module breaks, as the check report says which came along.
	Warning string `json:"warning,omitempty"`
}

// NewInstalledJSON encodes what an installation with this check report came to. It shares the bytes of the info.
func NewInstalledJSON(info kv.PluginInfo, report []byte) InstalledJSON {
	return InstalledJSON{PluginInfo: info, Warning: propertyWarning(info, report)}
}

// propertyWarning is the warning of a module that breaks needed laws, or nothing. Without the report itself it can only say how many.
func propertyWarning(info kv.PluginInfo, report []byte) string {
	c := info.Checked
	if c == nil || c.Needed == c.NeededHeld {
		return ""
	}
	properties := brokenRequired(report)
	if len(properties) == 0 {
		properties = []string{fmt.Sprintf("%d of %d", c.Needed-c.NeededHeld, c.Needed)}
	}
	return fmt.Sprintf("the module breaks laws that nodes rely on: %s; mend it as 'Check it' in docs/HANDLERS.md says, and install it again; see 'kvnode plugin show %s@%d'",
		strings.Join(properties, ", "), info.Name, info.Number)
}

// maxPropertyText bounds how much of a law's name or problem a warning repeats.
const maxPropertyText = 160

// brokenRequired lists the broken needed laws of a check report that a node has taken, each with how it is broken.
func brokenRequired(report []byte) []string {
	var r struct {
		Laws []struct {
			Needed               bool
			State, Name, Problem string
		}
	}
	if json.Unmarshal(report, &r) != nil {
		return nil // there is none
	}
	var properties []string
	for _, l := range r.Laws {
		if !l.Needed || l.State != "broken" {
			continue
		}
		property := fmt.Sprintf("%.*s", maxPropertyText, cmp.Or(l.Name, "(unnamed)"))
		if problem, _, _ := strings.Cut(l.Problem, "\n"); problem != "" {
			property += fmt.Sprintf(" (%.*s)", maxPropertyText, problem)
		}
		properties = append(properties, property)
	}
	return properties
}
