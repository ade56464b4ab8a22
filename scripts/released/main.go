// Command released compares the Go API of a module with that of all its releases:
//
//	go run ./scripts/released [-module DIRECTORY] [-packages PATTERN] [-additions] LISTS
//
// The API is every exported name of an importable package, and every type that those names lead to,
// with its exported fields and methods. That includes internal and unexported types: a program
// cannot name them, but it can call the methods of a value that a function returns.
//
// LISTS is a directory with one file for each release, which has the features that the release
// added. A feature is a line with a name, a kind and a type:
//
//	kvnode/kv.Entry type struct
//	kvnode/kv.Entry.Key field string
//
// The command fails if a released feature is missing, unless LISTS/exceptions.txt has it.
// It also fails if there is a new name outside the packages for users. With -additions it checks
// nothing, and prints the features that LISTS lacks.
//
// The lists always call a type by the name that it had in its first release. A type may be renamed
// or moved, and needs an alias only if programs could write its name.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
)

func main() {
	dir := flag.String("module", ".", "the directory of the module")
	pattern := flag.String("packages", "./...", "the packages to read, as a pattern of the go command")
	printsAdditions := flag.Bool("additions", false, "print the features that the lists lack, and check nothing")
	flag.Parse()
	if flag.NArg() != 1 {
		flag.Usage()
		os.Exit(2)
	}
	if err := run(context.Background(), *dir, *pattern, flag.Arg(0), *printsAdditions); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, dir, pattern, lists string, printsAdditions bool) error {
	released, exceptions, err := readLists(os.DirFS(lists))
	if err != nil {
		return fmt.Errorf("read %s: %w", lists, err)
	}
	m, err := load(ctx, dir, pattern)
	if err != nil {
		return err
	}
	if printsAdditions {
		_, err := os.Stdout.WriteString(additions(m, released))
		return err
	}
	return check(m, released, exceptions)
}
