package documenttest_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/wasmsection"
	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/plugins"
)

const shapedRules = `{"/quantity":"sum","/report":"prose","/o":"own"}`

func TestAConversionIsNoChange(t *testing.T) {
	m := load(t, rulesplugin.Shaped(2, shapedRules))
	for _, c := range []struct{ name, base, converted, edit, want string }{
		{"a type", `{"p":"low"}`, `{"p":1,"shape":2}`, `{"p":"high"}`, `{"p":3,"shape":2}`},
		{"a name", `{"settled":false}`, `{"shape":2,"paid":false}`, `{"settled":true}`, `{"shape":2,"paid":true}`},
		{"a sum", `{"parts":10}`, `{"quantity":15,"shape":2}`, `{"parts":8}`, `{"quantity":13,"shape":2}`},
		{"two conversions", `{"parts":10}`, `{"quantity":11,"shape":2}`, `{"quantity":11,"shape":2}`, `{"quantity":12,"shape":2}`},
		{"prose", `{"notes":"a cat"}`, `{"report":"a big cat","shape":2}`, `{"notes":"a cat sat"}`, `{"report":"a big cat sat","shape":2}`},
		{"a removal", `{"parts":1,"x":1}`, `{"quantity":1,"x":1,"shape":2}`, `{"x":1}`, `{"x":1,"shape":2}`},
		{"an earlier number", `{"shape":1,"parts":1}`, `{"shape":2.0,"quantity":1}`, `{"shape":null,"parts":2}`, `{"shape":2,"quantity":2}`},
	} {
		for _, in := range []plugins.Input{conflict(c.base, c.converted, c.edit), conflict(c.base, c.edit, c.converted)} {
			v, err := m.Resolve(t.Context(), in)
			require.NoError(t, err)
			require.JSONEq(t, c.want, string(v.Value), c.name)
			require.Zero(t, v.NumOverlaps, c.name)
			require.Equal(t, c.base, string(in.Base.Value), "the input is the caller's")
		}
	}
	require.Equal(t, `{"quantity":16,"shape":2} 0 []`, outcomeOf(t, m, conflict(`{"parts":10}`, `{"parts":11}`, `{"quantity":12,"shape":2}`, `{"parts":13}`)))
}

func TestAnUpgradeChangesNoOtherByte(t *testing.T) {
	m := load(t, rulesplugin.Shaped(2, shapedRules))
	const runs = `"5f0c91d2.0.2.0123abcd"`
	for value, want := range map[string]string{
		"{\n \"z\": 19.90,\n \"parts\": 9007199254740993\n}\n": "{\n \"z\": 19.90,\n \"quantity\": 9007199254740993,\"shape\":2\n}\n",

		`{ }`:                                  `{"shape":2 }`,
		`{"shape" : 1 ,"a":{"shape":"round"}}`: `{"shape" : 2 ,"a":{"shape":"round"}}`,
		`{"shape":2,"sh\u0061pe":0,"parts":1}`: `{"shape":2,"sh\u0061pe":2,"quantity":1}`,
		`{"shape":20e-1,"parts":1}`:            `{"shape":20e-1,"parts":1}`,
		"\ufeff" + `{"parts":1}`:               `{"quantity":1,"shape":2}`,
		`{"notes":"Hi","notes~":` + runs + `}`: `{"report":"Hi","report~":` + runs + `,"shape":2}`,
		`{"notes":"Hi","notes~":"data"}`:       `{"report":"Hi","notes~":"data","shape":2}`,
		`["parts"]`:                            `["parts"]`,
		`"parts"`:                              `"parts"`,
		`{"parts":`:                            `{"parts":`,
		``:                                     ``,
	} {
		upgraded, err := m.Upgrade(t.Context(), []byte("k"), nil, []byte(value))
		require.NoError(t, err)
		require.Equal(t, want, string(upgraded.Values[0]))
	}
}

func TestShapesWithDeletesAndWithoutABase(t *testing.T) {
	m := load(t, rulesplugin.Shaped(2, `{"/*":"sum"}`))
	created := conflict(`{}`, `{"parts":1}`, `{"quantity":2,"shape":2}`)
	created.Base, created.New = nil, true
	require.Contains(t, outcomeOf(t, m, created), `{"quantity":3,"shape":2}`, "the shapes are not added up")

	deleted := conflict(`{"parts":1}`, `{}`, `{"quantity":1,"shape":2}`)
	deleted.Versions[0].Value, deleted.Versions[0].Deleted = nil, true
	v, err := m.Resolve(t.Context(), deleted)
	require.NoError(t, err)
	require.Equal(t, plugins.Delete, v.Kind)
	require.Zero(t, v.NumOverlaps)
}

func TestADocumentThatCannotBeUpgradedIsNeitherMergedNorAccepted(t *testing.T) {
	m := load(t, rulesplugin.Shaped(2, shapedRules))
	for value, want := range map[string]string{
		`{"shape":3}`:       "a document has the shape 3, but the plugin has only 2",
		`{"shape":"round"}`: `must be a whole number, but is "round"`,
		`{"shape":"2"}`:     "must be a whole number",
		`{"shape":1.5}`:     "must be a whole number",
		`{"shape":-1}`:      "must be a whole number",
		`{"shape":1e999}`:   "must be a whole number",
		`{"a":"!fail"}`:     "the upgrade of a document: cannot convert",
		`{"a":"!array"}`:    `its result "[]" is not a JSON object`,
		`{"a":"!nothing"}`:  `its result "" is not a JSON object`,
		"{\"a\":\"\xff\"}":  "unless it is UTF-8",

		`{"a":` + strings.Repeat("[", 100) + strings.Repeat("]", 100) + "}": "at most 100 levels",
	} {
		for _, in := range []plugins.Input{conflict(value, `{}`, `{}`), conflict(`{}`, value, `{}`), conflict(`{}`, `{}`, value)} {
			v, err := m.Resolve(t.Context(), in)
			require.NoError(t, err)
			require.Equal(t, plugins.Failed, v.Kind)
			require.Contains(t, v.Message, want)
		}
		result, err := m.CheckWrite(t.Context(), writecheck.Write{Before: []byte(`{}`), After: []byte(value)})
		require.NoError(t, err)
		require.Contains(t, result.Refusal, want)
		result, err = m.CheckWrite(t.Context(), writecheck.Write{Before: []byte(value), After: []byte(`{}`)})
		require.NoError(t, err)
		require.Empty(t, result.Refusal, "a stored one can be corrected")
		_, err = m.ListChanges(t.Context(), plugins.Edit{Base: []byte(`{}`), Value: []byte(value)})
		require.ErrorIs(t, err, plugins.ErrNotListed)
	}
}

func TestUpgradesTrapAndShareFuelLikeRules(t *testing.T) {
	m := load(t, rulesplugin.Shaped(2, shapedRules))
	const trapping, slow = `{"a":"!trap"}`, `{"a":"!slow"}`
	_, err := m.Resolve(t.Context(), conflict(`{}`, trapping, `{}`))
	require.ErrorAs(t, err, new(*plugins.Trap))
	require.ErrorContains(t, err, "in the upgrade of a document")
	_, err = m.CheckWrite(t.Context(), writecheck.Write{After: []byte(trapping)})
	require.ErrorAs(t, err, new(*plugins.Trap))
	_, err = m.ListChanges(t.Context(), plugins.Edit{Base: []byte(`{}`), Value: []byte(trapping)})
	require.ErrorAs(t, err, new(*plugins.Trap))

	v, err := m.Resolve(t.Context(), conflict(`{}`, slow, `{}`))
	require.NoError(t, err)
	require.Greater(t, v.Fuel, m.Limits().Fuel/3)
	require.Contains(t, outcomeOf(t, m, conflict(slow, slow, slow)), "out of fuel: the rules of one merge")
}

func TestChangesAreListedAndCheckedInThePluginsShape(t *testing.T) {
	m := load(t, rulesplugin.Shaped(2, shapedRules))
	list := func(base, value string) any {
		changes, err := m.ListChanges(t.Context(), plugins.Edit{Base: []byte(base), Value: []byte(value)})
		require.NoError(t, err)
		return changes.List
	}
	require.Empty(t, list(`{"settled":false}`, `{"paid":false,"shape":2}`))
	require.Len(t, list(`{"settled":false}`, `{"settled":true}`), 1)
	require.Equal(t, list(`{"paid":false,"shape":2}`, `{"paid":true,"shape":2}`), list(`{"settled":false}`, `{"settled":true}`))

	refusal := func(before, after string) string {
		result, err := m.CheckWrite(t.Context(), writecheck.Write{Key: []byte("k"), Before: []byte(before), After: []byte(after), User: writecheck.User{IsEndUser: true}})
		require.NoError(t, err)
		return result.Refusal
	}
	require.Empty(t, refusal(`{"settled":true}`, `{"paid":true,"shape":2}`))
	require.Contains(t, refusal(`{"settled":false}`, `{"settled":true}`), "only staff")
	require.Contains(t, refusal(`{"settled":true}`, `{"settled":true,"shape":2}`), "only staff", "a false shape hides no change")
	require.Contains(t, refusal(`{"settled":false}`, `{"settled":true,"settled":false}`), `the member "settled" twice`)
}

func TestAShapeThatWouldBeIgnoredIsRefused(t *testing.T) {
	host, err := plugins.NewHost(plugins.Config{})
	require.NoError(t, err)
	defer func() { require.NoError(t, host.Close(t.Context())) }()
	_, err = host.Check(t.Context(), rulesplugin.Shaped(0, `{}`), plugins.Limits{})
	require.ErrorContains(t, err, "its shape is 0")

	// Version 0.4.0 loads a plugin only by these two names.
	module := rulesplugin.Shaped(2, `{}`)
	require.Nil(t, wasmsection.FindExport(module, "kv_own_version"))
	require.Nil(t, wasmsection.FindExport(module, "kv_abi_version"))

	linkedByOldVersion := bytes.Replace(module, []byte("kv_doc_version"), []byte("kv_own_version"), 1)
	_, err = host.Check(t.Context(), linkedByOldVersion, plugins.Limits{})
	require.ErrorContains(t, err, "`kvnode plugin build` of this version")
	require.Zero(t, load(t, linkedByOldVersion).Info().Shape, "a stored one opens as it always has")
}
