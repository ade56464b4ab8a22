package enginerules_test

import (
	"go/ast"
	"go/types"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// row is a row of the table of the engine's files.
type row struct {
	patterns, mayChange []string
	// changes has what its files were found to change.
	changes map[string]bool
}

// changeFinder finds what each function changes, itself or through those that it calls. It does not follow
// a call into the write path or the catalogue, or into a component of the step that belongs to another row. Those
// decide for themselves, within their own rows.
type changeFinder struct {
	*source

	step stepTypes
	rows []*row
	// listed is testdata/changes.txt, by type and method.
	listed map[string]map[string][]string
	found  map[*types.Func][]string
}

func checkChanges(t *testing.T, s *source, step stepTypes) {
	t.Helper()
	c := changeFinder{s, step, readRows(t), readChanges(t), map[*types.Func][]string{}}
	calls := map[function][]*ast.Ident{}
	for _, f := range s.functions {
		calls[f] = c.callsIn(f)
	}
	for hasGrown := true; hasGrown; {
		hasGrown = false
		for f := range calls {
			hasGrown = c.addChanges(f, calls[f]) || hasGrown
		}
	}
	for f := range calls {
		c.check(f, calls[f])
	}
	for _, r := range c.rows {
		for _, change := range r.mayChange {
			if !r.changes[change] && change != "anything" && change != "nothing" {
				t.Errorf("%s change no %s: remove that from engine/README.md", r.patterns, change)
			}
		}
	}
}

func readRows(t *testing.T) (rows []*row) {
	t.Helper()
	page, err := os.ReadFile(repository + "engine/README.md")
	require.NoError(t, err)
	_, table, hasTable := strings.Cut(string(page), "| Files | Subject | May change |\n|---|---|---|\n")
	require.True(t, hasTable)
	table, _, _ = strings.Cut(table, "\n\n")
	for line := range strings.Lines(strings.NewReplacer("`", "", ",", "").Replace(table)) {
		cells := strings.Split(line, "|")
		rows = append(rows, &row{strings.Fields(cells[1]), strings.Fields(cells[3]), map[string]bool{}})
	}
	return rows
}

func readChanges(t *testing.T) map[string]map[string][]string {
	t.Helper()
	text, err := os.ReadFile("testdata/changes.txt")
	require.NoError(t, err)
	listed := map[string]map[string][]string{}
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		owner, change := words[0], words[1]
		if listed[owner] == nil {
			listed[owner] = map[string][]string{}
		}
		for _, method := range words[2:] {
			listed[owner][method] = append(listed[owner][method], change)
		}
	}
	return listed
}

func (c changeFinder) rowOf(file string) *row {
	for _, r := range c.rows {
		if slices.ContainsFunc(r.patterns, func(p string) bool { return strings.HasPrefix(file, strings.TrimSuffix(p, "*")) }) {
			return r
		}
	}
	return nil
}

// callsIn returns the names of the functions that f calls or passes on.
func (c changeFinder) callsIn(f function) (calls []*ast.Ident) {
	ast.Inspect(f.Body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			if method, ok := n.Fun.(*ast.SelectorExpr); ok && method.Sel.Name == "changeCatalogue" {
				calls = append(calls, method.Sel)
				return false // the keys that its callback writes are the catalogue's
			}
		case *ast.Ident:
			if _, isFunction := c.Uses[n].(*types.Func); isFunction {
				calls = append(calls, n)
			}
		}
		return true
	})
	return calls
}

func (c changeFinder) addChanges(f function, calls []*ast.Ident) (hasGrown bool) {
	for _, call := range calls {
		for _, change := range c.changesOf(f, call) {
			if !slices.Contains(c.found[f.object], change) {
				c.found[f.object] = append(c.found[f.object], change)
				hasGrown = true
			}
		}
	}
	return hasGrown
}

// changesOf returns the changes for which a call makes its caller responsible.
func (c changeFinder) changesOf(caller function, call *ast.Ident) []string {
	callee := c.Uses[call].(*types.Func).Origin()
	if methods, isData := c.listed[c.receiverOf(callee)]; isData {
		if methods[call.Name] == nil {
			c.report(call.Pos(), "say what %s changes, in internal/dev/test/enginerules/testdata/changes.txt", call.Name)
		}
		return slices.DeleteFunc(slices.Clone(methods[call.Name]), func(change string) bool { return change == "nothing" })
	}
	found := c.found[callee]
	switch {
	case call.Name == "dropReplicationState": // a local table has no use for it
		return nil
	case call.Name == "changeCatalogue", call.Name == "refresh" && c.receiverOf(callee) == "store":
		return []string{"catalogue"}
	case call.Name == "commitLocked":
		return []string{"writes"}
	case len(found) == 0, c.rowOf(c.fileOf(callee.Pos())) == c.rowOf(caller.file):
		return found
	case strings.HasPrefix(c.fileOf(callee.Pos()), "write_"):
		return slices.DeleteFunc(slices.Clone(found), func(change string) bool { return change != "writes" })
	case c.isComponent(c.receiverOf(callee)):
		return nil
	}
	return found
}

func (c changeFinder) isComponent(name string) bool {
	return c.step.names[name] && name != "Core" && name != "env"
}

func (c changeFinder) check(f function, calls []*ast.Ident) {
	r := c.rowOf(f.file)
	if r == nil {
		c.report(f.Pos(), "this file has no row in engine/README.md")
		return
	}
	for _, call := range calls {
		for _, change := range c.changesOf(f, call) {
			r.changes[change] = true
			if !slices.Contains(r.mayChange, change) && !slices.Contains(r.mayChange, "anything") {
				c.report(call.Pos(), "%s changes %s, which engine/README.md does not allow this file", call.Name, change)
			}
		}
	}
}
