package jsonchanges_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/jsonchanges"
	"github.com/kvnode/kvnode/plugins/abi"
)

func pointers(fields []abi.Field) (all []string) {
	for _, f := range fields {
		all = append(all, string(f.Pointer))
	}
	return all
}

type example struct {
	before, after string
	want          []string
}

func examples() []example {
	nested := func(levels int, value string) string {
		return strings.Repeat("[", levels) + value + strings.Repeat("]", levels)
	}
	list := func(n int, value string) string { return "[" + strings.Repeat(value+",", n-1) + value + "]" }
	long := strings.Repeat("n", 2000)
	return []example{
		{`{"a":12,"b":[1,{"c":2}]}`, `{"a":123,"b":[1,{"c":3},4]}`, []string{"/a", "/b/1/c", "/b/2"}},
		{`{"a":10,"é":"😀"}`, "\ufeff" + ` {"\u00e9":"\ud83d\ude00", "a":1.0e1} `, nil},
		{`{"paid":false}`, `{"paid":false,"p\u0061id":true}`, []string{"/paid"}},
		{`{"paid":true,"paid":false}`, `{"paid":true}`, []string{"/paid"}},
		{`{"a":1,"a":3}`, `{"a":2,"a":3}`, nil},
		{`{"a/~":1}`, `{"":1}`, []string{"/a~1~0", "/"}},
		{`["\ud800",9007199254740992,1e99999999999]`, `["\ud801",9007199254740993,1e99999999998]`, []string{"/0", "/1", "/2"}},
		{"[\"\xff\"]", "[\"\xfe\"]", []string{"/0"}},
		{`{"a":{}}`, `{"a":[]}`, []string{"/a"}},
		{`{"a":1}`, `{"a":1}{"a":2}`, []string{""}},
		{`{"a":1}`, `{"a":1,}`, []string{""}},
		{`text`, `text`, nil},
		{nested(100, "1"), nested(100, "2"), []string{strings.Repeat("/0", 100)}},
		{nested(101, "1"), nested(101, "2"), []string{""}},
		{`{"a":` + list(256, "1") + `,"b":1,"c":1}`, `{"a":` + list(256, "2") + `,"b":2,"c":1}`, []string{"/a", "/b"}},
		{list(300, "[1]"), list(300, "[1.0]"), nil},
		{list(300, "[1]"), list(300, "[2]"), []string{""}},
		{`{"a":{"` + long + `":[1]}}`, `{"a":{"` + long + `":[2]}}`, []string{"/a"}},
	}
}

func TestChanges(t *testing.T) {
	for _, e := range examples() {
		changes := jsonchanges.Find([]byte(e.before), []byte(e.after)).Changes
		require.Equal(t, e.want, pointers(changes), "%s to %s", e.before, e.after)
	}
}

func TestCreatingAKeyIsOneChange(t *testing.T) {
	found := jsonchanges.Find(nil, []byte(` {"a":1}`))
	changes, members := found.Changes, found.Members
	require.Equal(t, []abi.Field{{After: abi.Span{Offset: 1, Len: 7}}}, changes)
	require.Equal(t, []abi.Field{{Pointer: []byte("/a"), After: abi.Span{Offset: 6, Len: 1}}}, members)
	changes = jsonchanges.Find(nil, []byte{}).Changes
	require.Len(t, changes, 1)
}

func TestRandomDocumentsAgreeWithDecoding(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		seed := random.Uint64()
		generate := func() []byte { return []byte(randomValue(rand.New(rand.NewPCG(seed, 0)), random, 0)) }
		requireAgreement(t, generate(), generate())
	}
}

// randomValue follows shape, except where noise makes it deviate.
func randomValue(shape, noise *rand.Rand, depth int) string {
	pick := func(all ...string) string {
		if i := shape.IntN(len(all)); noise.IntN(10) > 0 {
			return all[i]
		}
		return all[noise.IntN(len(all))]
	}
	if shape.IntN(4) < depth {
		return pick("1", "1.0", "10", "1e1", "-0", "0", `"a"`, `"\u0061"`, "null", "true", "[ ]", "{}")
	}
	brackets := pick("[]", "{}", "{}")
	children := make([]string, len(pick("1", "22", "333", "4444")))
	for i := range children {
		if brackets == "{}" {
			children[i] = pick(`"a":`, `"\u0061" : `, `"b":`, `"/":`, `"":`)
		}
		children[i] += randomValue(shape, noise, depth+1)
	}
	return brackets[:1] + strings.Join(children, pick(",", " , ")) + brackets[1:]
}

func FuzzChangesAgreeWithDecoding(f *testing.F) {
	for _, e := range examples() {
		f.Add([]byte(e.before), []byte(e.after))
	}
	// encoding/json replaces half a surrogate pair, and math/big expands exponents.
	beyondDecoding := regexp.MustCompile(`(?i)\\ud|e[-+]?\d{4}`)
	f.Fuzz(func(t *testing.T, before, after []byte) {
		changes := jsonchanges.Find(before, after).Changes
		require.LessOrEqual(t, len(changes), abi.MaxFields)
		for _, text := range [][]byte{before, after} {
			if len(text) == 0 || len(text) > 200 || !utf8.Valid(text) || beyondDecoding.Match(text) {
				return
			}
		}
		requireAgreement(t, before, after)
	})
}

func requireAgreement(t *testing.T, before, after []byte) {
	t.Helper()
	decoded := func(fields []abi.Field) map[string][2]any {
		all := map[string][2]any{}
		for _, f := range fields {
			all[string(f.Pointer)] = [2]any{decode(f.Before.In(before)), decode(f.After.In(after))}
		}
		require.Len(t, fields, len(all))
		return all
	}
	found := jsonchanges.Find(before, after)
	changes, members := found.Changes, found.Members
	a, b := decode(before), decode(after)
	require.Equal(t, differences("", a, b), decoded(changes), "%s to %s", before, after)
	want := map[string][2]any{}
	if x, ok := a.(container); ok && x.isObject {
		maps.Copy(want, childPairs(a, b))
	}
	require.Equal(t, want, decoded(members), "%s to %s", before, after)
}

// container has its children by their pointers.
type container struct {
	isObject bool
	children map[string]any
}

// decode returns nil for an absent value, a container, or a string that describes anything else.
func decode(text []byte) any {
	if text == nil {
		return nil
	}
	unmarked := bytes.TrimPrefix(text, []byte("\ufeff"))
	decoder := json.NewDecoder(bytes.NewReader(unmarked))
	decoder.UseNumber()
	var value any
	if !json.Valid(unmarked) || decoder.Decode(&value) != nil {
		return "not JSON: " + string(text)
	}
	return normalize(value)
}

func normalize(value any) any {
	children := map[string]any{}
	switch v := value.(type) {
	case map[string]any:
		for name, child := range v {
			children["/"+strings.ReplaceAll(strings.ReplaceAll(name, "~", "~0"), "/", "~1")] = normalize(child)
		}
		return container{true, children}
	case []any:
		for i, child := range v {
			children["/"+strconv.Itoa(i)] = normalize(child)
		}
		return container{false, children}
	case json.Number:
		exact, _ := new(big.Rat).SetString(string(v))
		return exact.String()
	}
	return fmt.Sprintf("%#v", value)
}

// childPairs returns nil unless both values are containers of one kind.
func childPairs(a, b any) map[string][2]any {
	x, isX := a.(container)
	y, isY := b.(container)
	if !isX || !isY || x.isObject != y.isObject {
		return nil
	}
	pairs := map[string][2]any{}
	for _, c := range []container{x, y} {
		for name := range c.children {
			pairs[name] = [2]any{x.children[name], y.children[name]}
		}
	}
	return pairs
}

func differences(pointer string, a, b any) map[string][2]any {
	all := map[string][2]any{}
	pairs := childPairs(a, b)
	if pairs == nil && !reflect.DeepEqual(a, b) {
		all[pointer] = [2]any{a, b}
	}
	for name, pair := range pairs {
		maps.Copy(all, differences(pointer+name, pair[0], pair[1]))
	}
	return all
}

// repeats returns examples that want the repeated name, if there is one.
func repeats() []example {
	return []example{
		{`{"paid":false}`, `{"paid":true,"paid":false}`, []string{"paid"}},
		{`{"a":[{"b":1}]}`, `{"a":[{"b":2,"\u0062":1}]}`, []string{"b"}},
		{`{}`, `{"a":{"b":{"c":"}","d" :1,"d":2}}}`, []string{"d"}},
		{`not JSON`, `[{"a":1,"a":1}]`, []string{"a"}},
		{`{}`, `{"a":{"a":"a","b":{"a":1},"c":["b","b"]},"b":1}`, nil},
		{`{"old":{"a":1,"a":2}}`, `{"old":{"a":1,"a":2},"b":1}`, nil},
		{`{}`, `{"a":1,"a":`, nil},
	}
}

func TestFindsARepeatedNameInWhatHasChanged(t *testing.T) {
	for _, e := range repeats() {
		var got []string
		if name := jsonchanges.Find([]byte(e.before), []byte(e.after)).Repeated; name != nil {
			got = []string{*name}
		}
		require.Equal(t, e.want, got, e.after)
	}
}
