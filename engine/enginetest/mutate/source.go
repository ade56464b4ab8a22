package main

import (
	"errors"
	"fmt"
	"go/ast"
	goparser "go/parser"
	"go/token"
	"path"
	"slices"
	"strconv"
	"strings"
)

// errNotInBody means that a mutant cannot be switched on at run time.
var errNotInBody = errors.New("a mutant may change only the bodies of functions that do not call recover")

// source is a parsed file, split into its function bodies and the text around them.
type source struct {
	path, pkg, text string
	start           token.Pos
	funcs           []*ast.FuncDecl
}

func readSource(path, text string) (*source, error) {
	parsed, err := goparser.ParseFile(token.NewFileSet(), path, text, goparser.SkipObjectResolution)
	if err != nil {
		return nil, fmt.Errorf("parse source: %w", err)
	}
	s := &source{path: path, pkg: parsed.Name.Name, text: text, start: parsed.FileStart}
	for _, d := range parsed.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Body != nil {
			s.funcs = append(s.funcs, f)
		}
	}
	return s, nil
}

func (s *source) cut(from, to token.Pos) string { return s.text[from-s.start : to-s.start] }

// body returns the text between a function's braces.
func (s *source) body(f *ast.FuncDecl) string { return s.cut(f.Body.Lbrace+1, f.Body.Rbrace) }

// position returns the file and line at which a function's body starts, in the compiler's format.
func (s *source) position(f *ast.FuncDecl) string {
	return path.Base(s.path) + ":" + strconv.Itoa(1+strings.Count(s.cut(s.start, f.Body.Lbrace), "\n"))
}

// with returns the text with the function bodies replaced.
func (s *source) with(body func(f *ast.FuncDecl) string) string {
	var out strings.Builder
	at := s.start
	for _, f := range s.funcs {
		out.WriteString(s.cut(at, f.Body.Lbrace+1) + body(f))
		at = f.Body.Rbrace
	}
	return out.String() + s.text[at-s.start:]
}

// changed returns the functions whose bodies differ in text, with the new bodies. It returns
// errNotInBody if anything else differs, or if a new body would behave differently inside a function
// literal.
func (s *source) changed(text string) (map[*ast.FuncDecl]string, error) {
	other, err := readSource(s.path, text)
	if err != nil {
		return nil, err
	}
	frame := func(*ast.FuncDecl) string { return "" }
	if s.with(frame) != other.with(frame) {
		return nil, errNotInBody
	}
	out := map[*ast.FuncDecl]string{}
	for i, f := range s.funcs {
		mutated := other.funcs[i]
		if s.body(f) == other.body(mutated) {
			continue
		}
		if recovers(mutated) {
			return nil, errNotInBody
		}
		out[f] = other.body(mutated)
	}
	return out, nil
}

// recovers reports whether the function calls recover directly. That stops a panic only in the
// deferred function itself, not in a nested literal.
func recovers(f *ast.FuncDecl) bool {
	found := false
	ast.Inspect(f.Body, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok && id.Name == "recover" {
			found = true
		}
		_, inner := n.(*ast.FuncLit)
		return !inner
	})
	return found
}

// parameters returns a function's named parameters, including its receiver, as a declaration list
// and as an argument list.
func (s *source) parameters(f *ast.FuncDecl) (declared, passed string) {
	fields := f.Type.Params.List
	if f.Recv != nil {
		fields = slices.Concat(f.Recv.List, fields)
	}
	var declare, pass []string
	for _, field := range fields {
		dots := ""
		if _, many := field.Type.(*ast.Ellipsis); many {
			dots = "..."
		}
		for _, name := range field.Names {
			if name.Name != "_" {
				declare = append(declare, name.Name+" "+s.cut(field.Type.Pos(), field.Type.End()))
				pass = append(pass, name.Name+dots)
			}
		}
	}
	return strings.Join(declare, ", "), strings.Join(pass, ", ")
}
