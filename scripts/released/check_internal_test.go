package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// fixture is a released module. Each file starts with "-- " and its name.
const fixture = `
-- go.mod
module github.com/kvnode/kvnode
go 1.26
-- kv/kv.go
package kv
import "github.com/kvnode/kvnode/internal/store"
type Entry struct{ Key string; hash int }
func (Entry) Size() int
type Reader interface{ Read(key []byte) }
type Policy string
type State string
type Options struct{ Limit int }
type Shared = store.OfAlias
const Max = 1
var Default Policy
func Min[T ~int | ~string](all ...T) T { return all[0] }
-- engine/engine.go
package engine
import ("github.com/kvnode/kvnode/internal/store"; "github.com/kvnode/kvnode/kv")
type Engine struct{ *base; kv.Entry; Log map[string][]*store.OfField; private store.Private }
type base struct{ Name string }
func (*base) Promoted() store.OfPromoted
func (*Engine) Open() *store.OfResult
type Source interface{ Each(func(<-chan store.OfInterface)) }
func All() store.List[store.OfArgument]
type Entry = kv.Entry
-- internal/store/store.go
package store
type OfAlias struct{ A int }
type OfField struct{ B int }
type OfPromoted struct{ C int }
type OfInterface struct{ D int }
type OfArgument struct{ E int }
type OfResult struct{ Next *nested }
type nested struct{}
func (*nested) Collect(limit int)
type List[T any] struct{ First T }
type Private struct{ Secret int }
`

// loadFixture loads the fixture after replacing pairs of strings in it.
func loadFixture(t *testing.T, replacements ...string) *module {
	t.Helper()
	for i := 0; i < len(replacements); i += 2 {
		require.Contains(t, fixture, replacements[i])
	}
	files := fstest.MapFS{}
	for _, file := range strings.Split(strings.NewReplacer(replacements...).Replace(fixture), "\n-- ")[1:] {
		name, text, _ := strings.Cut(file, "\n")
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, files))
	m, err := load(t.Context(), dir, "./...")
	require.NoError(t, err)
	return m
}

// release returns the features of the earlier releases and of m, after a round trip through a list.
func release(t *testing.T, m *module, earlier []feature) []feature {
	t.Helper()
	released, _, err := readLists(fstest.MapFS{
		"earlier.txt": {Data: []byte(formatList(earlier))},
		"latest.txt":  {Data: []byte(additions(m, earlier))},
	})
	require.NoError(t, err)
	return released
}

func TestCheckRefusesEachBreach(t *testing.T) {
	released := release(t, loadFixture(t), nil)
	for _, c := range []struct{ name, before, after, advice, want string }{
		{"reached by an alias", "A int", "", adviceMissing, "OfAlias.A"},
		{"reached by a field", "B int", "B uint", adviceMissing, "OfField.B"},
		{"reached by a promoted method", "C int", "", adviceMissing, "OfPromoted.C"},
		{"reached by an interface", "D int", "", adviceMissing, "OfInterface.D"},
		{"reached by a type argument", "E int", "", adviceMissing, "OfArgument.E"},
		{"reached in two steps", "limit int", "limit, more int", adviceMissing, "nested.Collect"},
		{"field of a generic type", "First T", "First *T", adviceMissing, "List.First"},
		{"promoted field", "Name string", "", adviceMissing, "Engine.Name"},
		{"field becomes promoted", "{ Limit int }", "{ inner }; type inner struct{ Limit int }", adviceMissing, "Options.Limit"},
		{"receiver becomes a pointer", "(Entry) Size", "(*Entry) Size", adviceMissing, "Entry.Size"},
		{"not comparable", "hash int", "hash []int", adviceMissing, "Entry comparable"},
		{"interface grows", "Read(key", "Close(); Read(key", adviceMissing, "Reader requires"},
		{"interface gets an unexported method", "Read(key", "own(); Read(key", adviceMissing, "Reader requires"},
		{"types merge", "State string", "State = Policy", adviceMissing, "kv.State"},
		{"type becomes a string", "State string", "State = string", adviceMissing, "kv.State"},
		{"alias becomes a type", "Entry = kv", "Entry kv", adviceMissing, "engine.Entry"},
		{"underlying type", "State string", "State int", adviceMissing, "kv.State"},
		{"renamed without an alias", "Policy", "Rule", adviceMissing, "kv.Policy"},
		{"constant", "const Max", "var Max", adviceMissing, "kv.Max"},
		{"variable", "Default Policy", "Default State", adviceMissing, "kv.Default"},
		{"constraint", "~int", "int", adviceMissing, "kv.Min"},
		{"not variadic", "...T", "[]T", adviceMissing, "kv.Min"},
		{"channel direction", "<-chan", "chan", adviceMissing, "Source.Each"},

		{"new function", "func All", "func New(); func All", advicePublic, "engine.New"},
		{"new field", "*base;", "*base; New int;", advicePublic, "Engine.New"},
		{"new promoted method", "func All", "func (*base) New(); func All", advicePublic, "Engine.New"},
		{"new package", "-- go.mod", "-- kv/x/x.go\npackage x\nvar New int\n-- go.mod", advicePublic, "kv/x.New"},

		{"new internal type", "const Max", "func New() store.Private; const Max", adviceHidden, "store.Private type"},
		{"new unexported type", "const Max", "type own int; var New own; const Max", adviceHidden, "kv.own type"},
		{"new internal field", "A int", "A, New int", adviceHidden, "OfAlias.New"},
		{"new internal method", "type List", "func (nested) New(); type List", adviceHidden, "nested.New"},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := check(loadFixture(t, c.before, c.after), released, nil)
			require.ErrorContains(t, err, c.advice)
			require.ErrorContains(t, err, c.want)
		})
	}
}

func TestCheckAllowsCompatibleChanges(t *testing.T) {
	released := release(t, loadFixture(t), nil)
	for name, replacements := range map[string][]string{
		"none":                     nil,
		"new names for users":      {"Key string", "Key, Value string", "const Max", "type New int; const Max"},
		"unreachable names":        {"Secret int", "Other int", "type List", "func New(); type List"},
		"another spelling":         {"key []byte", "name []uint8"},
		"receiver becomes a value": {"(*nested) Collect", "(nested) Collect"},
		"hidden types are renamed": {"OfResult", "Result", "nested", "inner", "base", "common"},
		"internal package moves":   {"internal/store", "internal/more/store"},
		"moved with an alias":      {"State string", "State = store.Phase", "type List", "type Phase string; type List"},
	} {
		t.Run(name, func(t *testing.T) {
			require.NoError(t, check(loadFixture(t, replacements...), released, nil))
		})
	}
}

func TestAReleaseKeepsTheNamesOfEarlierOnes(t *testing.T) {
	first, second := loadFixture(t), loadFixture(t, "A int", "Z int")
	released := release(t, second, release(t, first, nil))
	require.Empty(t, additions(second, released))
	require.ErrorContains(t, check(second, released, nil), "OfAlias.A")
	require.NoError(t, check(loadFixture(t, "A int", "A, Z int"), released, nil))

	_, exceptions, err := readLists(fstest.MapFS{"exceptions.txt": {Data: []byte("# Why.\nkvnode/internal/store.OfAlias.A field int")}})
	require.NoError(t, err)
	require.NoError(t, check(second, released, exceptions))
	require.ErrorContains(t, check(first, released, exceptions), "OfAlias.Z")
}

func TestAMalformedListIsRefused(t *testing.T) {
	_, _, err := readLists(fstest.MapFS{"a.txt": {Data: []byte("kvnode.Node\n")}})
	require.ErrorContains(t, err, `a.txt: "kvnode.Node"`)
}
