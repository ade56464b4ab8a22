//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// recorder writes the results of long steps to the queue's file. It does so after each step, so
// that a run that is interrupted keeps what it has achieved.
type recorder struct {
	project
	queue queue
	// commit is what the run tests, or "" if the work tree had uncommitted changes at its start.
	commit string
}

func (p project) newRecorder(ctx context.Context) (*recorder, error) {
	text, err := os.ReadFile(p.repo.path(queueFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	q, err := parseQueue(string(text))
	if err != nil {
		return nil, err
	}
	return &recorder{project: p, queue: q.only(p.list.in(suiteLong)), commit: p.repo.cleanCommit(ctx)}, nil
}

func (rec *recorder) record(ctx context.Context, j *job) error {
	switch {
	case !j.isIn(suiteLong):
		return nil
	case j.err != nil && rec.commit != "":
		// The work tree may have changed, since "modules" fails by rebuilding committed files.
		rec.queue = rec.queue.failed(j.Name)
	case rec.commit == "" || rec.commit != rec.repo.cleanCommit(ctx):
		rec.out.printf("not recorded in %s: the work tree has uncommitted changes, or has changed during the run\n", queueFile)
		return nil
	default:
		rec.queue = rec.queue.passed(pass{step: j.Name, commit: rec.commit, took: j.took})
	}
	if err := rec.repo.write(queueFile, rec.queue.String()); err != nil {
		return fmt.Errorf("record the result: %w", err)
	}
	rec.out.printf("recorded in %s: commit that file\n", queueFile)
	return nil
}
