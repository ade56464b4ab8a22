package kinds_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// ownFiles lists the files that may test the options which select a kind, because they implement that kind.
func ownFiles() []string {
	return []string{
		// Content tables: how concurrent creations merge, and which records of a backup are valid.
		"engine/internal/catalogue/content.go", "internal/model/archive/content.go",
		// Redis tables: how concurrent creations merge, and how values are converted then.
		"engine/internal/catalogue/redis.go", "engine/redis_convert.go",
		// Sharded tables: their policy.
		"internal/strong/tables/sharded_catalogue.go",
		// Package kinds imports kv, so kv cannot ask it.
		"kv/job.go", "kv/table.go",
	}
}

// isExempt reports whether a folder has no product code. Tests, simulators and checkers keep their own
// expectations of each kind.
func isExempt(dir string) bool {
	name := path.Base(dir)
	return strings.HasSuffix(name, "test") || dir == "internal/model/kinds" || name != "." && name[0] == '.' ||
		slices.Contains([]string{"bench", "node_modules", "sim", "testdata", "torture"}, name)
}

func TestOnlyAKindsOwnFilesTestItsOptions(t *testing.T) {
	t.Parallel()
	root, unused := os.DirFS("../../.."), ownFiles()
	var outside []string
	require.NoError(t, fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && isExempt(name):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(root, name)
		require.NoError(t, err)
		found := optionTests(t, name, string(source))
		if i := slices.Index(unused, name); i >= 0 && len(found) > 0 {
			unused = slices.Delete(unused, i, i+1)
		} else {
			outside = append(outside, found...)
		}
		return nil
	}))
	require.Empty(t, strings.Join(outside, "\n"), "ask for a trait with kinds.Has, or for a refusal with Kind.Refuse")
	require.Empty(t, unused, "remove these from ownFiles")
}

func TestTestsOfOptionsAreFound(t *testing.T) {
	t.Parallel()
	for statement, want := range map[string]int{
		`_ = t.Options.Copies > 0`:                            1,
		`_ = asked.Owned != ""`:                               1,
		`if t.options.Local {}`:                               1,
		`c := t.Options; _ = !c.Local`:                        1,
		`_ = asked.Shards.IsZero()`:                           1,
		`_ = asked.Shards.Max > 0`:                            1,
		`_ = x.Consistency == y`:                              1,
		`switch x.Type { case kv.Bag: }`:                      1,
		`_ = x.Type != kv.Redis`:                              1,
		`_ = x.Consistency == kv.Strong`:                      1,
		`_ = asked.Shards == t.Options.Shards`:                0,
		`_ = t.isRedis()`:                                     1,
		`_ = call.Local; _ = key.Copies == 0`:                 0,
		`asked.Local = true; f(asked.Copies)`:                 0,
		`_ = kv.TableOptions{Type: kv.Redis}`:                 0,
		`options := kv.CallOptionsOf(ctx); _ = options.Local`: 0,
	} {
		source := "package p\nfunc f(asked kv.TableOptions, call kv.CallOptions) {" + statement + "}"
		require.Len(t, optionTests(t, "p.go", source), want, statement)
	}
}

// optionTests returns the lines of a file that decide something from an option which selects a kind. It has
// no type information, so it knows table options by their declaration or by their name.
func optionTests(t *testing.T, name, source string) (lines []string) {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	require.NoError(t, err)
	for _, decl := range file.Decls {
		f := finder{options: map[string]bool{}, written: map[ast.Node]bool{}}
		ast.Inspect(decl, func(n ast.Node) bool {
			if f.note(n); f.isTest(n) {
				at := files.Position(n.Pos())
				at.Column = 0
				lines = append(lines, at.String())
			}
			return true
		})
	}
	return slices.Compact(lines)
}

// finder examines the nodes of one declaration, in the order of the source.
type finder struct {
	// options has the variables that are table options, and written the targets of assignments.
	options map[string]bool
	written map[ast.Node]bool
}

func (f finder) note(n ast.Node) {
	switch n := n.(type) {
	case *ast.Field:
		for _, name := range n.Names {
			f.options[name.Name] = strings.HasSuffix(types.ExprString(n.Type), "TableOptions")
		}
	case *ast.AssignStmt:
		for i, target := range n.Lhs {
			f.written[target] = true
			if name, ok := target.(*ast.Ident); ok && n.Tok == token.DEFINE && i < len(n.Rhs) {
				f.options[name.Name] = f.isOptions(n.Rhs[i])
			}
		}
	}
}

func (f finder) isOptions(e ast.Expr) bool {
	text := strings.TrimPrefix(types.ExprString(e), "&")
	name, _, _ := strings.Cut(text, "(") // of a field, or of a method that returns them
	return f.options[text] || strings.Contains(name, "TableOptions{") ||
		slices.Contains([]string{".options", ".Options", ".OptionsOf"}, path.Ext(name))
}

func (f finder) isTest(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		isComparison := n.Op.Precedence() == token.EQL.Precedence()
		x, _ := n.X.(*ast.SelectorExpr)
		y, _ := n.Y.(*ast.SelectorExpr)
		isSameOption := x != nil && y != nil && x.Sel.Name == y.Sel.Name // of two tables, whatever their kind
		return isComparison && !isSameOption && (f.selectsKind(n.X) || f.selectsKind(n.Y))
	case *ast.CaseClause:
		return slices.ContainsFunc(n.List, f.selectsKind)
	case *ast.CallExpr:
		called, ok := n.Fun.(*ast.SelectorExpr)
		return ok && slices.Contains([]string{"isContent", "isRedis", "isSharded"}, called.Sel.Name) && len(n.Args) == 0 ||
			ok && called.Sel.Name == "IsZero" && f.selectsKind(called.X)
	case *ast.SelectorExpr:
		return n.Sel.Name == "Local" && !f.written[n] && f.isOptions(n.X)
	}
	return false
}

// selectsKind reports whether an expression is an option that selects a kind, or a value that does.
func (f finder) selectsKind(e ast.Expr) bool {
	s, ok := e.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	switch s.Sel.Name {
	case "Consistency":
		return true
	case "Bag", "Redis", "Strong", "Eventual":
		return types.ExprString(s.X) == "kv"
	case "Copies", "Owned", "Shards":
		return f.isOptions(s.X)
	case "Max":
		return f.selectsKind(s.X)
	}
	return false
}
