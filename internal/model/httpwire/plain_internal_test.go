package httpwire

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/strictjson"
	"github.com/kvnode/kvnode/kv"
)

func addPlainSeeds(f *testing.F) {
	f.Helper()
	for _, text := range []string{"k", "", "<a&b>/", `{"a":"b\"c"}`, `a\`, "ä€😀", "\u2028", "\u2029", "\xff", "\n\r\t\b\f", "\x00", "\x1f", "\x7f", `"},{"key":"`} {
		f.Add(text, "v")
		f.Add("k", text)
	}
}

func encoded(t *testing.T, v any) string {
	t.Helper()
	raw, err := EncodeJSON(v)
	require.NoError(t, err)
	return string(raw)
}

func FuzzPlainEncodersMatchEncodingJSON(f *testing.F) {
	addPlainSeeds(f)
	f.Fuzz(func(t *testing.T, key, value string) {
		e := kv.Entry{Key: key, Value: []byte(value), State: kv.Single, Context: "AQ-_"}
		if line, isPlain := AppendPlainEntry(nil, &e); isPlain {
			require.Equal(t, encoded(t, NewEntryJSON(e)), string(line)+"\n")
			parsed, _ := ParsePlainEntry(line)
			require.Equal(t, e, parsed)
		}
		kvs := []kv.KV{{Key: key, Value: []byte(value)}, {Key: value, Value: []byte(key)}}
		if body, isPlain := EncodePlainBatch(kvs); isPlain {
			require.Equal(t, encoded(t, EntriesJSON{Entries: []EntryJSON{NewKVJSON(kvs[0]), NewKVJSON(kvs[1])}}), string(body))
			parsed, _ := ParsePlainBatch(body, 0)
			require.Equal(t, kvs, parsed)
		}
		keys, written := []string{key, value}, kv.Written{Acked: len(key), Contexts: []string{"AQ-_", ""}}
		if body, isPlain := EncodePlainWritten(keys, written); isPlain {
			require.Equal(t, encoded(t, NewWrittenJSON(keys, written, false)), string(body))
			_, isPlain = parsePlainWritten(body)
			require.True(t, isPlain)
		}
	})
}

// The fuzzer's texts stand between the quotes as they are, so that they may be malformed.
func FuzzPlainDecodersMatchEncodingJSON(f *testing.F) {
	addPlainSeeds(f)
	for _, escapes := range []string{`\"\\\n\r\t\b\f`, `\/`, `\u00e4`, `\ud800`, `\x`, `v","value":"w`} {
		f.Add("k", escapes)
	}
	f.Fuzz(func(t *testing.T, key, value string) {
		if got, isPlain := ParsePlainString([]byte(`"` + value + `"`)); isPlain {
			var want string
			require.NoError(t, json.Unmarshal([]byte(`"`+value+`"`), &want))
			require.Equal(t, want, string(got))
		}
		for _, text := range []string{
			`{"key":"` + key + `","value":"` + value + `","state":"single","context":"c"}` + "\n",
			`{"entries":[{"key":"a","value":""},{"key":"` + key + `","value":"` + value + `"}]}`,
			`{"acked":10,"entries":[{"key":"a","context":""},{"key":"` + key + `","context":"` + value + `"}]}` + "\n",
			`{"acked":` + key + `,"entries":[{"key":"a","context":""}]}`,
		} {
			for size := range len(text) + 1 {
				requireSameAsGeneralDecoders(t, []byte(text[:size]))
			}
		}
	})
}

func requireSameAsGeneralDecoders(t *testing.T, text []byte) {
	t.Helper()
	if got, isPlain := ParsePlainEntry(text); isPlain {
		var j EntryJSON
		require.NoError(t, json.Unmarshal(text, &j))
		want, err := j.Entry()
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	if got, isPlain := ParsePlainBatch(text, 0); isPlain {
		var j EntriesJSON
		require.NoError(t, strictjson.Decode(text, &j))
		want, err := DecodeEach("entries", j.Entries, EntryJSON.KV)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	if got, isPlain := parsePlainWritten(text); isPlain {
		var j WrittenJSON
		require.NoError(t, json.Unmarshal(text, &j))
		want, err := j.Written()
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

// withEachField returns a copy of a struct for each of its empty fields, in which that one is set.
func withEachField[T any](plain T) (all []T) {
	for i := range reflect.TypeFor[T]().NumField() {
		changed := plain
		switch field := reflect.ValueOf(&changed).Elem().Field(i); {
		case !field.IsZero():
			continue
		case field.Kind() == reflect.Bool:
			field.SetBool(true)
		case field.Kind() == reflect.String:
			field.SetString("hash")
		case field.Kind() == reflect.Pointer:
			field.Set(reflect.New(field.Type().Elem()))
		case field.Kind() == reflect.Slice:
			field.Set(reflect.MakeSlice(field.Type(), 2, 2))
		case field.Kind() == reflect.Struct:
			field.Set(reflect.ValueOf(time.Unix(1, 0)))
		default:
			field.Set(reflect.ValueOf(time.Second).Convert(field.Type()))
		}
		all = append(all, changed)
	}
	return all
}

func TestPlainEncodersLoseNoField(t *testing.T) {
	t.Parallel()
	for _, e := range withEachField(kv.Entry{Key: "k", Value: []byte("v")}) {
		if line, isPlain := AppendPlainEntry(nil, &e); isPlain {
			require.Equal(t, encoded(t, NewEntryJSON(e)), string(line)+"\n")
		}
	}
	for _, item := range withEachField(kv.KV{Key: "k"}) {
		if body, isPlain := EncodePlainBatch([]kv.KV{item}); isPlain {
			require.Equal(t, encoded(t, EntriesJSON{Entries: []EntryJSON{NewKVJSON(item)}}), string(body))
		}
	}
	keys := []string{"a", "b"}
	for _, written := range withEachField(kv.Written{Contexts: keys}) {
		if body, isPlain := EncodePlainWritten(keys, written); isPlain {
			require.Equal(t, encoded(t, NewWrittenJSON(keys, written, false)), string(body))
		}
	}
}

func TestAPlainBatchAllocatesOnlyItsKeysAndValues(t *testing.T) {
	kvs := slices.Repeat([]kv.KV{{Key: "anna", Value: []byte(`{"city":"Köln"}`)}}, 100)
	allocations := testing.AllocsPerRun(3, func() {
		body, _ := EncodePlainBatch(kvs)
		parsed, _ := ParsePlainBatch(body, len(kvs))
		require.Len(t, parsed, len(kvs))
	})
	require.Less(t, allocations, 2.1*float64(len(kvs)))
}
