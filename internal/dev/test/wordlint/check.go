package main

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	identifier = regexp.MustCompile(`[A-Za-z][A-Za-z0-9]*`)
	// wordInIdentifier splits camel case. It skips abbreviations in capitals.
	wordInIdentifier = regexp.MustCompile(`[A-Z]?[a-z]+`)
	// wireName matches a single word in quotes or backticks, and words joined by "_" or "=".
	wireName = regexp.MustCompile("\"[^\" ]*\"|`[^` ]*`|\\w+([_=][\\w=]+)+")
)

// rules is the parsed list of retired words.
type rules struct {
	// instead maps a retired word, or two words with a space between them, to its replacement.
	instead map[string]string
	// allowed maps a retired word to the path prefixes under which it may stay.
	allowed map[string][]string
	// kept has the identifiers that may have a retired word.
	kept map[string]bool
}

// check returns one line for each use of a retired word in a tree.
func check(tree fs.FS, list string) (findings []string, err error) {
	r, err := parseRules(list)
	if err != nil {
		return nil, err
	}
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && isSkipped(name):
			return fs.SkipDir
		case d.IsDir() || !isChecked(name):
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		findings = append(findings, r.checkFile(name, string(text))...)
		return err
	})
	return findings, err
}

// parseRules reads lines "WORD, WORD: REPLACEMENT", "allow WORD: PATH PATH" and "keep: NAME NAME", and comments.
func parseRules(list string) (rules, error) {
	r := rules{instead: map[string]string{}, allowed: map[string][]string{}, kept: map[string]bool{}}
	for line := range strings.Lines(list) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		words, rest, ok := strings.Cut(line, ": ")
		if !ok {
			return r, fmt.Errorf("retired.txt: no colon in %q", line)
		}
		if word, isAllowance := strings.CutPrefix(words, "allow "); isAllowance {
			r.allowed[word] = append(r.allowed[word], strings.Fields(rest)...)
			continue
		}
		if words == "keep" {
			for name := range strings.FieldsSeq(rest) {
				r.kept[name] = true
			}
			continue
		}
		for word := range strings.SplitSeq(words, ", ") {
			r.instead[word] = rest
		}
	}
	return r, nil
}

// isSkipped reports whether a directory has build output, or samples that must not change.
func isSkipped(dir string) bool {
	return slices.Contains([]string{".git", "node_modules", "target"}, path.Base(dir)) ||
		slices.Contains([]string{"bin", "dist", "internal/dev/test/wordlint", "testdata/golden", "testdata/released"}, dir)
}

func isChecked(file string) bool {
	return slices.Contains([]string{".go", ".md", ".sh", ".txt", ".txtar", ".yaml", ".yml"}, path.Ext(file)) ||
		file == "Makefile" || file == ".ci/run"
}

func (r rules) checkFile(name, text string) (findings []string) {
	report := func(line int, text string) {
		for _, word := range r.retiredIn(text) {
			if !slices.ContainsFunc(r.allowed[word], func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
				findings = append(findings, fmt.Sprintf("%s:%d: instead of %q write %s", name, line, word, r.instead[word]))
			}
		}
	}
	report(1, path.Base(name))
	for i, line := range strings.Split(text, "\n") {
		report(i+1, wireName.ReplaceAllString(line, " . "))
	}
	return findings
}

// retiredIn returns the retired words and pairs of words in one line.
func (r rules) retiredIn(line string) (found []string) {
	previous, previousEnd := "", 0
	for _, at := range identifier.FindAllStringIndex(line, -1) {
		name := line[at[0]:at[1]]
		if gap := line[previousEnd:at[0]]; gap != " " && gap != "-" {
			previous = ""
		}
		previousEnd = at[1]
		for _, word := range wordInIdentifier.FindAllString(name, -1) {
			word = strings.ToLower(word)
			for _, candidate := range []string{word, previous + " " + word} {
				if _, isRetired := r.instead[candidate]; isRetired && !r.kept[name] {
					found = append(found, candidate)
				}
			}
			previous = word
		}
	}
	return found
}
