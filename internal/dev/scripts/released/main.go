// Command released lists the public names of Go packages, one in each line, for check.sh and update.sh:
//
//	go run ./internal/dev/scripts/released [-module DIRECTORY] PACKAGE...
//
// It lists every exported name, and the exported fields and methods of every exported type:
//
//	kv.Entry type struct
//	kv.Entry.Key string
//
// The line of an interface has all its methods, because one more would break the programs that implement it.
// Types appear without their package, so a type may move if an alias keeps its name.
package main

import (
	"context"
	"flag"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	dir := flag.String("module", ".", "the directory of the module")
	flag.Parse()
	names, err := publicNames(context.Background(), *dir, flag.Args()...)
	if err == nil {
		_, err = fmt.Fprintln(os.Stdout, strings.Join(names, "\n"))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func publicNames(ctx context.Context, dir string, patterns ...string) (lines []string, _ error) {
	list := exec.CommandContext(ctx, "go", append([]string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, patterns...)...)
	list.Dir, list.Stderr = dir, os.Stderr
	listed, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	for line := range strings.Lines(string(listed)) {
		path, exportFile, _ := strings.Cut(strings.TrimSpace(line), " ")
		if strings.Contains(path+"/", "/internal/") {
			continue
		}
		open := func(string) (io.ReadCloser, error) { return os.Open(exportFile) }
		p, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
		if err != nil {
			return nil, fmt.Errorf("load %s: %w", path, err)
		}
		lines = append(lines, namesOf(p)...)
	}
	slices.Sort(lines)
	return lines, nil
}

func namesOf(p *types.Package) (lines []string) {
	for _, name := range p.Scope().Names() {
		object, qualified := p.Scope().Lookup(name), p.Name()+"."+name
		_, isType := object.(*types.TypeName)
		switch {
		case !object.Exported():
		case isType:
			lines = append(lines, qualified+" type "+kindOf(object.Type()))
			for _, member := range membersOf(object.Type()) {
				lines = append(lines, qualified+"."+member.Name()+" "+text(member.Type()))
			}
		default:
			lines = append(lines, qualified+" "+text(object.Type()))
		}
	}
	return lines
}

func kindOf(t types.Type) string {
	switch underlying := t.Underlying().(type) {
	case *types.Struct:
		return "struct"
	case *types.Interface:
		var methods []string
		for method := range underlying.Methods() {
			methods = append(methods, method.Name())
		}
		return "interface{" + strings.Join(methods, ", ") + "}"
	default:
		return text(underlying)
	}
}

// membersOf returns the exported methods and fields of a type, including the promoted ones.
func membersOf(t types.Type) (members []types.Object) {
	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	for method := range types.NewMethodSet(t).Methods() {
		members = append(members, method.Obj())
	}
	return slices.DeleteFunc(append(members, fieldsOf(t)...), func(o types.Object) bool { return !o.Exported() })
}

func fieldsOf(t types.Type) (fields []types.Object) {
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	if s, ok := t.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			fields = append(fields, field)
			if field.Embedded() {
				fields = append(fields, fieldsOf(field.Type())...)
			}
		}
	}
	return fields
}

// text writes a type without packages, and a function without the names of its parameters.
func text(t types.Type) string {
	s, isFunction := t.(*types.Signature)
	if !isFunction {
		return types.TypeString(t, func(*types.Package) string { return "" })
	}
	parameters := tupleText(s.Params())
	if s.Variadic() {
		parameters += "..."
	}
	return strings.TrimSuffix("func("+parameters+") ("+tupleText(s.Results())+")", " ()")
}

func tupleText(tuple *types.Tuple) string {
	var texts []string
	for v := range tuple.Variables() {
		texts = append(texts, text(v.Type()))
	}
	return strings.Join(texts, ", ")
}
