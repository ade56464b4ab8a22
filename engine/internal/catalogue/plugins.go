package catalogue

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
)

// PluginKey returns the catalogue key of a module.
func PluginKey(name, sha256 string) string { return KeyPlugin + name + "/" + sha256 }

// Key returns the catalogue key of the record.
func (p Plugin) Key() string { return PluginKey(p.Name, p.SHA256) }

// compareInstalled orders modules with the same name by installation. Numbers come first because
// they follow causality even if the nodes' clocks are wrong. Standby modules precede the others, so
// that the last one is the module that the name means.
func compareInstalled(a, b Plugin) int {
	switch {
	case a.Standby && !b.Standby:
		return -1
	case b.Standby && !a.Standby:
		return 1
	}
	return cmp.Or(cmp.Compare(a.Number, b.Number), cmp.Compare(a.Time, b.Time), strings.Compare(a.SHA256, b.SHA256))
}

// PluginOf merges the concurrent records of one module.
func PluginOf(c record.Codec, versions []replica.Version) (winner Plugin, found bool) {
	for _, v := range versions {
		r, err := record.Decode[Plugin](c, v.Value)
		switch {
		case err != nil: // written by a newer node
		case !found:
			winner, found = r, true
		default:
			winner = r.merged(winner)
		}
	}
	return winner, found
}

// merged combines p with an earlier concurrent record. It keeps the limits that were set last, and
// a check report if either has one.
func (p Plugin) merged(before Plugin) Plugin {
	if before.Given > p.Given {
		p.Limits, p.Given = before.Limits, before.Given
	}
	if len(p.Check) == 0 {
		p.Check = before.Check
	}
	p.ThreeWay = p.ThreeWay || before.ThreeWay
	p.Standby = p.Standby && before.Standby
	return p
}

// Renewed returns the record after the same module has been installed again. It takes the new
// installation's check report and limits, if it has any, and its metering version. The module stays on
// standby only if the new installation says so too.
func (p Plugin) Renewed(again Plugin) (_ Plugin, changed bool) {
	before := p
	if len(again.Check) > 0 {
		p.Check = again.Check
	}
	if again.Given > 0 && again.Limits != p.Limits {
		p.Limits, p.Given = again.Limits, max(again.Given, p.Given+1)
	}
	p.Rewriter, p.Standby = again.Rewriter, p.Standby && again.Standby
	return p, p.Limits != before.Limits || p.Rewriter != before.Rewriter || p.Standby != before.Standby || !bytes.Equal(p.Check, before.Check)
}

// minHashPrefix is the shortest SHA-256 prefix that can identify a module.
const minHashPrefix = 4

// Is reports whether version identifies the module. It may be a prefix of the module's SHA-256. If
// named is set, because the caller has already matched the module's name, it may also be its
// number.
func (p Plugin) Is(version string, named bool) bool {
	if named && version == strconv.Itoa(p.Number) {
		return true
	}
	return len(version) >= minHashPrefix && strings.HasPrefix(p.SHA256, strings.ToLower(version))
}

// FirstPlugin returns the first of the installed modules that have a name. A standby module counts
// from when it was restored, whatever its number is.
func (f *Facts) FirstPlugin(name string) (Plugin, bool) {
	var first, standby Plugin
	for _, p := range f.Plugins {
		switch {
		case p.Name != name:
		case !p.Standby && (first.Name == "" || compareInstalled(p, first) < 0):
			first = p
		case p.Standby && (standby.Name == "" || cmp.Or(cmp.Compare(p.Time, standby.Time), compareInstalled(p, standby)) < 0):
			standby = p
		}
	}
	if first.Name == "" || standby.Name != "" && standby.Time < first.Time {
		first = standby
	}
	return first, first.Name != ""
}

// SortedPlugins returns the installed modules grouped by name. The groups, and the modules in each,
// are in order of installation.
func (f *Facts) SortedPlugins() []Plugin {
	first := map[string]uint64{}
	for _, p := range f.Plugins {
		if at, ok := first[p.Name]; !ok || p.Time < at {
			first[p.Name] = p.Time
		}
	}
	return slices.SortedFunc(maps.Values(f.Plugins), func(a, b Plugin) int {
		return cmp.Or(cmp.Compare(first[a.Name], first[b.Name]), strings.Compare(a.Name, b.Name), compareInstalled(a, b))
	})
}
