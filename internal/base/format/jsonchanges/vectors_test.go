package jsonchanges_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/jsonchanges"
	"github.com/kvnode/kvnode/plugins/abi"
)

var rewrite = flag.Bool("rewrite", false, "rewrite testdata/vectors.jsonl")

// vector is a line of testdata/vectors.jsonl, which clients/javascript/test/offline-checks.test.js reads too.
// Its texts have one character for each byte, and null is an absent value.
type vector struct {
	Before *string `json:"before"`
	After  *string `json:"after"`
	// A field is its pointer, and then its offset and length in both values.
	Changes  [][5]any `json:"changes"`
	Members  [][5]any `json:"members"`
	Repeated *string  `json:"repeated"`
}

func TestTheVectorsForBrowsersAreCurrent(t *testing.T) {
	const path = "testdata/vectors.jsonl"
	var got bytes.Buffer
	encoder := json.NewEncoder(&got)
	for _, pair := range vectorInputs() {
		found := jsonchanges.Find(pair[0], pair[1])
		v := vector{Before: latin1(pair[0]), After: latin1(pair[1]), Changes: rows(found.Changes), Members: rows(found.Members)}
		if found.Repeated != nil {
			v.Repeated = latin1([]byte(*found.Repeated))
		}
		require.NoError(t, encoder.Encode(v))
	}
	if *rewrite {
		require.NoError(t, os.WriteFile(path, got.Bytes(), 0o600))
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), got.String(), "change clients/javascript/src/offline/json-changes.js too, and pass -rewrite")
}

func vectorInputs() (pairs [][2][]byte) {
	add := func(before, after string) { pairs = append(pairs, [2][]byte{[]byte(before), []byte(after)}) }
	for _, e := range append(examples(), repeats()...) {
		add(e.before, e.after)
	}
	for _, text := range []string{
		``, ` {"a":1} `, `[1]`, `text`, `01`, `-`, `1.`, `1e`, `tru`, `"\x"`, `"\u12"`, "\"\t\"", `"a`, `[1,]`, `{"a"}`, `{1:1}`, "\ufeff",
		`{"\ud83d":1,"\ud83d\ude00\n\\u0041":2}`,
	} {
		pairs = append(pairs, [2][]byte{nil, []byte(text)}, [2][]byte{[]byte(text), nil})
	}
	add(`[0,-0.0e5,120,0.0012,1e2147483647,1e2147483648,1E+2,-1]`, `[-0,0,1.2e2,12e-4,1.0e2147483647,1.0e2147483648,100,1]`)
	object := func(members, value int) string {
		all := make([]string, members)
		for i := range all {
			all[i] = fmt.Sprintf(`"%d":%d`, i, value)
		}
		return "{" + strings.Join(all, ",") + "}"
	}
	add(object(abi.MaxFields, 1), object(abi.MaxFields, 2))
	add(object(abi.MaxFields+1, 1), object(abi.MaxFields+1, 2))
	add(object(abi.MaxFields, 1), `{"other":1}`)
	add(`{"a":`+object(200, 1)+`,"b":`+object(60, 1)+`,"c":1}`, `{"a":`+object(200, 2)+`,"b":`+object(60, 2)+`,"c":2}`)
	for _, length := range []int{1023, 1024} {
		add(`{}`, `{"`+strings.Repeat("n", length)+`":1}`)
	}
	random := rand.New(rand.NewPCG(3, 4))
	for range 200 {
		seed := random.Uint64()
		generate := func() string { return randomValue(rand.New(rand.NewPCG(seed, 0)), random, 0) }
		add(generate(), generate())
	}
	return pairs
}

func latin1(text []byte) *string {
	if text == nil {
		return nil
	}
	runes := make([]rune, len(text))
	for i, b := range text {
		runes[i] = rune(b)
	}
	return new(string(runes))
}

func rows(fields []abi.Field) [][5]any {
	all := [][5]any{}
	for _, f := range fields {
		all = append(all, [5]any{latin1(append([]byte{}, f.Pointer...)), f.Before.Offset, f.Before.Len, f.After.Offset, f.After.Len})
	}
	return all
}
