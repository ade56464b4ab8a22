package documenttest_test

import (
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// An item is a scalar of a document with its path, in which "*" stands for every index; or a line of
// a text. Counting items tells what a merge has dropped, without knowing how it matches elements.
type item struct{ path, value string }

type items map[item]int

// decode returns a document with its numbers in a canonical form.
func decode(text string) (any, error) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	var v any
	err := decoder.Decode(&v)
	return canonical(v), err
}

func canonical(v any) any {
	switch v := v.(type) {
	case json.Number:
		if r, ok := new(big.Rat).SetString(string(v)); ok {
			return json.Number(r.RatString())
		}
	case []any:
		for i := range v {
			v[i] = canonical(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = canonical(v[name])
		}
	}
	return v
}

func (all items) add(path string, v any) items {
	switch v := v.(type) {
	case []any:
		for _, element := range v {
			all.add(path+"/*", element)
		}
	case map[string]any:
		for name, member := range v {
			all.add(path+"/"+strings.NewReplacer("~", "~0", "/", "~1").Replace(name), member)
		}
	default:
		all[item{path, fmt.Sprintf("%T %v", v, v)}]++
	}
	return all
}

func jsonItems(text string) items {
	v, _ := decode(text) // a base that is not JSON has no items
	if v == nil {
		return items{}
	}
	return items{}.add("", v)
}

func lineItems(text string) items {
	all := items{}
	for line := range strings.Lines(text) {
		all[item{"", strings.TrimRight(line, "\r\n")}]++
	}
	return all
}

// isWithin reports whether the path of an item leads through a place.
func isWithin(path, place string) bool {
	tokens, prefix := strings.Split(path, "/"), strings.Split(place, "/")
	return len(prefix) <= len(tokens) && slices.EqualFunc(tokens[:len(prefix)], prefix, func(token, name string) bool {
		_, err := strconv.Atoi(name)
		return token == name || token == "*" && err == nil
	})
}

// dropped lists the additions and removals that the result lacks, outside the places of overlaps. An
// item that both sides have added or removed may count once.
func dropped(base, older, newer, result items, places []string) (lost []item) {
	for _, all := range []items{base, older, newer, result} {
		for it := range all {
			a, b, got := older[it]-base[it], newer[it]-base[it], result[it]-base[it]
			least, most := a+b, a+b
			switch {
			case a > 0 && b > 0:
				least = max(a, b)
			case a < 0 && b < 0:
				most = min(a, b)
			}
			isExcused := slices.ContainsFunc(places, func(place string) bool { return isWithin(it.path, place) })
			if (got < least || got > most) && !isExcused && !slices.Contains(lost, it) {
				lost = append(lost, it)
			}
		}
	}
	return lost
}

func TestTheOracleNoticesWhatIsDropped(t *testing.T) {
	lost := func(result string, places ...string) []item {
		return dropped(jsonItems(`{"a":[1],"b":1}`), jsonItems(`{"a":[1,2],"b":1}`), jsonItems(`{"a":[1,3]}`), jsonItems(result), places)
	}
	require.Empty(t, lost(`{"a":[1.0,2,3]}`))
	require.Equal(t, []item{{"/a/*", "json.Number 2"}}, lost(`{"a":[1,3]}`, "/b"))
	require.Empty(t, lost(`{"a":[1,3]}`, "/a/1"))
	require.Len(t, lost(`{"a":[1,2,3],"b":1}`), 1, "a removal is undone")
	require.Len(t, lost(`{"a":[1,2,2,3]}`), 1, "an addition counts twice")
}
