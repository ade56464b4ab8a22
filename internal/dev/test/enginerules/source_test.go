package enginerules_test

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"iter"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const repository = "../../../../"

// source is the type-checked package engine, and the breaches that were found in it.
type source struct {
	types.Info

	fset      *token.FileSet
	files     []*ast.File
	pkg       *types.Package
	functions []function
	// owners has the name of the struct that declares each field.
	owners   map[types.Object]string
	breaches map[string][]string // by file and line
}

type function struct {
	*ast.FuncDecl

	object *types.Func
	// receiver is the name of the receiver's type, or empty.
	receiver, file string
}

func loadEngine(t *testing.T) *source {
	t.Helper()
	s := &source{fset: token.NewFileSet(), owners: map[types.Object]string{}, breaches: map[string][]string{}}
	s.Info = types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}
	s.parse(t, repository+"engine")
	s.parse(t, "testdata")
	var err error
	config := types.Config{Importer: s.compiledImports(t)}
	s.pkg, err = config.Check("engine", s.fset, s.files, &s.Info)
	require.NoError(t, err)
	for _, file := range s.files {
		ast.Inspect(file, s.index)
	}
	return s
}

func (s *source) parse(t *testing.T, dir string) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	require.NoError(t, err)
	require.NotEmpty(t, names)
	for _, name := range names {
		if !strings.HasSuffix(name, "_test.go") {
			file, err := parser.ParseFile(s.fset, name, nil, parser.ParseComments|parser.SkipObjectResolution)
			require.NoError(t, err)
			s.files = append(s.files, file)
		}
	}
}

// compiledImports reads the imported packages from the build cache, which is much faster than checking their source.
func (s *source) compiledImports(t *testing.T) types.Importer {
	t.Helper()
	list := exec.CommandContext(t.Context(), "go", "list", "-export", "-f", "{{.ImportPath}} {{.Export}}")
	for _, file := range s.files {
		for _, spec := range file.Imports {
			if path := strings.Trim(spec.Path.Value, `"`); !slices.Contains(list.Args, path) {
				list.Args = append(list.Args, path)
			}
		}
	}
	list.Stderr = t.Output()
	out, err := list.Output()
	require.NoError(t, err)
	compiled := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		compiled[path] = file
	}
	return importer.ForCompiler(s.fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(compiled[path]) })
}

func (s *source) index(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.FuncDecl:
		object := s.Defs[n.Name].(*types.Func)
		s.functions = append(s.functions, function{n, object, s.receiverOf(object), s.fileOf(n.Pos())})
	case *ast.TypeSpec:
		if _, isStruct := n.Type.(*ast.StructType); isStruct {
			for field := range s.TypeOf(n.Type).(*types.Struct).Fields() {
				s.owners[field] = n.Name.Name
			}
		}
	}
	return true
}

// nameOf returns the name of a type or of what it points to, such as "store" or "sync.Mutex", or else "".
func (s *source) nameOf(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Pointer:
		return s.nameOf(t.Elem())
	case *types.Named:
		if pkg := t.Obj().Pkg(); pkg != nil && pkg != s.pkg {
			return pkg.Name() + "." + t.Obj().Name()
		}
		return t.Obj().Name()
	}
	return ""
}

func (s *source) receiverOf(f *types.Func) string {
	if receiver := f.Signature().Recv(); receiver != nil {
		return s.nameOf(receiver.Type())
	}
	return ""
}

// uses yields the identifiers in a node with the objects to which they refer.
func (s *source) uses(node ast.Node) iter.Seq2[*ast.Ident, types.Object] {
	return func(yield func(*ast.Ident, types.Object) bool) {
		for n := range ast.Preorder(node) {
			if id, ok := n.(*ast.Ident); ok && s.Uses[id] != nil && !yield(id, s.Uses[id]) {
				return
			}
		}
	}
}

func (s *source) fileOf(at token.Pos) string { return filepath.Base(s.fset.Position(at).Filename) }

func (s *source) line(at token.Pos) string {
	return fmt.Sprintf("engine/%s:%d", s.fileOf(at), s.fset.Position(at).Line)
}

func (s *source) report(at token.Pos, format string, args ...any) {
	s.breaches[s.line(at)] = append(s.breaches[s.line(at)], fmt.Sprintf(format, args...))
}
