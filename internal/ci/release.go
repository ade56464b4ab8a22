//go:build unix

package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"math/rand/v2"
	"os"
)

// release runs the given steps. Without any, it runs the long steps that have not passed on this
// product code, and then the gate.
//
// The gate always runs, because it also checks the files that are not product code. It comes last, so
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
	rec := p.newRecorder(ctx)
	r.afterStep = rec.record
	long := p.list.in(suiteLong)
	for _, s := range long {
		if rec.commit == "" || q.fingerprint(s.Name) != rec.code.fingerprint(s) {
			steps = append(steps, s)
		}
	}
	p.out.printf("%d of %d long steps have already passed on this product code\n", len(long)-len(steps), len(long))
	return r.runAll(ctx, append(steps, p.list.in(suiteGate)...))
}

// productCode lists the path, mode and hash of each file that a release is built from. Unlike a
// commit's hash, it stays the same after a rebase, and can be compared in a shallow clone.
type productCode string

func (p project) productCodeAt(ctx context.Context, commit string) (productCode, error) {
	// git ls-tree cannot exclude paths, so this lists the differences from an empty tree.
	empty, err := p.repo.output(ctx, "git", "hash-object", "-t", "tree", os.DevNull)
	if err != nil {
		return "", err
	}
	args := []string{"diff-tree", "-r", "-z", empty, commit, "--", ":!" + queueFile}
	for _, pattern := range p.list.NotProduct {
		args = append(args, ":!"+pattern)
	}
	files, err := p.repo.output(ctx, "git", args...)
	return productCode(files), err
}

// fingerprint identifies a run of a step's release script on this code.
func (c productCode) fingerprint(s step) string {
	sum := sha256.Sum256([]byte(string(c) + s.releaseScript()))
	return hex.EncodeToString(sum[:6])
}
