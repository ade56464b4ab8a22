package documenttest_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

// A shape is a kind of value that takes much fuel or memory for its size: elements between a prefix and
// a suffix.
type shape struct {
	isText                    bool
	prefix, separator, suffix string
	config                    string
	element                   func(i int, r *rand.Rand) string
}

func shapes() map[string]shape {
	array := func(config string, element func(int, *rand.Rand) string) shape {
		return shape{false, "[", ",", "]", config, element}
	}
	digit := func(_ int, r *rand.Rand) string { return strconv.Itoa(r.IntN(10)) }
	name := func(r *rand.Rand) string { return strconv.FormatInt(r.Int64N(1<<20), 36) }
	nested := func(open, inner, closing string, n int) string {
		return strings.Repeat(open, n) + inner + strings.Repeat(closing, n)
	}
	return map[string]shape{
		"digits":        array("", digit),
		"summed digits": array(`{"/*":"sum"}`, digit),
		"a set":         array(`{"":"set"}`, func(_ int, r *rand.Rand) string { return strconv.Itoa(r.IntN(1 << 20)) }),
		"tiny arrays":   array("", func(i int, r *rand.Rand) string { return "[" + digit(i, r) + "]" }),
		"mixed arrays": array("", func(i int, r *rand.Rand) string {
			return []string{"0", "[]", "[" + digit(i, r) + "]", "[0,1]"}[r.IntN(4)]
		}),
		"tiny objects":  array("", func(_ int, r *rand.Rand) string { return `{"":` + strconv.Itoa(r.IntN(1<<20)) + "}" }),
		"deep arrays":   array("", func(_ int, r *rand.Rand) string { return nested("[", strconv.Itoa(r.IntN(1<<20)), "]", 99) }),
		"deep pairs":    array("", func(_ int, r *rand.Rand) string { return nested("[0,", strconv.Itoa(r.IntN(1<<20)), "]", 99) }),
		"short numbers": array("", func(_ int, r *rand.Rand) string { return strconv.Itoa(10 * r.IntN(10)) }),
		"lines of two bytes": {true, "", "\n", "", "", func(_ int, r *rand.Rand) string {
			return string([]byte{byte(32 + r.IntN(224)), byte(32 + r.IntN(224))})
		}},
		"deep objects":         array("", func(_ int, r *rand.Rand) string { return nested(`{"":`, strconv.Itoa(r.IntN(1<<20)), "}", 99) }),
		"records":              array("", func(i int, r *rand.Rand) string { return record(i, r.IntN(100)) }),
		"tiny texts":           array(`{"/*":"text"}`, func(_ int, r *rand.Rand) string { return `"` + name(r) + `"` }),
		"members":              {false, "{", ",", "}", "", func(_ int, r *rand.Rand) string { return `"` + name(r) + `":0` }},
		"repeated names":       {false, "{", ",", "}", "", func(i int, r *rand.Rand) string { return `"` + digit(i, r) + `":0` }},
		"lines in a text":      {false, `"`, `\n`, `"`, `{"":"text"}`, func(_ int, r *rand.Rand) string { return []string{"", "", `\t`}[r.IntN(3)] }},
		"escapes":              {false, `"`, `\t\t\t\t`, `"`, "", digit},
		"escaped codes":        {false, `"`, `\u001f`, `"`, `{"":"lines"}`, digit},
		"one escape":           {false, `"\n`, "", `"`, `{"":"lines"}`, digit},
		"empty lines":          {true, "", "\n", "", "", func(_ int, r *rand.Rand) string { return strings.Repeat("x", r.IntN(20)/19) }},
		"lines of digits":      {true, "", "\n", "", "", digit},
		"short lines":          {true, "", "\n", "", "", func(_ int, r *rand.Rand) string { return name(r) }},
		"tiny words":           {true, "", " ", "", "", digit},
		"lines of tiny words":  {true, "", "\n", "", "", func(i int, r *rand.Rand) string { return "a " + digit(i, r) }},
		"prose":                {true, "", " ", "", prose, func(_ int, r *rand.Rand) string { return name(r) }},
		"prose of digits":      {true, "", "", "", prose, digit},
		"prose of tiny words":  {true, "", " ", "", prose, digit},
		"prose in tiny lines":  {true, "", "\n", "", prose, digit},
		"prose without spaces": {true, "", "", "", prose, func(_ int, r *rand.Rand) string { return string(rune(0x4e00 + r.IntN(3000))) }},
		"tiny cells":           array("", func(i int, r *rand.Rand) string { return `["` + digit(i, r) + `\n"]` }),
		"summed fractions":     array(`{"/*":"sum"}`, func(i int, r *rand.Rand) string { return digit(i, r) + "e-9" }),
		"cards":                array("", func(i int, r *rand.Rand) string { return fmt.Sprintf(`[{"id":%d,"n":%d}]`, i, r.IntN(10)) }),
		"long lines":           {true, "", "\n", "", "", func(_ int, r *rand.Rand) string { return strings.Repeat("x", 500) + name(r) }},
	}
}

const prose = `{"":"prose"}`

func record(id, score int) string {
	return fmt.Sprintf(`{"id":%d,"name":"customer %[1]d","email":"c%[1]d@example.com","tags":["new","north"],"score":%d,"active":true}`, id, score)
}

// The ways in which a version differs from the base.
const (
	everyElement = iota
	someElements
	shuffled
	numEdits
)

// conflict makes a base of about size bytes, and versions of it.
func (s shape) conflict(size, versions, edit int) plugins.Input {
	r := rand.New(rand.NewPCG(1, 1))
	var base []string
	for bytes := 0; bytes < size; bytes += len(base[len(base)-1]) + len(s.separator) {
		base = append(base, s.element(len(base), r))
	}
	join := func(elements []string) string { return s.prefix + strings.Join(elements, s.separator) + s.suffix }
	in := conflict(join(base))
	for n := range versions {
		elements := slices.Clone(base)
		for i := range elements {
			if edit == everyElement || edit == someElements && r.IntN(20) == 0 {
				elements[i] = s.element(i, r)
			}
		}
		if edit == shuffled {
			r.Shuffle(len(elements), func(i, j int) { elements[i], elements[j] = elements[j], elements[i] })
		}
		in.Versions = append(in.Versions, plugins.Version{Value: []byte(join(elements)), Time: uint64(n + 1)})
	}
	in.Config = []byte(s.config)
	return in
}

// forShapes calls a function with each shape and its handler.
func forShapes(t *testing.T, test func(name string, s shape, m *plugins.Module)) {
	t.Helper()
	modules := map[bool]*plugins.Module{false: load(t, examples.JSONMerge()), true: load(t, examples.TextMerge())}
	for _, name := range slices.Sorted(maps.Keys(shapes())) {
		test(name, shapes()[name], modules[shapes()[name].isText])
	}
}

func TestCostlyInputsNeedAboutHalfOfTheirFuel(t *testing.T) {
	// The limit is 1,000 units per byte. Shuffled lines of two bytes need the most: 499 to merge, and 13 to look for conversions.
	const maxFuelPerByte = 520
	forShapes(t, func(name string, s shape, m *plugins.Module) {
		var most float64
		for edit := range testsize.Pick(1, numEdits) {
			in := s.conflict(testsize.Pick(48<<10, 512<<10), 2, edit)
			v, err := m.Resolve(t.Context(), in)
			require.NoError(t, err, name)
			most = max(most, float64(v.Fuel)/float64(inputBytes(in)))
			// Nothing but brackets, all of them different values, needs more than 48 bytes of memory per byte.
			isRefusalAllowed := name == "deep arrays" && strings.Contains(v.Message, "not enough memory")
			if v.Kind != plugins.Set && !isRefusalAllowed {
				t.Errorf("%s, edit %d: %s", name, edit, v)
			}
		}
		if t.Logf("%-16s %3.0f units of fuel per byte", name, most); most > maxFuelPerByte {
			t.Errorf("%s needs too much fuel", name)
		}
	})
}

func TestTenTimesTheInputNeedsAtMostTwelveTimesTheFuel(t *testing.T) {
	testsize.SkipUnlessFull(t)
	const size = 100 << 10
	forShapes(t, func(name string, s shape, m *plugins.Module) {
		for edit := range numEdits {
			small, large := s.conflict(size, 2, edit), s.conflict(10*size, 2, edit)
			perByte := func(in plugins.Input) float64 {
				v, err := m.Resolve(t.Context(), in)
				require.NoError(t, err, name)
				return float64(v.Fuel) / float64(inputBytes(in))
			}
			if ratio := 10 * perByte(large) / perByte(small); ratio > 12 {
				t.Errorf("%s, edit %d: %.1f times the fuel", name, edit, ratio)
			}
		}
	})
}

// Each element is a merge of its own here, with two diffs for a dozen bytes.
func TestAFewEditsOfALargeValueNeedLittleFuelPerByte(t *testing.T) {
	var lines []string
	for i := range 1000 {
		lines = append(lines, fmt.Sprintf(`{"id":"r%d","n":0,"text":"what somebody has written here"}`, i))
	}
	base := "[" + strings.Join(lines, ",\n") + "]"
	edited := func(first, second string) string {
		return strings.NewReplacer(first+`","n":0`, first+`","n":1`, second+`","n":0`, second+`","n":1`).Replace(base)
	}
	in, text := conflict(base, edited("r100", "r600"), edited("r300", "r900")), load(t, examples.TextMerge())
	for name, c := range map[string]struct {
		module *plugins.Module
		config string
		most   float64
	}{"text": {text, "", 11}, "prose": {text, prose, 15.5}, "JSON": {load(t, examples.JSONMerge()), "", 8}} {
		perByte := float64(merge(t, c.module, withConfig(in, c.config)).Fuel) / float64(inputBytes(in))
		t.Logf("%s: %.1f units of fuel per byte", name, perByte)
		require.Less(t, perByte, c.most, name)
	}
}

func TestArraysOfTinyArraysNeedAtMost610UnitsOfFuelPerByte(t *testing.T) {
	array := func(element string) string { return "[" + strings.Repeat(element+",", 20_000) + element + "]" }
	in := conflict(array("[0,1]"), array("[1,0]"), array("[2]"))
	perByte := int(merge(t, load(t, examples.JSONMerge()), in).Fuel) / inputBytes(in)
	t.Log(perByte, "units of fuel per byte")
	require.Less(t, perByte, 610)
}

// Each string is merged by words and then by characters.
func TestTinyProseNeedsAtMost700UnitsOfFuelPerByte(t *testing.T) {
	s := shapes()["tiny texts"]
	s.config = `{"/*":"prose"}`
	in := s.conflict(testsize.Pick(48<<10, 512<<10), 2, everyElement)
	require.Less(t, int(merge(t, load(t, examples.JSONMerge()), in).Fuel)/inputBytes(in), 700)
}

func TestManyVersionsAreMergedOrRefusedButNeverTrap(t *testing.T) {
	forShapes(t, func(name string, s shape, m *plugins.Module) {
		in := s.conflict(testsize.Pick(100, 2000), 256, everyElement)
		_, err := m.Resolve(t.Context(), in)
		require.NoError(t, err, name)

		// The base is parsed again for each version, however small that is.
		in.Base = s.conflict(testsize.Pick(4<<10, 100<<10), 0, 0).Base
		_, err = m.Resolve(t.Context(), in)
		require.NoError(t, err, name)
	})
	m := load(t, examples.JSONMerge())
	require.NotZero(t, merge(t, m, shapes()["records"].conflict(4<<10, 256, someElements)).NumOverlaps)
	require.Equal(t, []string{"/a"}, merge(t, m, conflict(`{"a":1}`, `{"a":2}`, `{"a":3}`, `{"a":4}`)).Overlaps, "a place is listed once")
}

func TestManyRulesAreAppliedOrRefusedButNeverTrap(t *testing.T) {
	var rules []string
	for i := range 900 {
		rules = append(rules, fmt.Sprintf(`"/*/%d":"sum"`, i))
	}
	in := shapes()["tiny arrays"].conflict(20<<10, 2, everyElement)
	in.Config = []byte("{" + strings.Join(rules, ",") + "}")
	_, err := load(t, examples.JSONMerge()).Resolve(t.Context(), in)
	require.NoError(t, err)
}

func TestRepeatedWorkOnOneLongTextNeverTraps(t *testing.T) {
	m := load(t, examples.JSONMerge())
	var cards []string
	for id := range 1000 {
		cards = append(cards, fmt.Sprintf(`{"id":%d}`, id))
	}
	all := strings.Join(cards, ",")
	spaces := conflict(`{"a":[`+all+`],"b":[]}`, `{"a":[],"b":[`+all+`]}`, `{"a":[`+strings.Repeat(" ", 20_000)+all+`,{"id":"new"}],"b":[]}`)
	arrays := func(last string) string { return "[" + strings.Repeat("[],", 5000) + last + "]" }
	longName := withConfig(conflict(arrays("1"), arrays("2"), arrays("3")), `{"/*":"id:`+strings.Repeat("a", 15_000)+`"}`)
	for _, in := range []plugins.Input{spaces, longName} {
		_, err := m.Resolve(t.Context(), in)
		require.NoError(t, err)
	}
}

func TestAHundredLevelsAreMergedAndMoreAreRefused(t *testing.T) {
	m := load(t, examples.JSONMerge())
	for _, level := range [][2]string{{"[", "]"}, {"[0,", "]"}, {`{"a":`, "}"}} {
		nested := func(n int, inner string) string {
			return strings.Repeat(level[0], n) + inner + strings.Repeat(level[1], n)
		}
		in := conflict(nested(99, `{"t":"a\nb"}`), nested(99, `{"t":"A\nb"}`), nested(99, `{"t":"a\nB"}`))
		in.Config = []byte(`{"` + strings.Repeat("/*", 100) + `":"text"}`)
		require.Equal(t, nested(99, `{"t":"A\nB"}`), string(merge(t, m, in).Value))

		v, err := m.Resolve(t.Context(), conflict("1", "2", nested(101, "3")))
		require.NoError(t, err)
		require.Contains(t, v.Message, "version 1 has more than 100 levels")
	}
}

func TestTheLargestValuesAreMergedAndMoreThan32MiBIsRefused(t *testing.T) {
	large := strings.Repeat("x", 7<<20)
	for name, m := range map[string]*plugins.Module{"records": load(t, examples.JSONMerge()), "long lines": load(t, examples.TextMerge())} {
		v, err := m.Resolve(t.Context(), conflict(large, large, large, large, large))
		require.NoError(t, err)
		require.Contains(t, v.Message, "more than 32 MiB")
		merge(t, m, shapes()[name].conflict(testsize.Pick(1<<20, 8<<20-64<<10), 3, someElements))
	}
}

// BenchmarkRecords merges two versions of a list of records, each with a twentieth of them changed.
func BenchmarkRecords(b *testing.B) {
	m := load(b, examples.JSONMerge())
	for _, size := range []int{1 << 10, 100 << 10, 1 << 20} {
		b.Run(fmt.Sprint(size>>10, "KiB"), func(b *testing.B) {
			in := shapes()["records"].conflict(size, 2, someElements)
			for b.Loop() {
				merge(b, m, in)
			}
		})
	}
}
