// Package version has the version number of kvnode, and finds the commit of a build.
//
// The number names a release for people and for package managers. Nodes never compare it: what they
// can do together follows from the protocol's feature levels.
package version

import (
	"regexp"
	"runtime/debug"

	"github.com/kvnode/kvnode/kv"
)

// Number is the version of kvnode. To raise it, also start a section of that number in CHANGELOG.md.
// packaging/package-version.sh reads this line.
const Number = "0.5.0"

// The feature levels of the numbered versions.
const (
	level010 kv.Release = 13
	level020 kv.Release = 14
	level030 kv.Release = 15
	level040 kv.Release = 16
	level050 kv.Release = 17
)

// OfLevel returns the version that introduced a feature level of the protocol. Nodes and backups report
// only their level, which means nothing to users.
func OfLevel(level kv.Release) string {
	switch {
	case level < level010:
		return "<0.1.0"
	case level == level010:
		return "0.1.0"
	case level == level020:
		return "0.2.0"
	case level == level030:
		return "0.3.0"
	case level == level040:
		return "0.4.0"
	case level == level050:
		return "0.5.0"
	}
	return ">" + Number
}

// Commit returns the hash of the commit that a program was built from, or "" if the build does not
// record it. isDirty reports that the work tree had uncommitted changes.
func Commit(build *debug.BuildInfo) (hash string, isDirty bool) {
	// 'go install PATH@COMMIT' records the commit only as the end of a pseudo-version.
	if m := regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`).FindStringSubmatch(build.Main.Version); m != nil {
		hash = m[1]
	}
	for _, setting := range build.Settings {
		switch setting.Key {
		case "vcs.revision":
			hash = setting.Value
		case "vcs.modified":
			isDirty = setting.Value == "true"
		}
	}
	return hash, isDirty
}
