package catalogue

import (
	"bytes"
	"cmp"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/engine/record"
	"github.com/kvnode/kvnode/engine/replica"
)

// PluginKey is the catalogue key of a module.
func PluginKey(name, sha256 string) string { return KeyPlugin + name + "/" + sha256 }

// Key is the catalogue key of the record.
func (r Plugin) Key() string { return PluginKey(r.Name, r.SHA256) }

// compareInstalled orders modules of one name by their installation: numbers count on from what was
// seen, whatever the clocks said.
func compareInstalled(a, b Plugin) int {
	return cmp.Or(cmp.Compare(a.Number, b.Number), cmp.Compare(a.Time, b.Time), strings.Compare(a.SHA256, b.SHA256))
}

// PluginOf joins the records that two sides of a split have written of one module.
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

// merged is a record beside one that was written before it: with the limits that were given last,
// and with a report if either has one.
func (r Plugin) merged(before Plugin) Plugin {
	if before.Given > r.Given {
		r.Limits, r.Given = before.Limits, before.Given
	}
	if len(r.Check) == 0 {
		r.Check = before.Check
	}
	return r
}

// Renewed is the record of a module that is installed again: with the report, and the limits, that
// come with that if any do, and the metering of this node.
func (r Plugin) Renewed(again Plugin) (_ Plugin, changed bool) {
	before := r
	if len(again.Check) > 0 {
		r.Check = again.Check
	}
	if again.Given > 0 && again.Limits != r.Limits {
		r.Limits, r.Given = again.Limits, max(again.Given, r.Given+1)
	}
	r.Rewriter = again.Rewriter
	return r, r.Limits != before.Limits || r.Rewriter != before.Rewriter || !bytes.Equal(r.Check, before.Check)
}

// minHashPrefix is the shortest beginning of a SHA-256 that names a module.
const minHashPrefix = 4

// Is says whether a number, or a beginning of a SHA-256, names the module. Numbers count only
// behind a name.
func (r Plugin) Is(version string, named bool) bool {
	if named && version == strconv.Itoa(r.Number) {
		return true
	}
	return len(version) >= minHashPrefix && strings.HasPrefix(r.SHA256, strings.ToLower(version))
}
