package documenttest_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/examples"
)

// A stampedKey makes the stamps of a key's edits, as nodes do.
type stampedKey struct {
	t      require.TestingT
	module *plugins.Module
	config string
	stamps map[uint64]abi.Stamp
}

func newStampedKey(t require.TestingT, m *plugins.Module, config string) *stampedKey {
	return &stampedKey{t: t, module: m, config: config, stamps: map[uint64]abi.Stamp{}}
}

// A save is one edit.
type save struct {
	base, value string
	time        uint64
}

// accept stamps an edit. Edits must come in the order of their times.
func (k *stampedKey) accept(s save, earliest uint64) {
	for _, c := range changesOf(k.t, k.module, k.config, s.base, s.value) {
		k.stamps[c.Place] = abi.Stamp{Change: c, Time: s.time, Earliest: earliest}
	}
}

// input returns the call that applies an edit to the value of another.
func (k *stampedKey) input(other, edit save) plugins.Input {
	in := withConfig(conflict(edit.base), k.config)
	in.Versions = []plugins.Version{{Value: []byte(edit.value), Time: edit.time}, {Value: []byte(other.value), Time: other.time}}
	in.Stamps = slices.Collect(maps.Values(k.stamps))
	if edit.time > other.time {
		slices.Reverse(in.Versions)
		in.Edit = 1
	}
	return in
}

func TestStampsDecideWhereTheNewestWins(t *testing.T) {
	m := load(t, examples.JSONMerge())
	// The saves are in the order of time. The device's one edit of the base is applied to the office's last value.
	const device = "device "
	for _, c := range []struct {
		name, config, base string
		saves              []string
		want               string
		overlaps           []string
	}{
		{
			"Tuesday's price survives Wednesday's note", "", `{"p":0,"n":0}`,
			[]string{`{"p":1,"n":0}`, device + `{"p":2,"n":0}`, `{"p":1,"n":1}`},
			`{"p":2,"n":1}`,
			[]string{"/p"},
		},
		{
			"an older price loses", "", `{"p":0}`,
			[]string{device + `{"p":2}`, `{"p":1}`},
			`{"p":1}`,
			[]string{"/p"},
		},
		{
			"both add a member with fields", "", `{}`,
			[]string{`{"a":{"p":1}}`, device + `{"a":{"p":2}}`, `{"a":{"p":1},"n":1}`},
			`{"a":{"p":2},"n":1}`,
			[]string{"/a/p"},
		},
		{
			"a value with the rule newest wins whole", `{"/at":"newest"}`, `{"at":[0,0]}`,
			[]string{`{"at":[1,0]}`, device + `{"at":[0,2]}`, `{"at":[1,0],"n":1}`},
			`{"at":[0,2],"n":1}`, nil,
		},
		{
			"elements are identified by their rule", `{"":"id:sku"}`, `[{"p":0,"sku":1}]`,
			[]string{`[{"p":1,"sku":1}]`, device + `[{"p":2,"sku":1}]`, `[{"sku":2},{"p":1,"sku":1}]`},
			`[{"sku":2},{"p":2,"sku":1}]`,
			[]string{"/1/p"},
		},
		{
			"moving a card does not change its title", "", `{"a":[],"b":[{"id":1,"t":0}]}`,
			[]string{`{"a":[],"b":[{"id":1,"t":1}]}`, device + `{"a":[],"b":[{"id":1,"t":2}]}`, `{"a":[{"id":1,"t":1}],"b":[]}`},
			`{"a":[{"id":1,"t":2}],"b":[]}`,
			[]string{"/a/0/t"},
		},
		{
			"the newer move wins, whatever was edited later", "", `{"a":[{"id":1}],"b":[],"c":[]}`,
			[]string{`{"a":[],"b":[{"id":1}],"c":[]}`, device + `{"a":[],"b":[],"c":[{"id":1}]}`, `{"a":[],"b":[{"id":1}],"c":[],"n":1}`},
			`{"a":[],"b":[],"c":[{"id":1}],"n":1}`,
			[]string{"/c/0"},
		},
		{
			"a card that was moved back later stays, also under manual", `{"":"manual"}`, `{"a":[{"id":1,"t":0}],"b":[]}`,
			[]string{device + `{"a":[],"b":[{"id":1,"t":1}]}`, `{"a":[],"b":[{"id":1,"t":0}]}`, `{"a":[{"id":1,"t":0}],"b":[]}`},
			`{"a":[{"id":1,"t":1}],"b":[]}`,
			[]string{"/a/0"},
		},
		{
			"a move wins against an earlier move back", "", `{"a":[{"id":1}],"b":[]}`,
			[]string{`{"a":[],"b":[{"id":1}]}`, `{"a":[{"id":1}],"b":[]}`, device + `{"a":[],"b":[{"id":1}]}`},
			`{"a":[],"b":[{"id":1}]}`, nil,
		},
		{
			"equal IDs in two arrays are different records", "", `{"a":[{"id":1,"t":0}],"b":[{"id":1,"t":0}]}`,
			[]string{
				`{"a":[{"id":1,"t":1}],"b":[{"id":1,"t":0}]}`, device + `{"a":[{"id":1,"t":2}],"b":[{"id":1,"t":0}]}`,
				`{"a":[{"id":1,"t":1}],"b":[{"id":1,"t":1}]}`,
			},
			`{"a":[{"id":1,"t":2}],"b":[{"id":1,"t":1}]}`,
			[]string{"/a/0/t"},
		},
		{
			"a newer null replaces an edited object", "", `{"a":{"s":0}}`,
			[]string{`{"a":{"s":1}}`, device + `{"a":null}`, `{"a":{"s":1},"n":1}`},
			`{"a":null,"n":1}`,
			[]string{"/a"},
		},
		{
			"a newer edit of an object wins against null", "", `{"a":{"s":0}}`,
			[]string{`{"a":null}`, device + `{"a":{"s":1}}`, `{"a":null,"n":1}`},
			`{"a":{"s":1},"n":1}`,
			[]string{"/a"},
		},
		{
			"a newer edit of a text wins against null", `{"/a":"prose"}`, `{"a":"x"}`,
			[]string{`{"a":null}`, device + `{"a":"x y"}`},
			`{"a":"x y"}`,
			[]string{"/a"},
		},
		{
			"by position, the last save wins", "", `[0,0]`,
			[]string{`[1,0]`, device + `[2,0]`, `[1,3]`},
			`[1,3]`,
			[]string{"/0"},
		},
		{
			"an edit still wins against a newer removal", "", `{"p":0}`,
			[]string{device + `{"p":2}`, `{}`},
			`{"p":2}`,
			[]string{"/p"},
		},
		{
			"a ticket that is reopened later stays open", "", `{"s":0,"n":0}`,
			[]string{device + `{"s":1,"n":1}`, `{"s":1,"n":0}`, `{"s":0,"n":0}`},
			`{"s":0,"n":1}`,
			[]string{"/s"},
		},
		{
			"a change back is reported at its index in the result, and is not manual", `{"":"manual"}`, `[{"id":1,"s":0}]`,
			[]string{device + `[{"id":2},{"id":1,"s":1}]`, `[{"id":1,"s":1}]`, `[{"id":1,"s":0,"n":1}]`},
			`[{"id":2},{"id":1,"s":0,"n":1}]`,
			[]string{"/1/s"},
		},
		{
			"an earlier change back loses", "", `{"s":0}`,
			[]string{`{"s":1}`, `{"s":0}`, device + `{"s":2}`},
			`{"s":2}`, nil,
		},
		{
			"a sum that returns to its old value is no change back", `{"/n":"sum"}`, `{"n":5}`,
			[]string{device + `{"n":4}`, `{"n":6}`, `{"n":5}`},
			`{"n":4}`, nil,
		},
		{
			"putting a card back is no change back", "", `[{"id":1,"t":0}]`,
			[]string{device + `[{"id":1,"t":2}]`, `[]`, `[{"id":1,"t":0}]`},
			`[{"id":1,"t":2}]`, nil,
		},
		{
			"a repeated ID identifies nothing", "", `[{"id":1,"s":0},{"id":1,"s":5}]`,
			[]string{device + `[{"id":1,"s":1},{"id":1,"s":5}]`, `[{"id":1,"s":0},{"id":1,"s":0}]`},
			`[{"id":1,"s":1},{"id":1,"s":0}]`, nil,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			k, office, edit := newStampedKey(t, m, c.config), save{value: c.base}, save{value: c.base}
			for i, text := range c.saves {
				last := &office
				if strings.HasPrefix(text, device) {
					last = &edit
				}
				*last = save{last.value, strings.TrimPrefix(text, device), uint64(i + 1)}
				k.accept(*last, last.time)
			}
			v := merge(t, m, k.input(office, edit))
			require.JSONEq(t, c.want, string(v.Value))
			require.Equal(t, c.overlaps, v.Overlaps)
		})
	}
}

// One call applies all edits from one side of a network split. Those have moved a card, and later moved it back.
func TestAMoveBackWinsAlsoWithinTheAppliedEdits(t *testing.T) {
	const base, moved = `[{"id":"x","in":[]},{"id":"y","in":[{"id":1}]}]`, `[{"id":"x","in":[{"id":1}]},{"id":"y","in":[]}]`
	m := load(t, examples.JSONMerge())
	k, office := newStampedKey(t, m, ""), save{base, moved, 11}
	for _, s := range []save{office, {base, moved, 12}, {moved, base, 13}} {
		k.accept(s, s.time)
	}
	v := merge(t, m, k.input(office, save{base, base, 13}))
	require.JSONEq(t, base, string(v.Value))
	require.Equal(t, []string{"/1/in/0"}, v.Overlaps)

	v = merge(t, m, k.input(office, save{base, base, 12}))
	require.JSONEq(t, moved, string(v.Value), "the move back is a later edit, which a further call will apply")

	k.accept(save{moved, base, 13}, 0)
	v = merge(t, m, k.input(office, save{base, base, 13}))
	require.JSONEq(t, moved, string(v.Value), "it may be a late retry of a move that the base has")
}

// A write sets the price to 1, a colleague corrects it to 2, and a late retry of the write then gets the newest stamp.
func TestALateRetryDoesNotUndoACorrection(t *testing.T) {
	m := load(t, examples.JSONMerge())
	k := newStampedKey(t, m, "")
	correction, retry := save{`{"p":1}`, `{"p":2}`, 2}, save{`{"p":0}`, `{"p":1}`, 3}
	k.accept(correction, 2)
	k.accept(retry, 2)
	t.Run("its earliest time is not after the correction", func(t *testing.T) {
		v := merge(t, m, k.input(retry, correction))
		require.JSONEq(t, `{"p":2}`, string(v.Value))
		require.Zero(t, v.NumOverlaps)
	})
	t.Run("an edit that leaves the price unchanged does not bring it back", func(t *testing.T) {
		for _, time := range []uint64{1, 4} {
			v := merge(t, m, k.input(correction, save{`{"p":1}`, `{"p":1,"n":1}`, time}))
			require.JSONEq(t, `{"p":2,"n":1}`, string(v.Value))
			require.Zero(t, v.NumOverlaps)
		}
	})
}

func TestTheLastSaveWinsIfNeitherSideMatchesTheStamp(t *testing.T) {
	m := load(t, examples.JSONMerge())
	k := newStampedKey(t, m, "")
	k.accept(save{`{"p":0}`, `{"p":3}`, 3}, 3)
	older, newer := save{`{"p":0}`, `{"p":1}`, 1}, save{`{"p":0}`, `{"p":2}`, 2}
	require.JSONEq(t, newer.value, string(merge(t, m, k.input(older, newer)).Value))
	require.JSONEq(t, newer.value, string(merge(t, m, k.input(newer, older)).Value))
}

// A kanban has columns of cards, whose fields are numbers.
type kanban map[string][]map[string]float64

func readKanban(t require.TestingT, text string) (b kanban) {
	require.NoError(t, json.Unmarshal([]byte(text), &b))
	return b
}

// value returns the board in the form that an editor encodes.
func (b kanban) value() any {
	columns := map[string]any{}
	for name, cards := range b {
		list := []any{}
		for _, card := range cards {
			list = append(list, map[string]any{"id": int(card["id"]), "x": int(card["x"]), "y": int(card["y"])})
		}
		columns[name] = list
	}
	return columns
}

// Two people edit and drag cards. The second one's edits are then applied to the first one's last value.
func TestEveryFieldEndsWithItsLatestChange(t *testing.T) {
	m := load(t, examples.JSONMerge())
	const first = `{"a":[{"id":1,"x":1,"y":1},{"id":2,"x":1,"y":1}],"b":[{"id":3,"x":1,"y":1}],"c":[]}`
	columns := []string{"a", "b", "c"}
	forEditors(t, func(t *rapid.T, e *editor) {
		k, saves := newStampedKey(t, m, ""), [2][]save{{{value: first}}, {{value: first}}}
		latest, changesColumns := map[string]float64{}, e.IntN(2) == 0
		for time := uint64(1); time <= 12; time++ {
			person, from, field := e.IntN(2), columns[e.IntN(3)], []string{"x", "y"}[e.IntN(2)]
			base := saves[person][len(saves[person])-1].value
			b := readKanban(t, base)
			if len(b[from]) == 0 {
				continue
			}
			i, to := e.IntN(len(b[from])), from
			card := b[from][i]
			value := float64(1 + e.IntN(3)) // so fields are often changed back
			if changesColumns {
				to = columns[e.IntN(3)]
				value = float64(time + 1)
			}
			if card[field] != value && e.IntN(4) > 0 {
				card[field] = value
				latest[fmt.Sprint(card["id"], field)] = value
			}
			b[from] = slices.Delete(b[from], i, i+1)
			b[to] = slices.Insert(b[to], e.IntN(len(b[to])+1), card)
			s := save{base, []string{plain(b), e.encoded(b.value())}[e.IntN(2)], time}
			k.accept(s, time)
			saves[person] = append(saves[person], s)
		}
		result := saves[0][len(saves[0])-1]
		for _, edit := range saves[1][1:] {
			result = save{value: string(merge(t, m, k.input(result, edit)).Value), time: max(result.time, edit.time)}
		}
		got := map[string]float64{}
		for _, card := range slices.Concat(slices.Collect(maps.Values(readKanban(t, result.value)))...) {
			got[fmt.Sprint(card["id"], "x")] = card["x"]
			got[fmt.Sprint(card["id"], "y")] = card["y"]
		}
		require.Subset(t, got, latest, "%v", saves)
	})
}

func TestStampsInTheOrderOfTheVersionsChangeNothing(t *testing.T) {
	m := load(t, examples.JSONMerge())
	forEditors(t, func(t *rapid.T, e *editor) {
		base, k := e.element(2+e.IntN(3), 3), newStampedKey(t, m, []string{"", `{"/a":"newest","/*/n":"sum","/b":"text"}`}[e.IntN(2)])
		older, newer := save{plain(base), plain(e.edited(base, 0.3)), 1}, save{plain(base), e.encoded(e.edited(base, 0.3)), 2}
		want := merge(t, m, k.input(older, newer))
		k.accept(older, 1)
		k.accept(newer, 2)
		for _, in := range []plugins.Input{k.input(older, newer), k.input(newer, older)} {
			got := merge(t, m, in)
			require.Equal(t, string(want.Value), string(got.Value), "%v %v", older, newer)
			require.Equal(t, want.Overlaps, got.Overlaps)
		}
	})
}

func TestStampsNeverMakeACostlyMergeFail(t *testing.T) {
	forShapes(t, func(name string, s shape, m *plugins.Module) {
		if s.isText {
			return
		}
		for edit := range testsize.Pick(1, numEdits) {
			in := s.conflict(testsize.Pick(8<<10, 512<<10), 2, edit)
			want, err := m.Resolve(t.Context(), in)
			require.NoError(t, err, name)
			in.Stamps = []abi.Stamp{{Time: 2, Earliest: 2}}
			for _, c := range changesOf(t, m, s.config, string(in.Base.Value), string(in.Versions[1].Value)) {
				in.Stamps = append(in.Stamps, abi.Stamp{Change: c, Time: 2, Earliest: 2})
			}
			in.Stamps = in.Stamps[max(0, len(in.Stamps)-abi.MaxStamps):]
			got, err := m.Resolve(t.Context(), in)
			require.NoError(t, err, name)
			require.Equal(t, want.Kind, got.Kind, "%s: %s", name, got.Message)
		}
	})
}

func TestStampsFitOnTheStackAtEveryDepth(t *testing.T) {
	m := load(t, examples.JSONMerge())
	for _, level := range [][2]string{{`{"a":{"a":`, "}}"}, {`[{"id":1,"a":`, "}]"}} {
		nested := func(inner string) string { return strings.Repeat(level[0], 50) + inner + strings.Repeat(level[1], 50) }
		for _, base := range []string{"null", nested("0")} {
			for _, depth := range []int{0, 16, 32} {
				k := newStampedKey(t, m, `{"`+strings.Repeat("/*", depth)+`":"newest"}`)
				other, edit := save{base, nested("1"), 2}, save{base, nested("2"), 3}
				k.accept(edit, 3)
				k.accept(save{base, other.value, 4}, 4)
				require.Equal(t, other.value, string(merge(t, m, k.input(other, edit)).Value))
				merge(t, m, k.input(save{base, base, 2}, edit))
			}
		}
	}
}
