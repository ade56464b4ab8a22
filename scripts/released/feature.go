package main

import (
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

// feature is one fact about the API that a program can depend on.
type feature struct {
	owner  string // a package-level name, such as "kvnode/kv.Entry"
	member string // a field or method of owner with a leading dot, or empty
	kind   string
	detail string // usually a type
}

// kindDenotes says which type an importable name stands for.
const kindDenotes = "denotes"

// These kinds come in pairs. A program can do everything with the first that it can with the second.
const (
	kindField         = "field"
	kindPromotedField = "promoted-field"
	kindMethod        = "method"
	kindPointerMethod = "pointer-method"
)

var featureLine = regexp.MustCompile(`^([\w/-]+\.\w+)(\.\w+)? (\S+) ?(.*)$`)

func (f feature) name() string { return f.owner + f.member }

func (f feature) String() string {
	return strings.TrimSpace(f.name() + " " + f.kind + " " + f.detail)
}

// strongest returns the form of f that allows the most uses.
func (f feature) strongest() feature {
	switch f.kind {
	case kindPromotedField:
		f.kind = kindField
	case kindPointerMethod:
		f.kind = kindMethod
	}
	return f
}

// readLists returns the features of all releases, and those among them that may be missing.
func readLists(lists fs.FS) (released, exceptions []feature, err error) {
	files, err := fs.ReadDir(lists, ".")
	if err != nil {
		return nil, nil, err
	}
	for _, file := range files {
		features, err := readList(lists, file.Name())
		if err != nil {
			return nil, nil, err
		}
		if file.Name() == "exceptions.txt" {
			exceptions = features
		} else {
			released = append(released, features...)
		}
	}
	return released, exceptions, nil
}

func readList(lists fs.FS, name string) ([]feature, error) {
	text, err := fs.ReadFile(lists, name)
	if err != nil {
		return nil, err
	}
	var features []feature
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		parts := featureLine.FindStringSubmatch(line)
		if parts == nil {
			return nil, fmt.Errorf("%s: %q is not a name followed by a kind", name, line)
		}
		features = append(features, feature{owner: parts[1], member: parts[2], kind: parts[3], detail: parts[4]})
	}
	return features, nil
}

func formatList(features []feature) string {
	var lines []string
	for _, f := range features {
		lines = append(lines, f.String()+"\n")
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}
