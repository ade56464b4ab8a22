//go:build unix

package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// inputs are where the search for the files that a step depends on starts. The opening comment of
// listFile has the rules.
type inputs struct {
	Programs, Tests, Files []string
}

// fingerprints returns a hash of each long step's commands and inputs, by its name. Unlike a commit's
// hash, it stays the same after a rebase, and can be compared in a shallow clone.
func (p project) fingerprints(ctx context.Context) (map[string]string, error) {
	t, err := readTree(ctx, p.repo)
	if err != nil {
		return nil, err
	}
	all := map[string]string{}
	for _, s := range p.list.in(suiteLong) {
		files, err := p.list.inputsOf(s, t)
		if err != nil {
			return nil, err
		}
		sum := sha256.New()
		out := printer{sum}
		for _, each := range p.list.withNeeds(s) {
			out.printf("%q %q %q %q\n", each.releaseScript(), p.list.Packages, each.Packages, p.list.partPackages(each, t))
		}
		for _, file := range files {
			out.printf("%s %s\x00", t.hashes[file], file)
		}
		all[s.Name] = hex.EncodeToString(sum.Sum(nil)[:6])
	}
	return all, nil
}

// inputsOf returns the sorted files that a step depends on, with those of the steps that it needs.
func (l list) inputsOf(s step, t *tree) ([]string, error) {
	c := &collector{tree: t, files: map[string]bool{}, built: map[string]bool{}, searched: map[string]bool{}}
	c.addInputs(inputs{Files: l.Inputs})
	for _, each := range l.withNeeds(s) {
		if each.Inputs == nil {
			c.addFiles(t.files["."])
			continue
		}
		c.addInputs(*each.Inputs)
		c.addNamed(t.namedBy(each.releaseScript(), "."), c.addWithScripts)
		if each.part != nil {
			c.addPart(*each.part, l.partPackages(each, t))
		}
	}
	if err := errors.Join(c.errs...); err != nil {
		return nil, fmt.Errorf("%s: step %q: %w", listFile, s.Name, err)
	}
	// Every pass changes the queue. Of the list, a fingerprint has what concerns its step.
	delete(c.files, queueFile)
	delete(c.files, listFile)
	return slices.Sorted(maps.Keys(c.files)), nil
}

// collector gathers the files that one step depends on.
type collector struct {
	tree  *tree
	files map[string]bool
	// built has the packages whose imports have been added, and searched the files whose paths have.
	built, searched map[string]bool
	errs            []error
}

func (c *collector) addInputs(in inputs) {
	for _, dir := range c.expand(in.Programs, c.tree.packagesOf) {
		c.addPackage(dir)
	}
	for _, dir := range c.expand(in.Tests, c.tree.packagesOf) {
		c.addTests(dir)
	}
	c.addWithScripts(c.expand(in.Files, c.tree.glob))
}

func (c *collector) addPart(p part, packages []string) {
	c.expand(p.Packages, c.tree.packagesOf) // only to report a pattern that matches nothing
	c.addInputs(inputs{Tests: packages})
	c.addFiles(c.expand(p.Files, c.tree.glob))
}

// expand returns what the patterns match. One that matches nothing is an error, since the file that it
// meant has probably moved.
func (c *collector) expand(patterns []string, match func(string) []string) []string {
	var all []string
	for _, pattern := range patterns {
		found := match(pattern)
		if len(found) == 0 {
			c.errs = append(c.errs, fmt.Errorf("the input %q matches nothing that git tracks", pattern))
		}
		all = append(all, found...)
	}
	return all
}

// addPackage adds what a package is built from.
func (c *collector) addPackage(dir string) {
	if c.built[dir] {
		return
	}
	c.built[dir] = true
	pkg, err := c.tree.goPackage(dir)
	if err != nil {
		c.errs = append(c.errs, err)
		return
	}
	sources := slices.Concat(pkg.GoFiles, pkg.CgoFiles, pkg.CFiles, pkg.CXXFiles, pkg.HFiles, pkg.SFiles, pkg.SysoFiles)
	c.addSources(dir, slices.Concat(sources, pkg.EmbedPatterns), pkg.Imports)
}

// addTests adds what the tests of a package are built from, the files beside them, its testdata, and the
// paths that they name.
func (c *collector) addTests(dir string) {
	c.addPackage(dir)
	pkg, err := c.tree.goPackage(dir)
	if err != nil {
		return // addPackage has reported it
	}
	c.addSources(dir, slices.Concat(pkg.TestEmbedPatterns, pkg.XTestEmbedPatterns), slices.Concat(pkg.TestImports, pkg.XTestImports))
	c.addFiles(c.tree.files[path.Join(dir, "testdata")])
	for _, file := range c.tree.files[dir] {
		if path.Dir(file) != dir {
			continue
		}
		c.files[file] = true
		if strings.HasSuffix(file, "_test.go") {
			c.search(file)
		}
	}
}

// addSources adds files of a package, and those of its imports that are in this repository.
func (c *collector) addSources(dir string, patterns, imports []string) {
	for _, pattern := range patterns {
		c.addFiles(c.tree.glob(path.Join(dir, strings.TrimPrefix(pattern, "all:"))))
	}
	for _, imported := range imports {
		if below, ok := strings.CutPrefix(imported+"/", c.tree.module+"/"); ok {
			c.addPackage(path.Clean(below))
		}
	}
}

// addWithScripts adds files, and the paths that the scripts among them name.
func (c *collector) addWithScripts(files []string) {
	c.addFiles(files)
	for _, file := range files {
		switch path.Ext(file) {
		case ".sh", ".js", ".mjs", ".py":
			c.search(file)
		}
	}
}

// search adds the paths that a file names.
func (c *collector) search(file string) {
	if c.searched[file] {
		return
	}
	c.searched[file] = true
	names, err := c.tree.namedIn(file)
	if err != nil {
		c.errs = append(c.errs, err)
	}
	if path.Ext(file) == ".go" {
		// To a Go test, the scripts in a folder such as plugins/examples are only data.
		c.addNamed(names, c.addFiles)
		return
	}
	c.addNamed(names, c.addWithScripts)
}

// addNamed adds files and directories that some code names. That code may build a directory with Go files.
func (c *collector) addNamed(names []string, add func(files []string)) {
	for _, name := range names {
		add(c.tree.files[name])
		if c.tree.hasGo[name] {
			c.addPackage(name)
		}
	}
}

func (c *collector) addFiles(files []string) {
	for _, file := range files {
		c.files[file] = true
	}
}
