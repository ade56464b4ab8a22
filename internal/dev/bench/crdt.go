package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// The CRDT libraries, which run in Node.js. Each is named after its module in crdtDir.
const (
	automergeSystem = "automerge"
	yjsSystem       = "yjs"

	crdtDir = "crdt"
)

// crdtJob is the input of crdt/main.js. It has a script or a split.
type crdtJob struct {
	Script *editScript `json:"script,omitempty"`
	Split  *crdtSplit  `json:"split,omitempty"`
}

// crdtSplit is a heal for a library: the versions of each of its documents, which are flat objects.
type crdtSplit struct {
	Documents int             `json:"documents"`
	Base      json.RawMessage `json:"base"`
	Older     json.RawMessage `json:"older"`
	Newer     json.RawMessage `json:"newer"`
	Merged    json.RawMessage `json:"merged"`
}

// crdtConflicts is how many conflicts a library heals at a time. Each is a document of its own, so
// more would cost no less apiece, and 100,000 would take Automerge minutes.
const crdtConflicts = 250

func (h heal) forLibrary(documents int) *crdtSplit {
	return &crdtSplit{documents, numbered(h.base, 0), numbered(h.older, 0), numbered(h.newer, 0), numbered(h.merged, 0)}
}

// crdtTrials returns a trial of the row for each library. The job is made only in their workers.
func crdtTrials(name string, r row, job func() crdtJob) (trials []trial) {
	for _, system := range []string{automergeSystem, yjsSystem} {
		p := &crdtProcess{job: job}
		r.keepsCluster, r.serverless, r.measure = true, false, p.measure
		trials = append(trials, r.on(name, system)...)
	}
	return trials
}

// crdtProcess is crdt/main.js, which runs a job and checks the documents whenever it is asked. All
// rounds use one process, so that they measure code that the JIT compiler has optimised. It ends
// with the worker.
type crdtProcess struct {
	job func() crdtJob

	cmd       *exec.Cmd
	jobs      *json.Encoder
	figures   *json.Decoder
	complaint bytes.Buffer
}

func (p *crdtProcess) measure(ctx context.Context, s *site) (figures, error) {
	if p.cmd == nil {
		if err := p.start(context.WithoutCancel(ctx), s.System); err != nil {
			return nil, fmt.Errorf("%w: install Node.js and npm", err)
		}
		if _, err := p.repeat(s.Duration); err != nil {
			return nil, err
		}
	}
	return p.repeat(s.loadTime())
}

func (p *crdtProcess) start(ctx context.Context, system string) error {
	p.cmd = command(ctx, "node", filepath.Join(crdtDir, "main.js"), system)
	in, inErr := p.cmd.StdinPipe()
	out, outErr := p.cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	p.jobs, p.figures, p.cmd.Stderr = json.NewEncoder(in), json.NewDecoder(out), &p.complaint
	return p.cmd.Start()
}

// repeat runs the job for the duration, and once at least, and returns the means of its figures.
func (p *crdtProcess) repeat(duration time.Duration) (figures, error) {
	job, means := p.job(), figures{}
	for n, began := 1.0, time.Now(); n == 1 || time.Since(began) < duration; n++ {
		var f figures
		if errors.Join(p.jobs.Encode(job), p.figures.Decode(&f)) != nil {
			_ = p.cmd.Process.Kill() // it has usually exited
			err := p.cmd.Wait()
			return nil, fmt.Errorf("%s: %w: %.1000s", p.cmd, err, p.complaint.Bytes())
		}
		for m, v := range f {
			means[m] += (v - means[m]) / n
		}
	}
	return means, nil
}

// prepareCRDTs installs the libraries unless that has happened since their lock file changed, and
// returns their versions. A failure is reported here, and fails their trials later.
func prepareCRDTs(ctx context.Context, talk io.Writer) (versions []string) {
	modules := filepath.Join(crdtDir, "node_modules")
	lock, lockErr := os.Stat(filepath.Join(crdtDir, "package-lock.json"))
	installed, installedErr := os.Stat(filepath.Join(modules, ".package-lock.json"))
	if lockErr != nil || installedErr != nil || installed.ModTime().Before(lock.ModTime()) {
		cmd := command(ctx, "npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund")
		cmd.Dir, cmd.Stdout, cmd.Stderr = crdtDir, talk, talk
		if err := cmd.Run(); err != nil {
			_, _ = fmt.Fprintf(talk, "%s: %v\n", cmd, err)
		}
	}
	for _, name := range []string{"@automerge/automerge", "yjs"} {
		var manifest struct{ Version string }
		if text, err := os.ReadFile(filepath.Join(modules, name, "package.json")); err == nil && json.Unmarshal(text, &manifest) == nil {
			versions = append(versions, filepath.Base(name)+" "+manifest.Version)
		}
	}
	return versions
}
