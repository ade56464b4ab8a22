package main

import (
	"fmt"
	"go/ast"
	goparser "go/parser"
	"go/token"
	"path"
	"slices"
	"strconv"
	"strings"
)

// source is a file taken apart: the bodies of its functions, and the frame that they stand in.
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

// body is what stands between the braces of a function.
func (s *source) body(f *ast.FuncDecl) string { return s.cut(f.Body.Lbrace+1, f.Body.Rbrace) }

// position says where the body of a function begins, as a compiler reads and writes it.
func (s *source) position(f *ast.FuncDecl) string {
	return path.Base(s.path) + ":" + strconv.Itoa(1+strings.Count(s.cut(s.start, f.Body.Lbrace), "\n"))
}

// with returns the text with other bodies.
func (s *source) with(body func(f *ast.FuncDecl) string) string {
	var out strings.Builder
	at := s.start
	for _, f := range s.funcs {
		out.WriteString(s.cut(at, f.Body.Lbrace+1) + body(f))
		at = f.Body.Rbrace
	}
	return out.String() + s.text[at-s.start:]
}

// changed returns the functions that have another body in the text, with that. False when the text
// differs in more than bodies, or one would not mean the same elsewhere.
func (s *source) changed(text string) (map[*ast.FuncDecl]string, bool) {
	other, err := readSource(s.path, text)
	frame := func(*ast.FuncDecl) string { return "" }
	if err != nil || s.with(frame) != other.with(frame) {
		return nil, false
	}
	out := map[*ast.FuncDecl]string{}
	for i, f := range s.funcs {
		mutated := other.funcs[i]
		if s.body(f) == other.body(mutated) {
			continue
		}
		if recovers(mutated) {
			return nil, false
		}
		out[f] = other.body(mutated)
	}
	return out, true
}

// recovers reports whether the function itself calls recover, which stops a panic only when the very
// function that was deferred calls it.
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

// parameters lists the named parameters of a function, its receiver among them: as they are declared,
// and as they are passed on.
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
