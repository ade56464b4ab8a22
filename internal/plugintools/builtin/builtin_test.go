package builtin_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/plugintools/builtin"
	"github.com/kvnode/kvnode/plugins"
)

func TestEveryBuiltinDecidesWhatItsNameSays(t *testing.T) {
	h, err := plugins.NewHost(plugins.Config{CacheDir: cacheDir})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, h.Close(context.Background())) })
	for name, want := range map[string]struct{ base, left, right, verdict string }{
		"counter":    {"", "ada 3 0", "ada 1 2", `set "ada 3 2\n"`},
		"json-merge": {`{"a":1,"b":1}`, `{"a":2,"b":1}`, `{"a":1,"b":2}`, `set "{\"a\":2,\"b\":2}"`},
		"lww":        {"", "9", "10", "pick 1"},
		"max":        {"", "10", "9", "pick 0"},
		"set-union":  {"", "b\na", "c", `set "a\nb\nc"`},
		"text-merge": {"a\nb\n", "A\nb\n", "a\nB\n", `set "A\nB\n"`},
	} {
		handler, ok := builtin.Find(name)
		require.True(t, ok, name)
		m, err := h.Load(t.Context(), handler.Module(), limitsOf(handler))
		require.NoError(t, err, name)
		in := plugins.Input{Key: []byte("k"), Versions: []plugins.Version{{Value: []byte(want.left), Time: 1}, {Value: []byte(want.right), Time: 2}}}
		if want.base != "" {
			in.Base = &plugins.Version{Value: []byte(want.base)}
		}
		v, err := m.Resolve(t.Context(), in)
		require.NoError(t, err, name)
		require.Equal(t, want.verdict, v.String(), name)
	}
}

func TestBuiltinsAreListedByName(t *testing.T) {
	all := builtin.All()
	require.Len(t, all, 6)
	require.True(t, slices.IsSortedFunc(all, func(a, b builtin.Handler) int { return strings.Compare(a.Name, b.Name) }))
	for _, h := range all {
		require.NotEmpty(t, h.About)
		require.NotEmpty(t, h.Module())
	}
	_, ok := builtin.Find("cart")
	require.False(t, ok)
}

// jsonMerge loads the handler as a node does.
func jsonMerge(t *testing.T) *plugins.Module {
	t.Helper()
	h, err := plugins.NewHost(plugins.Config{CacheDir: cacheDir})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, h.Close(context.Background())) })
	handler, ok := builtin.Find("json-merge")
	require.True(t, ok)
	m, err := h.Load(t.Context(), handler.Module(), limitsOf(handler))
	require.NoError(t, err)
	return m
}

// TestJSONMergeAnswersTheCallsOfAThreeWayTable uses two versions, which may be equal, and a base or
// a new key. Either side may be the newer one.
func TestJSONMergeAnswersTheCallsOfAThreeWayTable(t *testing.T) {
	m := jsonMerge(t)
	const isNew, deleted = "new", "deleted"
	version := func(value string, time uint64) plugins.Version {
		if value == deleted {
			return plugins.Version{Deleted: true, Time: time}
		}
		return plugins.Version{Value: []byte(value), Time: time}
	}
	for name, c := range map[string]struct{ base, x, y, want string }{
		"nothing changed":             {`{"a":1}`, `{"a":1}`, `{"a":1}`, `{"a":1}`},
		"the same change":             {`{"a":1,"b":1}`, `{"a":2}`, `{"a":2}`, `{"a":2}`},
		"one side changed":            {`{"a":1,"b":1}`, `{"a":1,"b":1}`, `{"c":[2]}`, `{"c":[2]}`},
		"a result with earlier edits": {`{"a":1}`, `{"a":1,"b":{"x":1},"c":1}`, `{"b":{"y":2}}`, `{"b":{"x":1,"y":2},"c":1}`},
		"an edit that is undone":      {`{"a":2,"b":1}`, `{"a":2,"b":5}`, `{"a":1,"b":1}`, `{"a":1,"b":5}`},
		"a base in another format":    {`{ "b": 1, "a": 1 }`, `{"a":1,"b":2}`, `{ "b": 1 }`, `{"b":2}`},
		"two creations":               {isNew, `{"a":1}`, `{"b":2}`, `{"a":1,"b":2}`},
		"equal creations":             {isNew, `{"a":1}`, `{"a":1}`, `{"a":1}`},
		"creations after a delete":    {deleted, `{"a":1}`, `{"b":2}`, `{"a":1,"b":2}`},
		"a delete and no change":      {`{"a":1}`, deleted, `{"a":1}`, deleted},
		"a delete and an edit":        {`{"a":1}`, deleted, `{"a":1,"b":2}`, `{"a":1,"b":2}`},
		"two deletes":                 {`{"a":1}`, deleted, deleted, deleted},
		"equal numbers":               {`1`, `2`, `2`, `2`},
	} {
		for _, sides := range [][2]string{{c.x, c.y}, {c.y, c.x}} {
			in := plugins.Input{Key: []byte("k"), Versions: []plugins.Version{version(sides[0], 2), version(sides[1], 3)}, New: c.base == isNew}
			if !in.New {
				in.Base = new(version(c.base, 1))
			}
			v, err := m.Resolve(t.Context(), in)
			require.NoError(t, err, name)
			if c.want == deleted {
				require.Equal(t, plugins.Delete, v.Kind, name)
				continue
			}
			require.Equal(t, plugins.Set, v.Kind, name)
			require.JSONEq(t, c.want, string(v.Value), name)
		}
	}
}
