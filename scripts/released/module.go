package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// The lists shorten import paths by leaving out pathPrefix.
const (
	pathPrefix  = "github.com/kvnode/"
	rootPackage = "kvnode"
)

// module has the declarations of the module's importable packages, and of all that they import.
type module struct {
	importable []*types.Package
	packages   packagesByPath
}

// packagesByPath is keyed by shortened import paths.
type packagesByPath map[string]*types.Package

// Import implements [types.Importer].
func (all packagesByPath) Import(path string) (*types.Package, error) {
	if p, ok := all[strings.TrimPrefix(path, pathPrefix)]; ok {
		return p, nil
	}
	return nil, fmt.Errorf("go list has not listed %s", path)
}

// listedPackage is the output of "go list" for one package.
type listedPackage struct {
	ImportPath, Name, Dir string
	GoFiles               []string
	ImportMap             map[string]string
	DepOnly               bool
}

// load type-checks declarations from source. That takes seconds, while compiling takes minutes.
func load(ctx context.Context, dir, pattern string) (*module, error) {
	cmd := exec.CommandContext(ctx, "go", "list", "-deps", "-json=ImportPath,Name,Dir,GoFiles,ImportMap,DepOnly", pattern)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	m := &module{packages: packagesByPath{"unsafe": types.Unsafe}}
	positions := token.NewFileSet()
	// A package is listed after its dependencies.
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var listed listedPackage
		if err := decoder.Decode(&listed); err != nil {
			return nil, fmt.Errorf("decode the output of go list: %w", err)
		}
		if listed.Name == "main" || listed.ImportPath == "unsafe" {
			continue
		}
		if err := m.add(listed, positions); err != nil {
			return nil, fmt.Errorf("load %s: %w", listed.ImportPath, err)
		}
	}
	return m, nil
}

func (m *module) add(listed listedPackage, positions *token.FileSet) error {
	var files []*ast.File
	for _, name := range listed.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(listed.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	// The standard library has its own copies of some packages.
	imports := maps.Clone(m.packages)
	for written, vendored := range listed.ImportMap {
		imports[written] = m.packages[vendored]
	}
	config := types.Config{Importer: imports, IgnoreFuncBodies: true}
	p, err := config.Check(strings.TrimPrefix(listed.ImportPath, pathPrefix), positions, files, nil)
	if err != nil {
		return err
	}
	m.packages[p.Path()] = p
	if !listed.DepOnly && !isInternal(p.Path()) {
		m.importable = append(m.importable, p)
	}
	return nil
}

// resolve follows aliases from a qualified name to a defined type, and returns that type's name.
func (m *module) resolve(qualified string) (declared string, ok bool) {
	path, name := splitName(qualified)
	p, ok := m.packages[path]
	if !ok {
		return "", false
	}
	object, ok := p.Scope().Lookup(name).(*types.TypeName)
	if !ok {
		return "", false
	}
	named, ok := types.Unalias(object.Type()).(*types.Named)
	if !ok {
		return "", false
	}
	return qualifiedName(named.Obj()), true
}

func qualifiedName(object types.Object) string {
	if object.Pkg() == nil {
		return object.Name()
	}
	return object.Pkg().Path() + "." + object.Name()
}

func splitName(qualified string) (path, name string) {
	dot := strings.LastIndex(qualified, ".")
	return qualified[:dot], qualified[dot+1:]
}

// isHidden reports whether a type belongs to this module, and other modules cannot write its name.
func isHidden(qualified string) bool {
	path, name := splitName(qualified)
	return isWithin(path, rootPackage) && (isInternal(path) || !token.IsExported(name))
}

// isForUsers reports whether the manual recommends a package to programs or plugins.
func isForUsers(path string) bool {
	isSDK := isWithin(path, "kvnode/plugins/sdk") && !isInternal(path)
	return isSDK || slices.Contains([]string{rootPackage, "kvnode/kv", "kvnode/plugins/abi", "kvnode/readreplica", "kvnode/rest"}, path)
}

func isOwn(object types.Object) bool {
	return object.Pkg() != nil && isWithin(object.Pkg().Path(), rootPackage)
}

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }

func isWithin(path, parent string) bool { return strings.HasPrefix(path+"/", parent+"/") }
