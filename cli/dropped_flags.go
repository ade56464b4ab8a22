package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// The checks in this file refuse flags that a command would otherwise ignore: an empty one, which is
// usually a shell variable that is not set, and the first of two.

// isLayered reports whether the level's flags override variables or a configuration file. For those, wrappers
// and unit files rely on the usual conventions: the last flag wins, and an empty one clears a setting.
func (l *level) isLayered() bool {
	return l.command == nil || findFlag(l.flags, "config") != nil
}

func (l *level) checkRepeated(flag cli.Flag, name, value string) error {
	earlier, isRepeated := l.values()[name]
	switch flag.(type) {
	case *cli.StringSliceFlag:
		return nil
	case *cli.BoolFlag:
		earlier, value = cmp.Or(earlier, "true"), cmp.Or(value, "true")
	}
	switch {
	case isRepeated && slices.Contains(selectingFlags(), name):
		return usagef("--%s is given twice: run the command once for each", name)
	case isRepeated && earlier != value && !l.isLayered():
		return usagef("--%s is given twice, with different values: keep one", name)
	}
	return nil
}

func (l *level) checkEmpty(flag cli.Flag, name, value string) error {
	if _, isSwitch := flag.(*cli.BoolFlag); isSwitch || value != "" || l.isLayered() || l.allowsEmpty(name) {
		return nil
	}
	return emptyFlag(name)
}

// allowsEmpty names the flags for which the empty string is a value like any other: a prefix that all keys
// have, a range without a bound, the first page. A delete checks its own selection.
func (l *level) allowsEmpty(name string) bool {
	const ofScans = "prefix from to after"
	return slices.Contains(strings.Fields(map[string]string{
		"match":   ofScans,
		"scan":    ofScans,
		"watch":   "prefix since",
		"del":     strings.Join(selectingFlags(), " "),
		"resolve": "value",
	}[l.name]), name)
}

func emptyFlag(name string) error {
	return usagef("--%s is empty, perhaps because a shell variable is not set: give a value, or leave the flag out", name)
}
