// Package jsonpairs generates the bases and values of edits, for tests and benchmarks of code that reads JSON.
package jsonpairs

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// Pair is an edit.
type Pair struct{ Base, Value []byte }

// Random returns a small document and the result of a few edits, in either order. Many results are not JSON.
func Random(r *rand.Rand) Pair {
	tokens := appendValue(nil, r, 2+r.IntN(10))
	base := []byte(strings.Join(tokens, ""))
	for range r.IntN(4) {
		i := r.IntN(len(tokens))
		switch token := tokens[i]; {
		case r.IntN(8) == 0:
			at := r.IntN(len(token) + 1)
			tokens[i] = token[:at] + pick(r, fragments) + token[min(len(token), at+r.IntN(3)):]
		case strings.HasSuffix(token, ":"):
			tokens[i] = pick(r, "|"+token+scalar(r)+",") + pick(r, names) + ":"
		case strings.HasPrefix(token, `"`) && len(token) > 1:
			at := 1 + r.IntN(len(token)-1)
			tokens[i] = token[:at] + pick(r, characters) + token[at:]
		case !strings.ContainsAny(token, "{}[], \n"):
			tokens[i] = strings.Join(appendValue(nil, r, r.IntN(2)), "")
		}
	}
	value := []byte(strings.Join(tokens, ""))
	if r.IntN(2) == 0 {
		return Pair{Base: value, Value: base}
	}
	return Pair{Base: base, Value: value}
}

// These list the choices of pick.
const (
	names      = `"a"|"b"|"c"|"d"|"e/~"|""|"\u0061"|"é"|"0"|` + "\"\xff\""
	literals   = `0|1|12|123|-0|1.50|1e3|2E-7|true|false|null`
	characters = `a|a|aaaaaaaaa| |é|\u00e9|😀|\ud83d|\n|\\|\"|u|1|]|,|` + "\x7f|\xc3"
	fragments  = `|"|\|\u|{|}|[|]|,|:|0|-|+|.|e| |` + "\n|\x00|\x1f|\v|\u00a0|\ufeff"
)

func pick(r *rand.Rand, choices string) string {
	all := strings.Split(choices, "|")
	return all[r.IntN(len(all))]
}

func scalar(r *rand.Rand) string {
	if r.IntN(2) == 0 {
		return pick(r, literals)
	}
	var text strings.Builder
	for range r.IntN(8) {
		text.WriteString(pick(r, characters))
	}
	return `"` + text.String() + `"`
}

// appendValue appends the tokens of a value with at most depth levels. A name and its colon are one token.
func appendValue(tokens []string, r *rand.Rand, depth int) []string {
	if r.IntN(8) == 0 {
		tokens = append(tokens, pick(r, " |\r\n\t"))
	}
	if depth == 0 || r.IntN(5) == 0 {
		return append(tokens, scalar(r))
	}
	brackets := pick(r, "{}|[]")
	tokens = append(tokens, brackets[:1])
	for i := range r.IntN(5) {
		childDepth := depth - 1
		if i > 0 {
			tokens = append(tokens, ",")
			childDepth = min(childDepth, r.IntN(3))
		}
		if brackets == "{}" {
			tokens = append(tokens, pick(r, names)+":")
		}
		tokens = appendValue(tokens, r, childDepth)
	}
	return append(tokens, brackets[1:])
}

// Extreme returns edits at the limits that readers of JSON have, in both directions.
func Extreme() (pairs []Pair) {
	add := func(base, value string) {
		pairs = append(pairs, Pair{[]byte(base), []byte(value)}, Pair{[]byte(value), []byte(base)})
	}
	nested := func(depth int, inner string) string {
		return strings.Repeat("[", depth) + inner + strings.Repeat("]", depth)
	}
	for _, depth := range []int{7, 8, 9, 99, 100, 10_000} {
		add(nested(depth, "1"), nested(depth, "2"))
		add(nested(depth, "1"), nested(depth, "[]"))
	}
	for _, count := range []int{15, 16, 63, 64, 65, 16_383, 16_384} {
		add("["+strings.Repeat("1,", count)+"1]", "["+strings.Repeat("1,", count)+"2]")
		add("[["+strings.Repeat("1,", count)+"1]]", "[["+strings.Repeat("2,", count)+"2]]")
	}
	for _, digits := range []string{strings.Repeat("7", 4300), strings.Repeat("7", 4301)} {
		for _, format := range []string{"%s", "[0.%s]", "[1e%s]", `["%s"]`, "[%s"} {
			add("[]", fmt.Sprintf(format, digits))
		}
	}
	long := strings.Repeat("a", 150_000)
	add(nested(7, `"`+long+`"`), nested(7, `"`+long+`b"`))
	add(`{"a":{"`+long+`":1}}`, `{"a":{"`+long+`":2}}`)
	add(`{"a":1,"\u0061":3}`, `{"a":2,"\u0061":3}`)
	add("\ufeff[1]", "[2]")
	add("12", "12 3")
	add("", "1")
	return pairs
}

// Benchmark measures a function with one key that is typed into documents of 100 kB.
func Benchmark(b *testing.B, run func(Pair)) {
	b.Helper()
	const sentence = `The café opens at nine, and \"tea\" is served until the last guest has left.\n`
	var cards, updates []string
	for i := range 1000 {
		cards = append(cards, fmt.Sprintf(`{"id":"card-%d","title":"Buy milk and eggs","done":false,"votes":%d,"tags":["home","food"]}`, i, i))
		updates = append(updates, fmt.Sprintf(`"%016x":"%s"`, i, strings.Repeat("AQLx", 20)))
	}
	half := strings.Repeat(sentence, 640)
	edits := map[string][3]string{
		"prose":   {`{"title":"Notes","text":"` + half, "x", half + `"}`},
		"cards":   {`{"cards":[` + strings.Join(cards[:500], ",") + `,{"title":"`, "x", `"},` + strings.Join(cards[500:], ",") + "]}"},
		"members": {`{"text":{` + strings.Join(updates[:500], ","), `,"new":"AQLx"`, "," + strings.Join(updates[500:], ",") + "}}"},
	}
	for _, name := range slices.Sorted(maps.Keys(edits)) {
		before, typed, after := edits[name][0], edits[name][1], edits[name][2]
		pair := Pair{Base: []byte(before + after), Value: []byte(before + typed + after)}
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(pair.Value)))
			b.ReportAllocs()
			for b.Loop() {
				run(pair)
			}
		})
	}
}

// Fuzz runs a check on the extreme pairs and on count random ones, and with -fuzz on the mutations of some.
func Fuzz(f *testing.F, count int, check func(testing.TB, Pair)) {
	f.Helper()
	const numSeeds = 50
	for _, pair := range Extreme() {
		check(f, pair)
	}
	r := rand.New(rand.NewPCG(1, 2))
	for i := range count {
		pair := Random(r)
		if i < numSeeds {
			f.Add(pair.Base, pair.Value)
		}
		check(f, pair)
	}
	f.Fuzz(func(t *testing.T, base, value []byte) { check(t, Pair{Base: base, Value: value}) })
}
