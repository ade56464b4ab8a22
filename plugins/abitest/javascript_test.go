package abitest_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins"
)

func TestTheJavaScriptProbeConforms(t *testing.T) { conforms(t, javaScript(t), "stamps: one") }

// TestWhatJavaScriptThrowsIsTheHandlersError says what becomes of everything that a handler in
// JavaScript may do wrong.
func TestWhatJavaScriptThrowsIsTheHandlersError(t *testing.T) {
	m := loadModule(t, javaScript(t))
	for _, c := range []struct{ key, value, want string }{
		{"js:type", "", `failed "TypeError: `},
		{"js:thrown", "", `failed "no error"`},
		{"js:recursion", "", `failed "RangeError: calls nest too deep"`},
		{"js:promise", "", `failed "the handler is asynchronous`},
		{"js:nothing", "", `failed "the handler returned no verdict`},
		{"js:number", "", `failed "TypeError: set takes a string or a Uint8Array`},
		{"js:half", "", `failed "TypeError: text with half of a surrogate pair"`},
		{"js:undefined", "", `failed "TypeError: a value that JSON does not have"`},
		{"js:json", "{", `failed "SyntaxError: `},
		{"js:json", strings.Repeat("[", 100_000), `failed "RangeError: JSON nests deeper than 128"`},
		{"js:json", strings.Repeat(`{"a":`, 10_000) + "1" + strings.Repeat("}", 10_000), `failed "RangeError: JSON nests`},
		{"js:json", strings.Repeat("[", 128) + strings.Repeat("]", 128), `set "[[[[`},
		{"js:json", `["` + strings.Repeat(`[\"[`, 200) + `"]`, `set "[\"[`},
		{"js:json", `{"b":[1,null],"a":"ä"}`, `set "{\"b\":[1,null],\"a\":\"ä\"}"`},
		{"js:text", "käse 🧀", `set "käse 🧀"`},
		{"js:text", "", `set ""`},
		{"js:text", "\ufeffa\ufffd\x00", `set "\ufeffa` + "\ufffd" + `\x00"`},
		{"js:text", strings.Repeat("\ufffd", 20_000), `set "` + strings.Repeat("\ufffd", 100)},
		{"js:text", strings.Repeat("\ufffd", 20_000) + "\xf0\x9f", `failed "TypeError: not UTF-8"`},
		{"js:text", "a\xffb", `failed "TypeError: not UTF-8"`},
		{"js:text", "\xed\xa0\x80", `failed "TypeError: not UTF-8"`},
		{"js:text", "\xc0\x80", `failed "TypeError: not UTF-8"`},
	} {
		v, err := m.Resolve(t.Context(), versions(c.key, c.value, "b"))
		require.NoError(t, err, "%s %.40s", c.key, c.value)
		v.Message = withoutSourceLine(v.Message)
		require.True(t, strings.HasPrefix(v.String(), c.want), "%s %.40s: %.200s", c.key, c.value, v)
	}
}

// withoutSourceLine removes the location that the SDK appends to an exception.
func withoutSourceLine(message string) string {
	text, _, _ := strings.Cut(message, " (at probe.js:")
	return text
}

// TestJavaScriptHasTheGlobalsThatLibrariesNeed uses them in calls, and while the module is loaded.
func TestJavaScriptHasTheGlobalsThatLibrariesNeed(t *testing.T) {
	m := loadModule(t, javaScript(t))
	ask := func(key, value string) plugins.Verdict {
		v, err := m.Resolve(t.Context(), versions(key, value, "b"))
		require.NoError(t, err, key)
		return v
	}
	require.Equal(t, splitMix(0), string(ask("js:loaded", "").Value))
	for _, value := range []string{"a", "b"} {
		text, drawn, _ := strings.Cut(string(ask("js:random", value).Value), " ")
		seed, err := strconv.ParseUint(text, 10, 64)
		require.NoError(t, err)
		require.Equal(t, splitMix(seed), drawn)
	}
	for value, want := range map[string]string{
		"": "", "\ufeffkäse 🧀": "käse 🧀", "ä\xff\x00": "ä?\x00", "\xf0\x9f\xa7a🧀": "?a🧀", "\xed\xa0\x80": "???", "\xc0\x80": "??", "\xf4\x90\xe2\x82": "???",
	} {
		require.Equal(t, fmt.Sprintf("set %q", strings.ReplaceAll(want, "?", "\ufffd")), ask("js:decode", value).String())
	}
	require.Equal(t, "\ufeffa", string(ask("js:fatal", "\ufeffa").Value))
	require.Equal(t, "TypeError: not UTF-8", withoutSourceLine(ask("js:fatal", "a\xff").Message))
	v := ask("js:overlap", "käse")
	require.Equal(t, []string{"käse", "/ä"}, append([]string{string(v.Value)}, v.Overlaps...), "overlaps follow a string too")
}

// splitMix formats the first two numbers of SplitMix64.
func splitMix(state uint64) string {
	next := func() uint64 {
		state += 0x9e3779b97f4a7c15
		z := (state ^ state>>30) * 0xbf58476d1ce4e5b9
		z = (z ^ z>>27) * 0x94d049bb133111eb
		return z ^ z>>31
	}
	return fmt.Sprint(next(), next())
}

func TestJavaScriptOutOfMemoryIsATrap(t *testing.T) {
	_, err := loadModule(t, javaScript(t)).Resolve(t.Context(), versions("js:memory", "a", "b"))
	var trap *plugins.Trap
	require.ErrorAs(t, err, &trap)
	require.Contains(t, trap.Reason, "out of memory")
}

func TestJavaScriptSeesNothingThatDiffersFromCallToCall(t *testing.T) {
	one, two := loadModule(t, javaScript(t)), loadModule(t, javaScript(t))
	for _, key := range []string{"js:surroundings", "js:state"} {
		first, err := one.Resolve(t.Context(), versions(key, "a", "b"))
		require.NoError(t, err)
		require.Equal(t, plugins.Set, first.Kind)
		for _, m := range []*plugins.Module{one, two} {
			again, err := m.Resolve(t.Context(), versions(key, "a", "b"))
			require.NoError(t, err)
			require.Equal(t, first, again)
		}
	}
}

// javaScript returns the committed probe, which is compressed because it contains the JavaScript
// engine.
func javaScript(tb testing.TB) []byte {
	tb.Helper()
	packed, err := os.ReadFile("probe/javascript/probe.wasm.gz")
	require.NoError(tb, err)
	return unpack(tb, packed)
}

// unpack returns what gzip has packed.
func unpack(tb testing.TB, packed []byte) []byte {
	tb.Helper()
	r, err := gzip.NewReader(bytes.NewReader(packed))
	require.NoError(tb, err)
	content, err := io.ReadAll(r)
	require.NoError(tb, err)
	return content
}

// loadModule loads a module with the limits that a node has by default.
func loadModule(tb testing.TB, module []byte) *plugins.Module {
	tb.Helper()
	return loadWith(tb, plugins.Config{CacheDir: cacheDir}, module)
}

// loadWith is loadModule in a host with the given configuration.
func loadWith(tb testing.TB, c plugins.Config, module []byte) *plugins.Module {
	tb.Helper()
	h, err := plugins.NewHost(c)
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, h.Close(context.Background())) })
	m, err := h.Load(tb.Context(), module, plugins.Limits{})
	require.NoError(tb, err)
	return m
}

// versions is a conflict of the values, oldest first.
func versions(key string, values ...string) plugins.Input {
	in := plugins.Input{Key: []byte(key)}
	for i, v := range values {
		in.Versions = append(in.Versions, plugins.Version{Value: []byte(v), Time: uint64(i + 1), Origin: uint64(i + 1)})
	}
	return in
}
