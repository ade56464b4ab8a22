package torture

import (
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// The tables that clients write to.
const (
	// plainTable keeps siblings, and latestTable shows the latest. handlerTable has a handler that
	// returns the union of all lines and traps on poisonKey.
	plainTable   = "plain"
	latestTable  = "latest"
	handlerTable = "judged"

	poisonKey = "poison"
	// numKeys is the number of hot keys in each table. It is small so that writes conflict.
	numKeys = 24
	// Batches of up to maxBatch keys are spread over numColdKeys keys, so that most of their values
	// live through many faults.
	numColdKeys = 1000
	maxBatch    = 10
	// longValueBytes is the size of a long value. A few hundred of them exceed one frame.
	longValueBytes = 20_000
)

func tableNames() []string { return []string{plainTable, latestTable, handlerTable} }

func optionsOf(table string) kv.TableOptions {
	switch table {
	case latestTable:
		return kv.TableOptions{Type: kv.OrderedSet, Ack: kv.AckOne, Unresolved: kv.LWW}
	case handlerTable:
		return kv.TableOptions{Ack: kv.AckQuorum, Handler: handlerTable}
	default:
		return kv.TableOptions{}
	}
}

// idSeparator ends a value's ID. The rest is padding.
const idSeparator = ":"

// idOf returns a value's ID, which is unique to its write.
func idOf(value string) string {
	id, _, _ := strings.Cut(value, idSeparator)
	return id
}

// valueOf returns a long or short value with this ID.
func valueOf(id string, long bool) string {
	if long {
		return id + idSeparator + strings.Repeat("-", longValueBytes)
	}
	return id
}

// ids returns the sorted IDs of an entry's versions.
func ids(e kv.Entry) []string {
	out := make([]string, 0, len(e.Siblings))
	for _, v := range e.Siblings {
		out = append(out, versionID(v.Value, v.Content))
	}
	if len(out) == 0 && (e.Value != nil || e.Content != nil) {
		out = append(out, versionID(e.Value, e.Content)) // Siblings is omitted if it would only repeat Value
	}
	slices.Sort(out)
	return out
}

// versionID returns the ID of a version, which in a content table is its content hash.
func versionID(value []byte, content *kv.Content) string {
	if content != nil {
		return content.Hash
	}
	return idOf(string(value))
}

func keyOf(i int) string { return "k" + strconv.Itoa(i) }
