//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
)

const allPackages = "./..."

// part is a share of the Go packages. A package belongs to the first part that matches it, and the last
// part matches all, so every package is in exactly one.
type part struct {
	Name     string
	Packages []string
	// Files are further inputs of the part's tests.
	Files []string
}

// splitSteps replaces each split step with a step for each part.
func (l list) splitSteps() ([]step, error) {
	coversAll := len(l.Parts) > 0 && slices.Contains(l.Parts[len(l.Parts)-1].Packages, allPackages)
	var steps []step
	for _, s := range l.Steps {
		if !s.Split {
			steps = append(steps, s)
			continue
		}
		if !coversAll {
			return nil, errors.New("a split step requires " + allPackages + " as the packages of the last part")
		}
		s.whole = s.Name
		for _, p := range l.Parts {
			s.Name = s.whole + "-" + p.Name
			s.part = &p
			steps = append(steps, s)
		}
	}
	return steps, nil
}

// inPart returns those of the packages that belong to a part, in the form ./bus.
func (l list) inPart(name string, packages []string) []string {
	var own []string
	for _, pkg := range packages {
		dir := path.Clean(pkg)
		first := slices.IndexFunc(l.Parts, func(p part) bool { return p.matches(dir) })
		if l.Parts[first].Name == name {
			own = append(own, "./"+dir)
		}
	}
	return own
}

func (p part) matches(dir string) bool {
	return slices.ContainsFunc(p.Packages, func(pattern string) bool { return matchesPackage(pattern, dir) })
}

// partPackages returns the sorted packages of a step's part, on any system. A step that is not split has none.
func (l list) partPackages(s step, t *tree) []string {
	if s.part == nil {
		return nil
	}
	return slices.Sorted(slices.Values(l.inPart(s.part.Name, t.packagesOf(allPackages))))
}

// packagesFor returns those of a run's packages that a step is to test.
func (p project) packagesFor(ctx context.Context, s step, packages []string) ([]string, error) {
	if s.part == nil {
		return packages, nil
	}
	if !slices.Contains(packages, allPackages) {
		return p.list.inPart(s.part.Name, packages), nil
	}
	dirs, err := p.repo.packageDirs(ctx)
	if err != nil {
		return nil, err
	}
	own := p.list.inPart(s.part.Name, dirs)
	if len(own) == 0 {
		return nil, fmt.Errorf("the part %q has no package", s.part.Name)
	}
	return own, nil
}
