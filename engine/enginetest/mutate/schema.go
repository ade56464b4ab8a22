package main

import (
	"errors"
	"fmt"
	"go/ast"
	"os"
	"path"
	"path/filepath"
)

// schema is the source with many mutants compiled in, so that one build serves them all. A process
// runs the original code unless an environment variable activates one mutant by number.
//
// See R. H. Untch, A. J. Offutt and M. J. Harrold, "Mutation Analysis Using Mutant Schemata", ISSTA 1993.
type schema struct {
	root    string
	sources map[string]*source
	// detours holds the code inserted at the start of each function: one alternative body per
	// mutant.
	detours map[*ast.FuncDecl]string
}

// activeEnv is the environment variable that holds the number of the active mutant.
const activeEnv = "MUTANT_AWAKE"

// activeFile is the source file that reads activeEnv. Its name must sort first in the package, so
// that its variable is initialized before any other.
const activeFile = `package %s

import (
	"os"
	"strconv"
)

var mutantAwake, _ = strconv.Atoi(os.Getenv("` + activeEnv + `"))
`

// newSchema combines the mutants, which are numbered from 1. Its error names all that do not fit.
func newSchema(root string, mutants []mutant) (*schema, error) {
	s := &schema{root: root, sources: map[string]*source{}, detours: map[*ast.FuncDecl]string{}}
	var misfits []error
	for i, m := range mutants {
		if err := s.add(i+1, m); err != nil {
			misfits = append(misfits, fmt.Errorf("%s: %w", m.name, err))
		}
	}
	return s, errors.Join(misfits...)
}

// add includes a mutant under a positive number. It returns errStale or errNotInBody if the mutant
// does not fit.
func (s *schema) add(number int, m mutant) error {
	files, err := m.mutate(s.root)
	if err != nil {
		return err
	}
	for file, text := range files {
		src, err := s.source(file)
		if err != nil {
			return err
		}
		bodies, err := src.changed(text)
		if err != nil {
			return err
		}
		for f, body := range bodies {
			s.detours[f] += src.detour(number, m.name, f, body)
		}
	}
	return nil
}

// source reads and parses an unmodified file, caching the result.
func (s *schema) source(file string) (*source, error) {
	if known, ok := s.sources[file]; ok {
		return known, nil
	}
	text, err := os.ReadFile(filepath.Join(s.root, file))
	if err != nil {
		return nil, fmt.Errorf("read source: %w", err)
	}
	read, err := readSource(file, string(text))
	if err == nil {
		s.sources[file] = read
	}
	return read, err
}

// detour returns code that runs the mutant's body if the mutant is active. The body goes into a
// function literal with the same parameters and results, so that it compiles exactly if the mutated
// function would, except that unused imports go unnoticed. A line directive puts the mutant's
// name into compiler errors.
func (s *source) detour(number int, name string, f *ast.FuncDecl, body string) string {
	results, before, after := "", "", "; return"
	if r := f.Type.Results; r != nil {
		results, before, after = s.cut(r.Pos(), r.End()), "return ", ""
	}
	declared, passed := s.parameters(f)
	return fmt.Sprintf("/*line mutant %s/%s*/if mutantAwake == %d { %sfunc(%s) %s {%s}(%s)%s };",
		name, s.position(f), number, before, declared, results, body, passed, after)
}

// files returns the contents of all files with mutants, and of each package's activeFile.
func (s *schema) files() map[string]string {
	out := map[string]string{}
	for file, src := range s.sources {
		out[path.Join(path.Dir(file), "0_awake.go")] = fmt.Sprintf(activeFile, src.pkg)
		out[file] = src.with(func(f *ast.FuncDecl) string {
			return s.detours[f] + "/*line " + src.position(f) + "*/" + src.body(f)
		})
	}
	return out
}
