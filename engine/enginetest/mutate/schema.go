package main

import (
	"fmt"
	"go/ast"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
)

// schema is the source with many mutants in it, so that one build serves them all. They sleep: a
// process runs the source as it is, or wakes one mutant, whose number it finds in its environment.
//
// It follows R. H. Untch, A. J. Offutt, M. J. Harrold, "Mutation Analysis Using Mutant Schemata",
// ISSTA 1993.
type schema struct {
	root    string
	sources map[string]*source
	// detours are what functions begin with: for each mutant of the function a body to run instead.
	detours map[*ast.FuncDecl]string
}

// activeEnv is the variable of the environment that says which mutant wakes.
const activeEnv = "MUTANT_AWAKE"

// activeFile is the file that tells a package which mutant is awake. It has to be the first of the package
// by name: then its variable is there before anything else of the package runs.
const activeFile = `package %s

import (
	"os"
	"strconv"
)

var mutantAwake, _ = strconv.Atoi(os.Getenv("` + activeEnv + `"))
`

func newSchema(root string) *schema {
	return &schema{root: root, sources: map[string]*source{}, detours: map[*ast.FuncDecl]string{}}
}

// add takes a mutant in under a number above 0. It reports false, and changes nothing, when the mutant
// has to be built alone: it changes more than bodies of functions, or does not fit the source.
func (s *schema) add(number int, m mutant) bool {
	files, err := m.mutate(s.root)
	if err != nil {
		return false
	}
	detours := map[*ast.FuncDecl]string{}
	for file, text := range files {
		src, err := s.source(file)
		if err != nil {
			return false
		}
		bodies, ok := src.changed(text)
		if !ok {
			return false
		}
		for f, body := range bodies {
			detours[f] = src.detour(number, f, body)
		}
	}
	for f, d := range detours {
		s.detours[f] += d
	}
	return true
}

// source reads a file as it is, once.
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

// detour runs the body of a mutant when that is awake. The body stands in a function literal with the
// parameters and results of the function around it: there, names that it declares again, its labels
// and a return that it lacks mean what they mean in its place. Only an import that the mutant alone
// does not use is no mistake here. The position that the compiler is told names the mutant, see blamed.
func (s *source) detour(number int, f *ast.FuncDecl, body string) string {
	results, before, after := "", "", "; return"
	if r := f.Type.Results; r != nil {
		results, before, after = s.cut(r.Pos(), r.End()), "return ", ""
	}
	declared, passed := s.parameters(f)
	return fmt.Sprintf("/*line mutant%d/%s*/if mutantAwake == %d { %sfunc(%s) %s {%s}(%s)%s };",
		number, s.position(f), number, before, declared, results, body, passed, after)
}

// files are the contents of all files that have a mutant, and of those that say which is awake.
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

// blamed lists the numbers of the mutants in whose bodies a compiler finds mistakes.
func blamed(output string) []int {
	var out []int
	for _, found := range regexp.MustCompile(`mutant(\d+)/`).FindAllStringSubmatch(output, -1) {
		if number, err := strconv.Atoi(found[1]); err == nil {
			out = append(out, number)
		}
	}
	return out
}
