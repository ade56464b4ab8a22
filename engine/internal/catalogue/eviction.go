package catalogue

import (
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// A table evicts only if that was chosen with knowledge of all its concurrent creations. Otherwise keys that
// were written to a table without eviction could be lost.

// evictOption is the name of the option Evict in Altered records. If its writer knew of rejected creations,
// the value is followed by a slash and their number.
const evictOption = "evict"

// withAgreedEviction removes the option Evict unless all concurrent creations of the table had it.
func (f TableFact) withAgreedEviction() TableFact {
	if slices.ContainsFunc(f.Rejected, func(o kv.TableOptions) bool { return o.Evict != f.Options.Evict }) {
		f.Options.Evict = ""
	}
	return f
}

// AlteredValue returns what the Altered record of an option must hold to give this table that value. It is
// for internal use.
func (f TableFact) AlteredValue(option, value string) string {
	if option != evictOption || value == "" || len(f.Rejected) == 0 {
		return value
	}
	return value + "/" + strconv.Itoa(len(f.Rejected))
}

// alteredEviction returns the policy that an Altered record gives the table. A record that turns eviction on
// is ignored if its writer had not seen all rejected creations.
func (f TableFact) alteredEviction(record string) kv.Eviction {
	policy, count, _ := strings.Cut(record, "/")
	if numSeen, _ := strconv.Atoi(count); policy != "" && numSeen < len(f.Rejected) {
		return f.Options.Evict
	}
	return kv.Eviction(policy)
}
