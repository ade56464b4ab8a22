package strictjson_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/strictjson"
)

func TestCounterCountsElementsHoweverTheTextIsCut(t *testing.T) {
	t.Parallel()
	deep := strings.Repeat("[", 70) + "0,0" + strings.Repeat("]", 70)
	for text, want := range map[string][3]int{
		`{"a":[],"b":[ ],"c":1}`:                          {0, 0, 0},
		`{"a":[0,null, "x"],"b":[{"c":1,"d":2}]}`:         {4, 3, 0},
		`{"a":[{"b":[{},{}],"c":[[1]]},{}]}`:              {2, 2, 4},
		`{"a":["[,,",",\",[","\\",  "\\\",", "\u0022,"]}`: {5, 5, 0},
		`{"a":{"b":[1,2],"c":3}}`:                         {0, 0, 2},
		`{"a":` + deep + `}`:                              {1, 1, 70},
	} {
		for size := 1; size <= len(text); size++ {
			var c strictjson.Counter
			for piece := range slices.Chunk([]byte(text), size) {
				c.Count(piece)
			}
			require.Equal(t, want, [3]int{c.Outer, c.Longest, c.Inner}, "%s in pieces of %d", text, size)
		}
	}
}
