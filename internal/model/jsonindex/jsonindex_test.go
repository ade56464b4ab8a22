package jsonindex_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/internal/dev/test/proptest"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/kv"
)

// orderedBytes is how much of a string, or how many digits, a term keeps in order.
const orderedBytes = 256

// decodeAt returns the scalar that encoding/json finds at a path.
func decodeAt(document []byte, path jsonindex.Path) (found any, ok bool) {
	decoder := json.NewDecoder(bytes.NewReader(document))
	if decoder.UseNumber(); !json.Valid(document) || decoder.Decode(&found) != nil {
		return nil, false
	}
	for _, name := range path {
		object, _ := found.(map[string]any)
		if found, ok = object[name]; !ok {
			return nil, false
		}
	}
	switch v := found.(type) {
	case map[string]any, []any:
		return nil, false
	case json.Number:
		mantissa, exponent := splitNumber(v)
		return found, mantissa.Sign() == 0 || exponent.CmpAbs(big.NewInt(1e18)) < 0
	}
	return found, true
}

func splitNumber(n json.Number) (*big.Rat, *big.Int) {
	before, after, _ := strings.Cut(strings.ToLower(string(n)), "e")
	mantissa, _ := new(big.Rat).SetString(before)
	exponent, _ := new(big.Int).SetString(cmp.Or(after, "0"), 10)
	return mantissa, exponent
}

// compareNumbers is exact. It limits the difference of the exponents to one that no digits outweigh.
func compareNumbers(a, b json.Number) int {
	x, exponentX := splitNumber(a)
	y, exponentY := splitNumber(b)
	shift, limit := exponentX.Sub(exponentX, exponentY), big.NewInt(int64(len(a)+len(b)))
	if shift.Sign() < 0 {
		return -compareNumbers(b, a)
	}
	if shift.Cmp(limit) > 0 {
		shift = limit
	}
	return x.Mul(x, new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), shift, nil))).Cmp(y)
}

func rankOf(v any) int {
	switch v.(type) {
	case json.Number:
		return 3
	case string:
		return 4
	}
	return slices.Index([]any{nil, false, true}, v)
}

// compareScalars also reports whether terms must keep the order, and not just tell the two apart.
func compareScalars(a, b any) (order int, isKept bool) {
	if rankOf(a) != rankOf(b) {
		return cmp.Compare(rankOf(a), rankOf(b)), true
	}
	if x, ok := a.(json.Number); ok {
		y, _ := b.(json.Number)
		return compareNumbers(x, y), min(len(x), len(y)) <= orderedBytes
	}
	x, _ := a.(string)
	y, _ := b.(string)
	return cmp.Compare(x, y), min(len(x), len(y)) <= orderedBytes || x[:orderedBytes] != y[:orderedBytes]
}

// checkTerms compares the terms of two documents with what encoding/json makes of them.
func checkTerms(t require.TestingT, path jsonindex.Path, documents ...[]byte) {
	var terms []string
	var values []any
	for _, document := range documents {
		term, ok := path.Term(document)
		value, isScalar := decodeAt(document, path)
		require.Equal(t, isScalar, ok, "%q", document)
		if ok {
			queried, err := jsonindex.TermOf(value)
			require.NoError(t, err)
			require.Equal(t, queried, term, "%q", document)
			require.Less(t, string(term)+"\xff\xff", term.Next())
			terms, values = append(terms, string(term)), append(values, value)
		}
	}
	if len(terms) < 2 {
		return
	}
	order, isKept := compareScalars(values[0], values[1])
	require.Equal(t, order == 0, strings.HasPrefix(terms[0], terms[1]) || strings.HasPrefix(terms[1], terms[0]), "%q", documents)
	if isKept || order == 0 {
		require.Equal(t, order, cmp.Compare(terms[0], terms[1]), "%q", documents)
		require.Equal(t, order < 0, jsonindex.Term(terms[0]).Next() <= terms[1], "%q", documents)
	}
}

func scalars() *rapid.Generator[string] {
	pieces := []string{"a", "b", "é", `\u00e9`, `\u0000`, `\u0001`, `\n`, `\/`, `\\`, `\"`, `\ud83d`, `\ude00`, "😀", "\xff", "\xed\xa0\xbd", strings.Repeat("a", orderedBytes-1)}
	return rapid.OneOf(
		rapid.SampledFrom([]string{"null", "false", "true"}),
		rapid.StringMatching(`-?(0|[19][019]{0,2}|9{20}[89])(\.[019]{1,3})?([eE][+-]?(0?[0-3]|9{18,19}))?`),
		rapid.Map(rapid.SliceOfN(rapid.SampledFrom(pieces), 0, 4), func(p []string) string { return `"` + strings.Join(p, "") + `"` }),
	)
}

func values(depth int) *rapid.Generator[string] {
	if depth == 0 {
		return scalars()
	}
	inner := values(depth - 1)
	member := rapid.Custom(func(t *rapid.T) string {
		return rapid.SampledFrom([]string{`"a":`, "\t\"\\u0061\" :\r\n", `"A":`}).Draw(t, "name") + inner.Draw(t, "value")
	})
	object := rapid.Map(rapid.SliceOfN(member, 0, 3), func(m []string) string { return "{" + strings.Join(m, ",") + "}" })
	return rapid.OneOf(object, object, scalars(), rapid.Map(rapid.SliceOfN(inner, 0, 2), func(e []string) string { return "[" + strings.Join(e, " ,") + "]" }))
}

func TestTermsSortLikeTheirValues(t *testing.T) {
	t.Parallel()
	some := rapid.SliceOfN(scalars(), 8, 8)
	proptest.Check(t, func(t *rapid.T) {
		all := some.Draw(t, "scalars")
		for i, a := range all {
			for _, b := range all[:i] {
				checkTerms(t, nil, []byte(a), []byte(b))
			}
		}
	})
}

func TestParserAgreesWithEncodingJSON(t *testing.T) {
	t.Parallel()
	documents, damage := values(2), rapid.SampledFrom([]string{"", ",", ":", `"`, `\`, "}", "]", "0", "-", ".", "e", " ", "\x00", "\f"})
	proptest.Check(t, func(t *rapid.T) {
		document, inserted := `{"a":`+documents.Draw(t, "document")+"}", damage.Draw(t, "damage")
		for _, field := range []string{"a", "a.a", "a.a.a"} {
			checkTerms(t, jsonindex.PathOf(field), []byte(document))
		}
		for i := range min(len(document), 40) { // the last member shows whether the damaged one is valid
			checkTerms(t, jsonindex.Path{"b"}, []byte(`{"a":`+document[:i]+inserted+document[i+1:]+`,"b":1}`))
		}
	})
}

func TestNestingIsLimitedAsInEncodingJSON(t *testing.T) {
	t.Parallel()
	for _, depth := range []int{9_999, 10_000} {
		checkTerms(t, jsonindex.Path{"a"}, []byte(`{"a":1,"b":`+strings.Repeat("[", depth)+strings.Repeat("]", depth)+"}"))
	}
}

// golden is one line of testdata/terms.txt: a quoted document, and the term of its field a.b in hex,
// or "-" if it has none.
type golden struct{ document, term string }

func readGolden(tb testing.TB) (all []golden) {
	tb.Helper()
	file, err := os.ReadFile("testdata/terms.txt")
	require.NoError(tb, err)
	for line := range strings.Lines(string(file)) {
		quoted, term, _ := strings.Cut(strings.TrimSpace(line), "\t")
		document, err := strconv.Unquote(quoted)
		require.NoError(tb, err, line)
		all = append(all, golden{document, term})
	}
	require.NotEmpty(tb, all)
	return all
}

// Index rows are stored under these terms, so the file may gain lines, but none may ever change.
func TestTermsAreStable(t *testing.T) {
	t.Parallel()
	for _, want := range readGolden(t) {
		term, _ := jsonindex.PathOf("a.b").Term([]byte(want.document))
		require.Equal(t, want.term, cmp.Or(fmt.Sprintf("%x", term), "-"), "%q", want.document)
	}
}

func FuzzTerm(f *testing.F) {
	all := readGolden(f)
	for i := range all[1:] {
		f.Add("a.b", []byte(all[i].document), []byte(all[i+1].document))
	}
	f.Fuzz(func(t *testing.T, field string, a, b []byte) {
		checkTerms(t, jsonindex.PathOf(field), a, b)
		checkTerms(t, nil, a, b)
	})
}

func TestTypedValueIsAJSONScalarOrElseAString(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]any{
		"null": kv.Null{}, "true": true, "false": false, "-1.50e3": json.Number("-1.50e3"), `"1"`: "1", `"\u00e9"`: "é", `""`: "",
		"": "", "ann": "ann", "007": "007", " 1": " 1", "1 ": "1 ", "nullable": "nullable", `"open`: `"open`, "[1]": "[1]", "{}": "{}",
	} {
		require.Equal(t, want, jsonindex.ParseScalar(text))
		formatted, err := jsonindex.FormatScalar(want)
		require.NoError(t, err)
		require.Equal(t, want, jsonindex.ParseScalar(formatted))
	}
	for _, bad := range []any{[]int{1}, struct{}{}, math.NaN(), json.Number("x"), json.Number("1e1000000000000000000")} {
		_, err := jsonindex.TermOf(bad)
		require.ErrorIs(t, err, kv.ErrBadIndex, bad)
	}
}

func TestFieldIsAPathOfMemberNames(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("a", kv.MaxFieldBytes)
	for _, field := range []string{"a", "address.city", "first name", "größe", "$ref", "a.0", longest} {
		require.NoError(t, jsonindex.CheckField(field))
	}
	for _, field := range []string{"", ".a", "a.", "a..b", " a", "a .b", "$", "$.a", "/a", `"a"`, "tags[0]", "a.*", "a,b", "a\nb", "\xff", longest + "a"} {
		require.ErrorIs(t, jsonindex.CheckField(field), kv.ErrBadIndex, field)
	}
}
