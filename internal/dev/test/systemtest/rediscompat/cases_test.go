package rediscompat_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

var rewrite = flag.Bool("rewrite", false, "fill in the replies that are missing in testdata with those of Redis")

func TestCases(t *testing.T) {
	t.Parallel()
	forEachConsistency(t, func(t *testing.T, consistency kv.Consistency) {
		t.Helper()
		node := startNode(t, consistency)
		for _, f := range readCaseFiles(t) {
			t.Run(f.name, func(t *testing.T) { f.check(t, node) })
		}
	})
}

func TestCasesAreThoseOfRedis(t *testing.T) {
	t.Parallel()
	reference := startRedis(t)
	for _, f := range readCaseFiles(t) {
		switch {
		case f.name == "differences.txt":
		case *rewrite:
			f.fillIn(t, reference)
		default:
			t.Run(f.name, func(t *testing.T) { f.check(t, reference) })
		}
	}
}

func TestEveryCommandHasACase(t *testing.T) {
	succeeds := map[string]bool{}
	for _, f := range readCaseFiles(t) {
		for _, p := range f.paragraphs {
			for _, c := range p {
				succeeds[c.name()] = succeeds[c.name()] || !strings.HasPrefix(c.want, "-ERR")
			}
		}
	}
	for _, command := range redis.Commands() {
		require.True(t, succeeds[strings.ToUpper(command.Name)], command.Name)
	}
}

type caseFile struct {
	name       string
	lines      []string
	paragraphs []paragraph
}

type paragraph []edgeCase

// edgeCase is a step of one command.
type edgeCase struct {
	step

	lineIndex int
	want      string
}

func (c edgeCase) name() string { return nameOf(c.commands[0]) }

func (p paragraph) steps() (steps []step) {
	for _, c := range p {
		steps = append(steps, c.step)
	}
	return steps
}

func readCaseFiles(t *testing.T) (files []caseFile) {
	t.Helper()
	entries, err := os.ReadDir("testdata")
	require.NoError(t, err)
	for _, entry := range entries {
		content, err := os.ReadFile(filepath.Join("testdata", entry.Name()))
		require.NoError(t, err)
		f := caseFile{name: entry.Name(), lines: strings.Split(strings.TrimSpace(string(content))+"\n", "\n")}
		var p paragraph
		for i, line := range f.lines {
			switch line = strings.TrimSpace(line); {
			case line == "" && p != nil:
				f.paragraphs, p = append(f.paragraphs, p), nil
			case line != "" && line[0] != '#':
				p = append(p, parseCase(t, i, line))
			}
		}
		files = append(files, f)
	}
	return files
}

func parseCase(t *testing.T, index int, line string) edgeCase {
	t.Helper()
	command, want, _ := strings.Cut(line, "=>")
	c := edgeCase{commands: [][]string{nil}, lineIndex: index, want: strings.TrimSpace(want)}
	if rest, isOther := strings.CutPrefix(command, "other:"); isOther {
		c.conn, command = 1, rest
	}
	args, _, err := new(resp.Parser).Next([]byte(command+"\r\n"), nil)
	require.NoError(t, err, line)
	for _, arg := range args {
		c.commands[0] = append(c.commands[0], string(arg))
	}
	return c
}

// protocol returns the version in which the file's replies are written.
func (f caseFile) protocol() int {
	if f.name == "resp2.txt" {
		return 2
	}
	return 3
}

func (f caseFile) check(t *testing.T, s server) {
	t.Helper()
	for protocol := f.protocol(); protocol >= 2 && !t.Failed(); protocol-- {
		for _, p := range f.paragraphs {
			for i, got := range s.play(t, protocol, p.steps()) {
				c := p[i]
				if protocol != f.protocol() {
					c.want = toRESP2(c.name(), c.want)
				}
				if !matches(c.want, strings.TrimSpace(got)) {
					t.Errorf("%s:%d, RESP%d: %q\nwant %s\n got %s", f.name, c.lineIndex+1, protocol, c.commands[0], c.want, got)
				}
			}
		}
	}
}

func (f caseFile) fillIn(t *testing.T, reference server) {
	t.Helper()
	for _, p := range f.paragraphs {
		for i, got := range reference.play(t, f.protocol(), p.steps()) {
			if line := &f.lines[p[i].lineIndex]; p[i].want == "" {
				command, _, _ := strings.Cut(*line, "=>")
				*line = fmt.Sprintf("%-44s => %s", strings.TrimSpace(command), strings.TrimSpace(got))
			}
		}
	}
	require.NoError(t, os.WriteFile(filepath.Join("testdata", f.name), []byte(strings.Join(f.lines, "\n")), 0o644))
}
