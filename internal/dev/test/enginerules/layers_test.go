package enginerules_test

import (
	"go/ast"
	"go/types"
	"iter"
	"slices"
	"strings"
)

// layer is one of the engine's layers. It has its root types, and whatever those need that no lower layer does.
type layer struct {
	name  string
	roots []string
}

// layers returns the layers from the bottom up.
func layers() []layer {
	return []layer{
		{"the store", []string{"store"}},
		{"the shared state", []string{"sharedState"}},
		{"the step", []string{"Core", "env"}},
		{"the API", []string{"Engine", "Driver", "eventLoop"}},
	}
}

// checkLayers reports each place where a layer names a root of a higher one. A type needs the types of its fields,
// and all that its methods need, as if each layer were a package.
//
// An input is the one way up: a lower layer may post one, and its method apply belongs to the step.
func checkLayers(s *source) {
	declarations, isPlaced := s.declarations(), map[types.Object]bool{}
	for i, l := range layers() {
		var queue []types.Object
		paths := map[types.Object][]string{}
		add := func(o types.Object, path []string) {
			if !isPlaced[o] {
				isPlaced[o] = true
				queue = append(queue, o)
				paths[o] = append(slices.Clip(path), o.Name())
			}
		}
		for _, root := range l.roots {
			add(s.pkg.Scope().Lookup(root), nil)
		}
		for ; len(queue) > 0; queue = queue[1:] {
			path := paths[queue[0]]
			for id, used := range s.needs(declarations[queue[0]]) {
				if higher, isRoot := layerOfRoot(used.Name(), layers()[i+1:]); isRoot {
					s.report(id.Pos(), "%s points upwards, to %s of %s, through %s", l.name, used.Name(), higher.name, strings.Join(path, " > "))
				} else {
					add(used, path)
				}
			}
		}
	}
}

func layerOfRoot(name string, among []layer) (layer, bool) {
	for _, l := range among {
		if slices.Contains(l.roots, name) {
			return l, true
		}
	}
	return layer{}, false
}

// declarations returns the source of each name of the package. That of a type includes its methods.
func (s *source) declarations() map[types.Object][]ast.Node {
	all := map[types.Object][]ast.Node{}
	add := func(name *ast.Ident, n ast.Node) {
		if o := s.Defs[name]; o != nil && o.Parent() == s.pkg.Scope() {
			all[o] = append(all[o], n)
		}
	}
	for _, file := range s.files {
		for n := range ast.Preorder(file) {
			switch n := n.(type) {
			case *ast.TypeSpec:
				add(n.Name, n)
			case *ast.ValueSpec:
				for _, name := range n.Names {
					add(name, n)
				}
			case *ast.FuncDecl:
				add(n.Name, n)
			}
		}
	}
	input := s.pkg.Scope().Lookup("Input")
	apply := input.Type().Underlying().(*types.Interface).Method(0)
	for _, f := range s.functions {
		owner := s.pkg.Scope().Lookup(f.receiver)
		if types.Identical(f.object.Signature(), apply.Signature()) && f.Name.Name == apply.Name() {
			owner = s.pkg.Scope().Lookup("Core")
		}
		all[owner] = append(all[owner], f.FuncDecl)
	}
	delete(all, input)
	return all
}

// needs yields the names of the package that some declarations use.
func (s *source) needs(declarations []ast.Node) iter.Seq2[*ast.Ident, types.Object] {
	return func(yield func(*ast.Ident, types.Object) bool) {
		for _, n := range declarations {
			for id, used := range s.uses(n) {
				if used.Parent() == s.pkg.Scope() && !yield(id, used) {
					return
				}
			}
		}
	}
}
