//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// repository is the absolute path of a work tree. Its methods ask git and the go command about it.
type repository string

func (r repository) path(file string) string { return filepath.Join(string(r), file) }

func (r repository) write(file, text string) error {
	if err := os.MkdirAll(filepath.Dir(r.path(file)), 0o755); err != nil {
		return err
	}
	return os.WriteFile(r.path(file), []byte(text), 0o644)
}

func (r repository) output(ctx context.Context, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stderr = string(r), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", program, args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(out)), nil
}

// commitNumber returns the first 32 bits of the current commit's hash, or 0 outside a repository.
func (r repository) commitNumber(ctx context.Context) uint32 {
	hash, err := r.output(ctx, "git", "rev-parse", "HEAD")
	if err != nil {
		return 0
	}
	n, _ := strconv.ParseUint(hash[:8], 16, 32) // a hash is hexadecimal
	return uint32(n)
}

// cleanCommit returns the current commit, or an error if the work tree differs from it in more than
// the queue's file.
func (r repository) cleanCommit(ctx context.Context) (string, error) {
	changed, err := r.changedSince(ctx, "HEAD")
	if err != nil {
		return "", err
	}
	for _, file := range changed {
		if file != queueFile {
			return "", fmt.Errorf("%s is not committed", file)
		}
	}
	return r.output(ctx, "git", "rev-parse", "--short=8", "HEAD")
}

// changedSince lists the paths in which the work tree differs from a commit. It includes untracked
// files, and both names of a file that has moved.
func (r repository) changedSince(ctx context.Context, commit string) ([]string, error) {
	tracked, err := r.output(ctx, "git", "diff", "--name-only", "--no-renames", "-z", commit, "--")
	if err != nil {
		return nil, err
	}
	untracked, err := r.output(ctx, "git", "ls-files", "--others", "--exclude-standard", "-z")
	if err != nil {
		return nil, err
	}
	return strings.FieldsFunc(tracked+untracked, func(c rune) bool { return c == 0 }), nil
}

// lastPushed returns the commit after which the unpushed work starts. A branch that has no upstream
// will be merged into the default branch. In a repository without a remote, only the last commit counts
// as unpushed.
func (r repository) lastPushed(ctx context.Context) string {
	for _, branch := range []string{"@{upstream}", "origin/HEAD"} {
		if commit, err := r.output(ctx, "git", "merge-base", "HEAD", branch); err == nil {
			return commit
		}
	}
	return "HEAD~1"
}

// unpushedPackages lists the packages with Go files that a push would change. If that is unknown, or
// the dependencies have changed, it returns "./...".
func (r repository) unpushedPackages(ctx context.Context) []string {
	all := []string{allPackages}
	changed, err := r.changedSince(ctx, r.lastPushed(ctx))
	if err != nil || slices.Contains(changed, "go.mod") {
		return all
	}
	dirs, err := r.packageDirs(ctx)
	if err != nil {
		return all
	}
	var packages []string
	for _, dir := range dirs {
		if slices.ContainsFunc(changed, func(file string) bool { return path.Dir(file) == dir && path.Ext(file) == ".go" }) {
			packages = append(packages, "./"+dir)
		}
	}
	return packages
}

// modulePath returns the import path of the root package.
func (r repository) modulePath() (string, error) {
	text, err := os.ReadFile(r.path("go.mod"))
	if err != nil {
		return "", err
	}
	match := regexp.MustCompile(`(?m)^module\s+"?([^\s"]+)`).FindSubmatch(text)
	if match == nil {
		return "", errors.New("go.mod names no module")
	}
	return string(match[1]), nil
}

// packageDirs returns the directories of the module's packages, relative to its root.
func (r repository) packageDirs(ctx context.Context) ([]string, error) {
	// This prints "." for the root package, and "./bus" for a package below it.
	out, err := r.output(ctx, "go", "list", "-f", ".{{slice .ImportPath (len .Module.Path)}}", allPackages)
	if err != nil {
		return nil, err
	}
	dirs := strings.Fields(out)
	for i, dir := range dirs {
		dirs[i] = path.Clean(dir)
	}
	return dirs, nil
}
