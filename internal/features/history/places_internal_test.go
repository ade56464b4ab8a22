package history

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/jsonpairs"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// referencePlaces is placesOf as in release 0.3.0, which reads both values at every level. Members of all releases
// must store the same places.
func referencePlaces(base, value []byte) []string {
	if !json.Valid(base) || !json.Valid(value) {
		return nil
	}
	var found places
	compareWhole(&found, "", bytes.TrimSpace(base), bytes.TrimSpace(value))
	return found
}

func compareWhole(p *places, place string, base, value []byte) {
	if depth := strings.Count(place, "/"); depth == maxDepth || depth*max(len(base), len(value)) > maxRescanBytes {
		p.add(place)
		return
	}
	before, after := childrenOf(base), childrenOf(value)
	areContainers := before != nil && after != nil && base[0] == value[0]
	hasShifted := areContainers && base[0] == '[' && len(before) != len(after)
	if !areContainers || hasShifted {
		if !isSameString(base, value) {
			p.add(place)
		}
		return
	}
	for _, name := range changedNames(before, after) {
		switch below := place + "/" + escape(name); {
		case len(*p) == maxPlaces:
			return
		case len(below) > maxPlaceBytes:
			p.add(place)
		default:
			compareWhole(p, below, before[name], after[name])
		}
	}
}

func FuzzPlacesAreThoseOfTheReference(f *testing.F) {
	jsonpairs.Fuzz(f, testsize.Pick(5000, 500_000), func(tb testing.TB, p jsonpairs.Pair) {
		tb.Helper()
		require.Equal(tb, referencePlaces(p.Base, p.Value), placesOf(p.Base, p.Value), "%.300q", p)
	})
}

func BenchmarkPlaces(b *testing.B) {
	jsonpairs.Benchmark(b, func(p jsonpairs.Pair) { placesOf(p.Base, p.Value) })
}

func BenchmarkReferencePlaces(b *testing.B) {
	jsonpairs.Benchmark(b, func(p jsonpairs.Pair) { referencePlaces(p.Base, p.Value) })
}
