package sdk_test

import (
	"encoding/json"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins/sdk/internal/rawjson"
)

type (
	tree struct {
		A *tree `json:"a"`
		B []tree
		C map[string]tree `json:"c,omitempty"`
		D string          `json:"-"`
	}
	pair[T any] struct {
		A T `json:"a"`
		B T
	}
	embedding struct {
		pair[float64]

		C int `json:"c,string"`
	}
)

func randomJSON(random *rand.Rand, depth int, scalars []string) string {
	oneOf := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	if depth == 0 || random.IntN(8) == 0 {
		return oneOf(scalars...)
	}
	isObject := random.IntN(3) > 0
	children := make([]string, random.IntN(4))
	for i := range children {
		if isObject {
			children[i] = oneOf(`"a"`, `"a"`, `"B"`, `"c"`, `"A"`, `"D"`, `"\u0061"`, `"\ud800"`, "\"\xff\"", `"1"`) + oneOf(":", " : ")
		}
		children[i] += randomJSON(random, depth-1, scalars)
	}
	inside := strings.Join(children, oneOf(",", " ,\n")) + oneOf("", " ")
	if isObject {
		return "{" + inside + "}"
	}
	return "[" + inside + "]"
}

func requireSameAsUnmarshal[T any](t *testing.T, text string) {
	t.Helper()
	want, wantErr := rawjson.Decode[[1]T]("[" + text + "]") // an array is left to encoding/json
	got, err := rawjson.Decode[T](text)
	require.Equal(t, wantErr == nil, err == nil, "%T of %s: %v", got, text, err)
	require.Equal(t, want[0], got, "%T of %s", got, text)
}

func requireSameInContainers[T any](t *testing.T, text string) {
	t.Helper()
	requireSameAsUnmarshal[T](t, text)
	requireSameAsUnmarshal[[]*T](t, text)
	requireSameAsUnmarshal[pair[T]](t, text)
	requireSameAsUnmarshal[map[string]pair[T]](t, text)
}

func TestDecodingInOnePassGivesWhatEncodingJSONGives(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	kinds := [][]string{
		{"null", "0", "7", "-1", "300"},
		{"19.90", "0.1", "-0", "1e2", "1e999", "0.30000000000000004", "9007199254740993", "123456789.12345"},
		{"null", "true", "false"},
		{`""`, `"7"`, `"YQ=="`, `"é\n\"}"`, "\"\xff\"", `"::1"`},
		{"null", "{}", "[]"},
	}
	for i := range 1000 {
		text := randomJSON(random, random.IntN(4), kinds[i%len(kinds)])
		for _, same := range []func(*testing.T, string){
			requireSameInContainers[float64], requireSameInContainers[float32], requireSameInContainers[int8],
			requireSameInContainers[uint64], requireSameInContainers[bool], requireSameInContainers[string],
			requireSameInContainers[[]byte], requireSameInContainers[any], requireSameInContainers[json.Number],
			requireSameInContainers[json.RawMessage], requireSameInContainers[netip.Addr], requireSameInContainers[[2]int],
			requireSameInContainers[map[int]bool], requireSameInContainers[tree], requireSameInContainers[embedding],
		} {
			same(t, text)
		}
	}
}

func TestDecodingAllocatesNothingForEachRecord(t *testing.T) {
	text := "[" + strings.Repeat(`{"id":"x","a":19.90,"B":2},`, 1000) + "{}]"
	require.Less(t, testing.AllocsPerRun(1, func() {
		records, err := rawjson.Decode[[]pair[float64]](text)
		require.NoError(t, err)
		require.Len(t, records, 1001)
	}), 50.0)
}
