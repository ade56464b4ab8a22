//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
)

// release runs the given steps. Without any, it runs the long steps that have not passed on their
// present inputs, and then the gate.
//
// The gate always runs, because its passes are not recorded. It comes last, so
// that a release that is interrupted often does not spend each run on it.
func (p project) release(ctx context.Context, steps []step) error {
	r := p.runner(seedFrom(rand.Uint32()))
	r.isRelease = true
	if len(steps) > 0 {
		return p.runAndRecord(ctx, r, steps)
	}
	q, err := p.readQueue()
	if err != nil {
		return err
	}
	rec, err := p.newRecorder(ctx)
	if err != nil {
		return err
	}
	r.afterStep = rec.record
	long := p.list.in(suiteLong)
	for _, s := range long {
		if rec.commit == "" || q.fingerprint(s.Name) != rec.current[s.Name] {
			steps = append(steps, s)
		}
	}
	p.out.printf("%d of %d long steps have already passed on their present inputs\n", len(long)-len(steps), len(long))
	return r.runAll(ctx, append(steps, p.list.in(suiteGate)...))
}

// affected prints the long steps that a release must repeat after a change to these files or directories.
func (p project) affected(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return errors.New("name a file or a directory: see --help")
	}
	q, err := p.readQueue()
	if err != nil {
		return err
	}
	t, err := readTree(ctx, p.repo)
	if err != nil {
		return err
	}
	changed := map[string]bool{}
	for _, name := range names {
		files := t.glob(path.Clean(name))
		if len(files) == 0 {
			return fmt.Errorf("%q matches nothing that git tracks", name)
		}
		for _, file := range files {
			changed[file] = true
		}
	}
	for _, s := range p.list.in(suiteLong) {
		files, err := p.list.inputsOf(s, t)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(files, func(file string) bool { return changed[file] }) {
			p.out.printf("%-20s %s\n", s.Name, q.lastTime(s.Name))
		}
	}
	return nil
}
