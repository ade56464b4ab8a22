package strictjson_test

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/strictjson"
	"github.com/kvnode/kvnode/internal/dev/test/jsonpairs"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func FuzzElementsAreThoseOfTheStandardLibrary(f *testing.F) {
	jsonpairs.Fuzz(f, testsize.Pick(2000, 100_000), func(tb testing.TB, p jsonpairs.Pair) {
		tb.Helper()
		array := slices.Concat([]byte("["), p.Base, []byte(","), p.Value, []byte("]"))
		var expected, got []json.RawMessage
		if json.Unmarshal(array, &expected) != nil {
			return
		}
		for element := range strictjson.Elements(array) {
			got = append(got, element)
		}
		require.Equal(tb, expected, got)
	})
}
