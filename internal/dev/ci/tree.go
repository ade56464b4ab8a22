//go:build unix

package main

import (
	"context"
	"fmt"
	"go/build"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

// tree is the tracked files of a work tree. All its paths are relative to the root, which is ".".
type tree struct {
	repo   repository
	module string
	// hashes has each file's mode and hash in git's index.
	hashes map[string]string
	// files has, for a directory, all files below it, and for a file, that file.
	files map[string][]string
	// hasGo is the set of directories with Go files.
	hasGo map[string]bool

	// These cache the results of goPackage and namedIn.
	packages map[string]*build.Package
	named    map[string][]string
}

func readTree(ctx context.Context, repo repository) (*tree, error) {
	index, err := repo.output(ctx, "git", "ls-files", "--stage", "-z")
	if err != nil {
		return nil, err
	}
	module, err := repo.modulePath()
	if err != nil {
		return nil, err
	}
	t := &tree{
		repo: repo, module: module, hashes: map[string]string{}, files: map[string][]string{}, hasGo: map[string]bool{},
		packages: map[string]*build.Package{}, named: map[string][]string{},
	}
	for entry := range strings.SplitSeq(strings.TrimSuffix(index, "\x00"), "\x00") {
		hash, file, _ := strings.Cut(entry, "\t")
		// Git still lists a file whose deletion is not staged.
		if _, err := os.Lstat(repo.path(file)); err == nil {
			t.add(file, hash)
		}
	}
	return t, nil
}

func (t *tree) add(file, hash string) {
	t.hashes[file] = hash
	if path.Ext(file) == ".go" {
		t.hasGo[path.Dir(file)] = true
	}
	for name := file; name != "."; name = path.Dir(name) {
		t.files[name] = append(t.files[name], file)
	}
	t.files["."] = append(t.files["."], file)
}

// glob returns the files that match a pattern of path.Match, or lie below a directory that does.
func (t *tree) glob(pattern string) []string {
	if files, ok := t.files[pattern]; ok {
		return files
	}
	var found []string
	for name, files := range t.files {
		if ok, _ := path.Match(pattern, name); ok { // a malformed pattern matches nothing
			found = append(found, files...)
		}
	}
	return found
}

// packagesOf returns the directories that a pattern such as ./bus or ./engine/... matches. As in the go
// command, the dots do not reach into testdata or into another module.
func (t *tree) packagesOf(pattern string) []string {
	top := path.Clean(strings.TrimSuffix(pattern, "/..."))
	var dirs []string
	for dir := range t.hasGo {
		if matchesPackage(pattern, dir) && !t.isExcludedBelow(top, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

func (t *tree) isExcludedBelow(top, dir string) bool {
	for ; dir != top; dir = path.Dir(dir) {
		if path.Base(dir) == "testdata" || t.hashes[dir+"/go.mod"] != "" {
			return true
		}
	}
	return false
}

func matchesPackage(pattern, dir string) bool {
	top, isRecursive := strings.CutSuffix(pattern, "/...")
	top = path.Clean(top)
	isBelow := top == "." || strings.HasPrefix(dir, top+"/")
	return dir == top || isRecursive && isBelow
}

// goPackage reads a package. Unlike "go list", it ignores build constraints, because steps also build for
// other systems and for the race detector.
func (t *tree) goPackage(dir string) (*build.Package, error) {
	if pkg, ok := t.packages[dir]; ok {
		return pkg, nil
	}
	allSystems := build.Context{Compiler: "gc", UseAllFiles: true, CgoEnabled: true}
	pkg, err := allSystems.ImportDir(t.repo.path(dir), 0)
	if err != nil {
		return nil, fmt.Errorf("read package %s: %w", dir, err)
	}
	t.packages[dir] = pkg
	return pkg, nil
}

var (
	commentLine = regexp.MustCompile(`^\s*(#\s|//|/\*|\*\s)`)
	// pathWord matches what may be a path. The group leaves out a leading variable, such as $ROOT/.
	pathWord = regexp.MustCompile(`(?:\$\w+)?([\w.-]*/[\w./-]*)`)
)

// namedIn returns the files and directories whose paths a file's code spells out.
func (t *tree) namedIn(file string) ([]string, error) {
	if names, ok := t.named[file]; ok {
		return names, nil
	}
	code, err := os.ReadFile(t.repo.path(file))
	if err != nil {
		return nil, err
	}
	t.named[file] = t.namedBy(string(code), path.Dir(file))
	return t.named[file], nil
}

// namedBy returns the files and directories whose paths some code spells out, relative to the root or
// to dir. A path must have a slash and a name, since "cli" and "../../.." usually mean something else.
func (t *tree) namedBy(code, dir string) []string {
	var names []string
	for line := range strings.Lines(code) {
		if strings.Contains(line, "path.Join(") {
			line += " " + strings.ReplaceAll(line, `", "`, "/")
		}
		if !strings.Contains(line, "/") || commentLine.MatchString(line) {
			continue
		}
		for _, match := range pathWord.FindAllStringSubmatch(line, -1) {
			word := strings.Trim(match[1], "/")
			if strings.Contains(word, "/") && strings.Trim(word, "./") != "" {
				names = append(names, path.Clean(word), path.Join(dir, word))
			}
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "." || t.files[name] == nil })
}
