package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/plugintools/builtin"
	"github.com/kvnode/kvnode/plugins"
)

const (
	// handlerSystem is a built-in handler in its sandbox, without a node.
	handlerSystem = "kvnode-handler"
	// gitSystem starts `git merge-file` for each merge.
	gitSystem = "git"
)

func singleMergeTrials() (trials []trial) {
	const name = documentPrefix + "merge-"
	for _, format := range []string{"text", "json"} {
		for _, size := range []int{1_000, 100_000} {
			r := singleMerge{format, size}.row(fmt.Sprintf("%s-merge, %d kB", format, size/1000))
			embedded, id := r, fmt.Sprintf("%s%s-%dk", name, format, size/1000)
			embedded.serverless = true
			trials = slices.Concat(trials, embedded.on(id, handlerSystem), r.on(id, gitSystem))
		}
	}
	return append(trials, singleMerge{format: "text"}.row("empty files: the cost of starting git").on(name+"floor", gitSystem)...)
}

// singleMerge is one three-way merge, in which each side has edited one record. Each record is on a
// line of its own, also in JSON, because git merges by lines.
type singleMerge struct {
	format string // text or json
	size   int
}

// mergeFiles are the input of a merge, and its result.
type mergeFiles struct{ base, ours, theirs, want []byte }

func (m singleMerge) row(title string) row {
	return row{section: "One three-way merge", title: title, maxRounds: 5, measure: m.measure}
}

func (m singleMerge) measure(ctx context.Context, s *site) (f figures, err error) {
	files := m.files()
	if s.System == gitSystem {
		return files.measureGit(ctx, s)
	}
	host, err := plugins.NewHost(plugins.Config{CacheDir: filepath.Join(s.Dir, "handlers")})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, host.Close(ctx)) }()
	handler, _ := builtin.Find(m.format + "-merge")
	module, err := host.Load(ctx, handler.Module(), plugins.Limits{Fuel: handler.Fuel})
	if err != nil {
		return nil, err
	}
	return files.measureHandler(ctx, s, module, "")
}

func (m singleMerge) files() mergeFiles {
	if m.size == 0 {
		return mergeFiles{}
	}
	random := rand.New(rand.NewPCG(uint64(m.size), 0))
	base := newDocument(m.size, random)
	ours := documentEdit{Record: len(base.Records) / 4, Amount: 1, Text: randomText(random)}
	theirs := documentEdit{Record: len(base.Records) * 3 / 4, Amount: 2, Text: randomText(random)}
	return mergeFiles{m.encode(base), m.encode(base.with(ours)), m.encode(base.with(theirs)), m.encode(base.with(ours).with(theirs))}
}

func (m singleMerge) encode(d document) []byte {
	var lines [][]byte
	for _, r := range d.Records {
		lines = append(lines, fmt.Appendf(nil, `{"id":%q,"total":%d,"text":%q}`, r.ID, r.Total, r.Text))
	}
	if m.format == "text" {
		return append(bytes.Join(lines, []byte("\n")), '\n')
	}
	return fmt.Appendf(nil, "{\"records\":[\n%s\n]}\n", bytes.Join(lines, []byte(",\n")))
}

func (files mergeFiles) measureHandler(ctx context.Context, s *site, module *plugins.Module, config string) (figures, error) {
	input := plugins.Input{
		Key: []byte(keyOf(0)), Config: []byte(config), Base: &plugins.Version{Value: files.base, Time: 1},
		Versions: []plugins.Version{{Value: files.ours, Time: 2}, {Value: files.theirs, Time: 3}},
	}
	return files.repeat(s, func() (time.Duration, error) { return processorTime(os.Getpid()) }, func() ([]byte, error) {
		verdict, err := module.Resolve(ctx, input)
		return verdict.Value, err
	})
}

// measureGit counts only the time of git's own processes, not what it takes to start them and wait.
func (files mergeFiles) measureGit(ctx context.Context, s *site) (figures, error) {
	for name, content := range map[string][]byte{"ours": files.ours, "base": files.base, "theirs": files.theirs} {
		if err := os.WriteFile(filepath.Join(s.dir, name), content, 0o600); err != nil {
			return nil, err
		}
	}
	var used time.Duration
	return files.repeat(s, func() (time.Duration, error) { return used, nil }, func() ([]byte, error) {
		cmd := command(ctx, "git", "merge-file", "--stdout", "ours", "base", "theirs")
		cmd.Dir, cmd.Env = s.dir, append(cmd.Env, "GIT_CONFIG_NOSYSTEM=1", "GIT_CONFIG_GLOBAL="+os.DevNull)
		merged, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", cmd, err)
		}
		used += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		return merged, nil
	})
}

// repeat merges again and again, and checks every result. used returns the processor time so far.
func (files mergeFiles) repeat(s *site, used func() (time.Duration, error), merge func() ([]byte, error)) (figures, error) {
	first, err := merge()
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(compacted(first), compacted(files.want)) {
		return nil, wrongResultf("the merge is wrong: %.200q", first)
	}
	c := crowd{timeEvery: 1 << 30, clients: []operation{func() error {
		merged, err := merge()
		if err == nil && !bytes.Equal(merged, first) {
			return wrongResultf("two merges of the same files differ")
		}
		return err
	}}}
	before, beforeErr := used()
	t, err := c.run(s.loadTime() / 4)
	after, afterErr := used()
	return figures{totalCPU: micros(after-before) / float64(t.done)}, errors.Join(beforeErr, err, afterErr)
}

// compacted removes the white space from JSON, and leaves other text as it is.
func compacted(text []byte) []byte {
	var out bytes.Buffer
	if json.Compact(&out, text) != nil {
		return text
	}
	return out.Bytes()
}
