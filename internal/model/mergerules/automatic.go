package mergerules

import (
	"slices"
	"strings"
)

// Automatic returns the rules that json-merge applies by itself. It leaves out those that call a plugin, and manual.
func (r Rules) Automatic() (automatic Rules) {
	needsHelp := func(name string) bool { return name == "own" || name == "manual" || strings.HasPrefix(name, "from:") }
	for _, rule := range r {
		if names := slices.DeleteFunc(slices.Clone(rule.Names), needsHelp); len(names) > 0 {
			automatic = append(automatic, Rule{Path: rule.Path, Names: names})
		}
	}
	return automatic
}
