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
	// commit is what the run tests, or "" if the work tree had uncommitted changes at its start.
	commit string
	// current has the fingerprint of each long step at that commit.
	current map[string]string
}

func (p project) newRecorder(ctx context.Context) (recorder, error) {
	commit, err := p.repo.cleanCommit(ctx)
	if err != nil {
		p.out.printf("nothing will be recorded in %s: %v\n", queueFile, err)
		return recorder{project: p}, nil
	}
	current, err := p.fingerprints(ctx)
	return recorder{project: p, commit: commit, current: current}, err
}

func (rec recorder) record(ctx context.Context, j *job) error {
	if !j.isIn(suiteLong) || rec.commit == "" {
		return nil
	}
	// Another run in this work tree may have written the file meanwhile.
	q, err := rec.readQueue()
	if err != nil {
		return err
	}
	switch current, _ := rec.repo.cleanCommit(ctx); { // it is empty after an error
	case j.err != nil:
		// This counts even if the work tree has changed: "modules" fails by rebuilding committed files.
		q = q.failed(j.Name)
	case current != rec.commit:
		rec.out.printf("not recorded in %s: the work tree has changed during the run\n", queueFile)
		return nil
	default:
		q = q.passed(pass{step: j.Name, commit: rec.commit, took: j.took, fingerprint: rec.fingerprintAfter(j, q)})
	}
	if err := rec.repo.write(queueFile, q.String()); err != nil {
		return fmt.Errorf("record the result: %w", err)
	}
	rec.out.printf("recorded in %s: commit that file\n", queueFile)
	return nil
}

// fingerprintAfter returns the fingerprint to record for a job that has passed. The lighter variant of
// a step does not count for a release, but neither does it undo an earlier pass that does.
func (rec recorder) fingerprintAfter(j *job, q queue) string {
	if j.script != j.releaseScript() {
		return q.fingerprint(j.Name)
	}
	return rec.current[j.Name]
}

// readQueue returns the lines of the steps that are still in the list.
func (p project) readQueue() (queue, error) {
	text, err := os.ReadFile(p.repo.path(queueFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	q, err := parseQueue(string(text))
	return q.only(p.list.in(suiteLong)), err
}
