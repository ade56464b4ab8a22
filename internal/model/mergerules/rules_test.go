package mergerules_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/mergerules"
	"github.com/kvnode/kvnode/kv"
)

const cart = `{"votes":1e999,"note":null,"items":[{"sku":"tea"},{"sku":"egg","qty":6}],"files":{"a.txt":{"size":1}},"tags":[],"a/b":1}`

func sampleOf(t *testing.T, values ...string) mergerules.Sample {
	t.Helper()
	s, err := mergerules.ReadSample(func(yield func(kv.Entry, error) bool) {
		for _, value := range values {
			if !yield(kv.Entry{Value: []byte(value)}, nil) {
				return
			}
		}
	})
	require.NoError(t, err)
	return s
}

func check(s mergerules.Sample, path string) []mergerules.Warning {
	return mergerules.Rules{}.With(path, "sum").Check(s)
}

func TestAPathThatMatchesGetsNoWarning(t *testing.T) {
	s := sampleOf(t, "not JSON", `{"other":1}`, cart)
	require.Equal(t, 2, s.NumDocuments)
	for _, path := range []string{"", "/votes", "/note", "/other", "/items/*/qty", "/items/1", "/*/*/size", "/files/a.txt", "/a~1b"} {
		require.Empty(t, check(s, path), path)
	}
}

func TestTheNearestExistingPathIsSuggested(t *testing.T) {
	s := sampleOf(t, cart)
	for path, want := range map[string]string{
		"/vote": "/votes", "/Votes": "/votes", "/item/*/qyt": "/items/*/qty", "/items/qty": "/items/*/qty", "/qty": "/items/*/qty",
		"/cart/items": "/items", "/items/": "/items", "/": "", "/files/size": "/files/*/size",
		"/item[*].qty": "/items/*/qty", "$..qty": "/items/*/qty", "items.qty": "/items/*/qty",
	} {
		warnings := check(s, path)
		require.Len(t, warnings, 1, path)
		require.Equal(t, &want, warnings[0].Suggestion, path)
	}
}

func TestAWarningWithoutASuggestionSaysWhatExists(t *testing.T) {
	for config, want := range map[string]string{
		`{"/items/*/quantity":"sum"}`:         `the path "/items/*/quantity" matches nothing in a sample of 1 document: "/items/*" has "qty", "sku"`,
		`{"/tags/*":"newest"}`:                `the path "/tags/*" matches nothing in a sample of 1 document`,
		`{"/items":["delete-wins","id:SKU"]}`: `no element of "/items" has the member "SKU" in a sample of 1 document: they have "qty", "sku"`,
	} {
		warnings := mergerules.Parse(config).Check(sampleOf(t, cart))
		require.Len(t, warnings, 1, config)
		require.Equal(t, want, warnings[0].Message)
	}
}

func TestAnEmptyTableGetsOnlyWarningsAboutTheSyntax(t *testing.T) {
	for path, want := range map[string]string{
		"/items[*].qty": "/items/*/qty", "$.items": "/items", "$": "", "votes": "/votes", ".items[].qty": "/items/*/qty", "/a.b": "/a/b",
		"$['a/b'][0]": "/a~1b/0", "$.items[?(@.sku)].qty": "/items/*/qty", "/items/[*]/qty": "/items/*/qty", "#/a~1b": "/a~1b",
	} {
		warnings := check(mergerules.Sample{}, path)
		require.Len(t, warnings, 1, path)
		require.Equal(t, &want, warnings[0].Suggestion, path)
	}
	require.Nil(t, check(mergerules.Sample{}, "$..qty")[0].Suggestion)
	for _, path := range []string{"", "/vote", "/$ref", "/.hidden", "/items/*/qty"} {
		require.Empty(t, check(mergerules.Sample{}, path), path)
	}
}

func TestASampleIsBounded(t *testing.T) {
	large := `"` + strings.Repeat("x", 1<<20) + `"`
	require.Equal(t, 4, sampleOf(t, slices.Repeat([]string{large}, 10)...).NumDocuments)

	var members []string
	for i := range 30_000 {
		members = append(members, fmt.Sprintf(`"%d":0`, i))
	}
	wide := sampleOf(t, "{"+strings.Join(members, ",")+`,"last":0}`)
	require.Empty(t, check(wide, "/last"), "a document that was read in part proves nothing")
}

func TestRulesKeepTheirOrderAndLists(t *testing.T) {
	rules := mergerules.Parse(`{"/z": "sum", "/*/<b>": ["prose", "delete-wins"], "/a/*": "max"}`)
	require.Equal(t, []string{"max"}, rules.At([]string{"a", "<b>"}))
	require.Equal(t, []string{"prose", "delete-wins"}, rules.At([]string{"c", "<b>"}))
	//nolint:testifylint // the order counts
	require.Equal(t, `{"/z":"min","/*/<b>":["prose","delete-wins"],"/a/*":"max","/n":"set"}`, rules.With("/z", "min").With("/n", "set").String())
	for _, other := range []string{"", "[]", `{"/a":1}`, `{"/a"`} {
		require.Empty(t, mergerules.Parse(other), other)
	}
}
