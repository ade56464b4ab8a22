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

func newSchema(root string) *schema {
	return &schema{root: root, sources: map[string]*source{}, detours: map[*ast.FuncDecl]string{}}
}

// add includes a mutant under a positive number. It returns false, and changes nothing, if the
// mutant needs its own build because it changes more than function bodies or does not apply.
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
// number into compiler errors, where the function blamed finds it.
func (s *source) detour(number int, f *ast.FuncDecl, body string) string {
	results, before, after := "", "", "; return"
	if r := f.Type.Results; r != nil {
		results, before, after = s.cut(r.Pos(), r.End()), "return ", ""
	}
	declared, passed := s.parameters(f)
	return fmt.Sprintf("/*line mutant%d/%s*/if mutantAwake == %d { %sfunc(%s) %s {%s}(%s)%s };",
		number, s.position(f), number, before, declared, results, body, passed, after)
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

// blamed returns the numbers of the mutants in which the compiler's output reports errors.
func blamed(output string) []int {
	var out []int
	for _, found := range regexp.MustCompile(`mutant(\d+)/`).FindAllStringSubmatch(output, -1) {
		if number, err := strconv.Atoi(found[1]); err == nil {
			out = append(out, number)
		}
	}
	return out
}
