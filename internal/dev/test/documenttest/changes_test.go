package documenttest_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/examples"
)

func editOf(config, base, value string) plugins.Edit {
	return plugins.Edit{Key: []byte("k"), Base: []byte(base), Value: []byte(value), Config: []byte(config)}
}

func changesOf(t require.TestingT, m *plugins.Module, config, base, value string) []abi.Change {
	changes, err := m.ListChanges(context.Background(), editOf(config, base, value))
	require.NoError(t, err, "%.300s\n%.300s", base, value)
	return changes.List
}

// kindCounts has the number of changes of each abi.ChangeKind.
type kindCounts [3]int

func countKinds(changes []abi.Change) (n kindCounts) {
	for _, c := range changes {
		n[c.Kind]++
	}
	return n
}

// addDifferences is a plain model of list_changes without rules and moves. nil is an absent value.
func (n *kindCounts) addDifferences(before, after any) {
	was, now := keyedChildren(before), keyedChildren(after)
	switch {
	case after == nil:
		n[abi.Removed]++
		return
	case before == nil:
		n[abi.Added]++
	case fmt.Sprintf("%T", before) != fmt.Sprintf("%T", after), now == nil && before != after:
		n[abi.Changed]++
		was = nil
	}
	for key, child := range now {
		n.addDifferences(was[key], child)
	}
	for key := range was {
		if now[key] == nil {
			n[abi.Removed]++
		}
	}
}

// keyedChildren returns the members of an object, or the elements of an array that have an ID. It is nil for a scalar.
func keyedChildren(v any) map[string]any {
	elements, isArray := v.([]any)
	if !isArray {
		members, _ := v.(map[string]any)
		return members
	}
	byID := map[string]any{}
	for _, element := range elements {
		if object, _ := element.(map[string]any); object["id"] != nil {
			byID[plain(object["id"])] = object
		}
	}
	return byID
}

func TestChangesDependOnlyOnMeaning(t *testing.T) {
	m := load(t, examples.JSONMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		base := e.element(2+e.IntN(3), 3)
		value := e.edited(base, []float64{0.05, 0.3}[e.IntN(2)])
		var want kindCounts
		want.addDifferences(base, value)
		require.Equal(t, want, countKinds(changesOf(t, m, "", plain(base), plain(value))), "%s\n%s", plain(base), plain(value))
		config := []string{"", `{"/*":"newest"}`, `{"/1/n":"sum","/*/1/n":"sum"}`}[e.IntN(3)]
		require.ElementsMatch(t, changesOf(t, m, config, plain(base), plain(value)), changesOf(t, m, config, e.encoded(base), e.encoded(value)))
	})
}

func TestMergedValuesAreNotListedAsChanges(t *testing.T) {
	const rules = `{"/a":"sum","/b":"max","/c":"prose","/d":"list","/e":"set"}`
	const document = `{"a":%[1]d,"b":%[1]d,"c":"%[1]d","d":[{"id":1,"n":%[1]d}],"e":[{"id":%[1]d}],"f":["%[1]d"],"g":[{"n":%[1]d}]}`
	require.Empty(t, changesOf(t, load(t, examples.JSONMerge()), rules, fmt.Sprintf(document, 1), fmt.Sprintf(document, 2)))
}

func TestAMoveInEitherDirectionIsOneChange(t *testing.T) {
	const inA, inB = `{"a":[{"id":1,"t":0}],"b":[]}`, `{"a":[],"b":[{"id":1,"t":0}]}`
	m := load(t, examples.JSONMerge())
	there, back := changesOf(t, m, "", inA, inB), changesOf(t, m, "", inB, inA)
	require.Equal(t, kindCounts{abi.Changed: 1}, countKinds(there))
	require.Equal(t, kindCounts{abi.Changed: 1}, countKinds(back))
	require.Equal(t, there[0].Place, back[0].Place)
	require.NotEqual(t, there[0].Value, back[0].Value)
}

func TestAdditionsGiveWayInAFullListOfChanges(t *testing.T) {
	members := map[string]int{}
	for i := range 300 {
		members[strconv.Itoa(i)] = i
	}
	changes := changesOf(t, load(t, examples.JSONMerge()), "", `{"a":{},"p":0}`, `{"a":`+plain(members)+`,"p":1}`)
	require.Equal(t, kindCounts{abi.Changed: 1, abi.Added: abi.MaxStamps - 1}, countKinds(changes))
}

// Nodes store the hashes, and give them to the handlers of later releases.
func TestTheHashesOfChangesStayTheSame(t *testing.T) {
	changes := changesOf(t, load(t, examples.JSONMerge()), `{"/at":"newest"}`,
		`{"at":0,"cards":[{"id":1}]}`, `{"at":{"x":[-1.5,true,null,"a long string"]},"cards":[{"id":"b"}]}`)
	require.Equal(t, "[{744f7ea53ddeb5c 54fee8a1b3c897b2 0} {21cd41a9401f826d 1 1} {cc21839cd55aa0ab 21cd41a9403b6b77 1} {741bf88e9cb444bf 0 2}]", fmt.Sprintf("%x", changes))
}

// usualEdits returns edits of a document of about size bytes.
func usualEdits(size int) map[string]plugins.Edit {
	const rules = `{"/count":"sum","/body":"prose"}`
	var records []string
	for id := range size / len(record(1, 0)) {
		records = append(records, record(id, 0))
	}
	middle := record(len(records)/2, 0)
	list := `{"title":"a","items":[` + strings.Join(records, ",") + `],"saved":1}`
	half := strings.Repeat(strings.Repeat("some words ", 9)+`\n`, size/200)
	return map[string]plugins.Edit{
		"first field": editOf(rules, list, strings.Replace(list, `"a"`, `"b"`, 1)),
		"last field":  editOf(rules, list, strings.Replace(list, `"saved":1`, `"saved":2`, 1)),
		"record":      editOf(rules, list, strings.Replace(list, middle, record(len(records)/2, 10), 1)),
		"insertion":   editOf(rules, list, strings.Replace(list, middle, record(-1, 0)+","+middle, 1)),
		"typing":      editOf(rules, `{"body":"`+half+half+`"}`, `{"body":"`+half+"x"+half+`"}`),
	}
}

func TestListingAUsualEditNeedsAtMost20UnitsOfFuelPerByteOfItsValue(t *testing.T) {
	m := load(t, examples.JSONMerge())
	for name, edit := range usualEdits(100_000) {
		changes, err := m.ListChanges(t.Context(), edit)
		require.NoError(t, err)
		require.Less(t, int(changes.Fuel), 20*len(edit.Value), name)
	}
}

func BenchmarkListChanges(b *testing.B) {
	m := load(b, examples.JSONMerge())
	for _, size := range []int{1000, 100_000} {
		edits := usualEdits(size)
		for _, name := range slices.Sorted(maps.Keys(edits)) {
			b.Run(fmt.Sprint(size/1000, "kB/", name), func(b *testing.B) {
				var fuel uint64
				for b.Loop() {
					changes, err := m.ListChanges(b.Context(), edits[name])
					if err != nil {
						b.Fatal(err)
					}
					fuel = changes.Fuel
				}
				b.ReportMetric(float64(fuel), "fuel/op")
			})
		}
	}
}
