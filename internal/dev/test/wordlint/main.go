// Command wordlint keeps retired words out of the project. The list, with the word to use instead
// of each, is in retired.txt. `make lint` runs it in the root of the module:
//
//	go run ./internal/dev/test/wordlint
//
// It checks file names, identifiers, comments, messages and the manual. Names that compatibility
// fixes are exempt:
//
//   - the identifiers that a "keep" line of retired.txt names;
//   - names on the wire, on disk, in JSON, flags and metrics. These are recognised as single words
//     in quotes or backticks, or joined to other words by "_" or "=";
//   - whatever an "allow" line of retired.txt names.
package main

import (
	_ "embed"
	"fmt"
	"os"
)

//go:embed retired.txt
var retiredList string

func main() {
	findings, err := check(os.DirFS("."), retiredList)
	if err != nil {
		fmt.Fprintln(os.Stderr, "wordlint:", err)
		os.Exit(2)
	}
	for _, f := range findings {
		fmt.Fprintln(os.Stderr, f)
	}
	if len(findings) > 0 {
		os.Exit(1)
	}
}
