package value_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/kv"
)

func TestWholeValuesKeepEveryByte(t *testing.T) {
	for _, text := range []string{"", "plain", "\xff\xfe", "é\x80\"\\\n\x00", "💩\xa9", "\xed\xb2\xa9", "\uFFFD", "<\u2028>"} {
		var hash value.Value
		hash.SetField(value.Author{}, value.Hash, []byte(text), value.NewString([]byte(text)))
		whole, valueType := hash.Whole()
		parsed, err := value.ParseWhole(whole, valueType)
		require.NoError(t, err, "%s", whole)
		field := parsed.Field([]byte(text))
		require.True(t, field.Exists(), "%s", whole)
		require.Equal(t, text, string(field.Text()))
		unquoted, _ := value.Unquote(value.Quote([]byte(text)))
		require.Equal(t, text, string(unquoted))
	}
}

func TestVerdictMustFitTheTypeOfASide(t *testing.T) {
	side := func(text string, valueType kv.ValueType) []value.Value {
		v, err := value.ParseWhole([]byte(text), valueType)
		require.NoError(t, err)
		return []value.Value{v, value.Deleted()}
	}
	hash, set, binary := side(`{"f":"a"}`, kv.HashValue), side(`["a"]`, kv.SetValue), side(`["\udcff","\ufffd!"]`, kv.SetValue)
	for _, row := range []struct {
		sides         []value.Value
		verdict, want string
	}{
		{hash, ` { "a" : -1.5e3, "b" : "\ud83d\udca9\/", "c": "x", "c": "y" } `, `hash {"a":"-1.5e3","b":"💩/","c":"y"}`},
		{hash, ``, "a hash is"},
		{hash, `["a"]`, "a hash is"},
		{hash, `{"f":null}`, "a hash is"},
		{hash, `{"f":{}}`, "a hash is"},
		{hash, `{"f":"a"} x`, "a hash is"},
		{set, `[2,"b","b"]`, `set ["2","b"]`},
		{set, `["\ud83d"]`, "a set is"},
		{set, `["\ud83d\u0041"]`, "a set is"},
		{set, `["\ufffd"]`, "set [\"\uFFFD\"]"},
		{binary, `["\ufffd!"]`, "set [\"\uFFFD!\"]"},
		{binary, `["\ufffd"]`, "has U+FFFD"},
	} {
		v, err := value.ParseVerdict([]byte(row.verdict), row.sides)
		got := fmt.Sprint(err)
		if text, valueType := v.Whole(); err == nil {
			got = fmt.Sprintf("%s %s", valueType, text)
		}
		require.Contains(t, got, row.want, row.verdict)
	}
}

func FuzzVerdict(f *testing.F) {
	f.Add([]byte(`{"a":"\ud83d\udca9\udcff","b":1}`))
	f.Add([]byte(`["\n",-0]`))
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, valueType := range []kv.ValueType{kv.HashValue, kv.SetValue, kv.CounterValue} {
			if v, err := value.ParseWhole(text, valueType); err == nil && v.Exists() {
				whole, _ := v.Whole()
				again, err := value.ParseWhole(whole, valueType)
				require.NoError(t, err)
				require.Equal(t, v.Encode(), again.Encode())
			}
		}
	})
}

// decide returns the first side after it has stored a verdict on all.
func decide(t *testing.T, verdict string, sides ...side) side {
	t.Helper()
	bare, err := value.ParseVerdict([]byte(verdict), valuesOf(sides...))
	require.NoError(t, err)
	out := merge(sides...)
	stored := new(value.Rebase(bare, valuesOf(sides...))).Encode()
	stored.Stamp, out.stored = max(stored.Stamp, out.stored.Stamp+1), &stored
	return out
}

func TestLateSiblingAddsOnlyItsOwnChangesToAVerdict(t *testing.T) {
	// The late side continues the other one, without having seen the verdict.
	for _, row := range []struct{ before, one, other, verdict, late, want string }{
		{"hset f o", "hset a 1", "hset b 1", `{"a":"1"}`, "hset c 1", `{"a":"1","c":"1"}`},
		{"hset f o", "hset f a", "hset f b", `{"f":"a"}`, "hset c 1", `{"c":"1","f":"a"}`},
		{"hset f o", "hset a 1", "hset b 1", `{"a":"1","b":"1"}`, "remove b", `{"a":"1"}`},
		{"hset n 1", "hincr n 1", "hincr n 2", `{"n":"4"}`, "hincr n 1", `{"n":"5"}`},
		{"hset n 1", "hincr n 1", "hincr n 2", `{"n":"9"}`, "hincr n 1", `{"n":"9"}`},
		{"sadd o", "sadd a", "sadd b", `["a","x"]`, "sadd c", `["a","c","x"]`},
		{"hset f o", "del", "hset g b", `{"g":"b"}`, "hset f c", ""},
		{"incr 1", "incr 1", "incr 2", "4", "incr 1", "5"},
		{"incr 1", "incr 1", "incr 2", "9", "incr 1", "9"},
	} {
		for _, deletion := range []value.Deletion{value.LeaveTombstone, value.EndGenerations, value.RemoveSeen} {
			_, sides := splitWith(deletion, row.before, row.one, row.other)
			decided := decide(t, row.verdict, sides...)
			require.Equal(t, row.verdict, decided.String())
			again := decide(t, row.verdict, sides[1], sides[0])
			require.Equal(t, row.verdict, merge(decided, again, sides[0], sides[1]).String(), "the same verdict twice: %+v", row)
			if row.want != "" {
				require.Equal(t, row.want, merge(decided, sides[1].do(50, row.late)).String(), "%+v, deletion %d", row, deletion)
			}
		}
	}
}
