//go:build unix

package documenttest_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

//nolint:gochecknoglobals // a flag
var casesDir = flag.String("cases", "", "a folder of *.jsonl or *.jsonl.xz files with real merges; docs/internals/contributing.md describes them")

// A realMerge is a file that both parents of a merge commit have changed. Newer is "ours" or "theirs".
//
// Each line of a file of cases is one realMerge in JSON, with the field names in lower case. Kind is "json" or
// "text". Base, Ours, Theirs and Result are the file at the merge base, in the two parents, and as it was committed.
// Path and Commit say where it comes from, for messages.
type realMerge struct {
	Kind, Path, Commit, Base, Ours, Theirs, Result, Newer string
}

// score counts the outcomes of one program for one kind of file.
type score struct {
	cases, refused, dropped, equal, equalAndClean int
	fuel, bytes                                   uint64
}

// outcome is what a program made of a merge. places are those of its overlaps.
type outcome struct {
	value     string
	isRefused bool
	places    []string
}

func TestRealMerges(t *testing.T) {
	if *casesDir == "" {
		t.Skip("needs -cases; see make merges")
	}
	modules := map[string]*plugins.Module{"json": load(t, examples.JSONMerge()), "text": load(t, examples.TextMerge())}
	ours, git := map[string]*score{"json": {}, "text": {}}, map[string]*score{"json": {}, "text": {}}
	offered := load(t, rulesplugin.Module("{"+ownEverywhere+"}"))
	var asProse score
	for _, c := range readMerges(t) {
		require.Contains(t, modules, c.Kind)
		in := conflict(c.Base, c.Ours, c.Theirs)
		if c.Newer == "ours" {
			in = conflict(c.Base, c.Theirs, c.Ours)
		}
		v, err := modules[c.Kind].Resolve(t.Context(), in)
		require.NoError(t, err, c.Path)
		if problem := ours[c.Kind].add(c, outcome{string(v.Value), v.Kind != plugins.Set, v.Overlaps}); problem != "" {
			t.Errorf("%s at %s: %s %s", c.Path, c.Commit, problem, v.Message)
		}
		ours[c.Kind].fuel += v.Fuel
		ours[c.Kind].bytes += uint64(inputBytes(in))
		git[c.Kind].add(c, mergeWithGit(t, c))
		if c.Kind == "json" {
			requireSameAsJSONMerge(t, modules["json"], offered, in)
		} else {
			v = merge(t, modules["text"], withConfig(in, prose))
			asProse.add(c, outcome{value: string(v.Value), places: v.Overlaps})
		}
	}
	rows := []string{"files\tprogram\tcases\trefused\tdropped a change\tequal to the commit\tand without an overlap\tfuel per byte"}
	for _, kind := range []string{"json", "text"} {
		rows = append(rows, fmt.Sprintf("%s\t%s-merge\t%s\t%.1f", kind, kind, ours[kind], float64(ours[kind].fuel)/float64(max(ours[kind].bytes, 1))),
			fmt.Sprintf("%s\tgit merge-file\t%s\t", kind, git[kind]))
	}
	rows = append(rows, fmt.Sprintf("text\ttext-merge as prose\t%s\t", &asProse))
	w := tabwriter.NewWriter(t.Output(), 0, 0, 2, ' ', 0)
	_, err := fmt.Fprintln(w, strings.Join(rows, "\n"))
	require.NoError(t, errors.Join(err, w.Flush()))
	t.Log("two versions of 1 MiB of records, median processor time:", medianTime(t, modules["json"]))
}

func (s *score) String() string {
	return fmt.Sprintf("%d\t%d\t%d\t%d (%d%%)\t%d", s.cases, s.refused, s.dropped, s.equal, 100*s.equal/max(s.cases, 1), s.equalAndClean)
}

// add counts an outcome, and describes it if it is a refusal or has silently dropped a change.
func (s *score) add(c realMerge, o outcome) (problem string) {
	if s.cases++; o.isRefused {
		s.refused++
		return "refused"
	}
	count, isEqual, places := lineItems, o.value == c.Result, slices.Repeat([]string{""}, len(o.places))
	if c.Kind == "json" {
		got, _ := decode(o.value)
		want, _ := decode(c.Result)
		count, isEqual, places = jsonItems, got != nil && reflect.DeepEqual(got, want), o.places
	}
	if isEqual {
		if s.equal++; len(places) == 0 {
			s.equalAndClean++
		}
	}
	if lost := dropped(count(c.Base), count(c.Ours), count(c.Theirs), count(o.value), places); len(lost) > 0 {
		s.dropped++
		return fmt.Sprintf("dropped %.100q", lost[:min(len(lost), 5)])
	}
	return ""
}

func readMerges(t *testing.T) (all []realMerge) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(*casesDir, "*.jsonl*"))
	require.NoError(t, err)
	require.NotEmpty(t, files, "%s has no *.jsonl or *.jsonl.xz", *casesDir)
	for _, file := range files {
		data, err := os.ReadFile(file)
		if strings.HasSuffix(file, ".xz") {
			data, err = exec.CommandContext(t.Context(), "xz", "-dc", file).Output()
		}
		require.NoError(t, err)
		for decoder := json.NewDecoder(bytes.NewReader(data)); decoder.More(); {
			var c realMerge
			require.NoError(t, decoder.Decode(&c), file)
			all = append(all, c)
		}
	}
	return all
}

// mergeWithGit counts a conflict as a refusal.
func mergeWithGit(t *testing.T, c realMerge) outcome {
	t.Helper()
	git := exec.CommandContext(t.Context(), "git", "merge-file", "-p", "ours", "base", "theirs")
	git.Dir = t.TempDir()
	for name, text := range map[string]string{"ours": c.Ours, "base": c.Base, "theirs": c.Theirs} {
		require.NoError(t, os.WriteFile(filepath.Join(git.Dir, name), []byte(text), 0o600))
	}
	out, err := git.Output()
	require.NotNil(t, git.ProcessState, err)
	return outcome{value: string(out), isRefused: err != nil}
}

func medianTime(t *testing.T, m *plugins.Module) time.Duration {
	t.Helper()
	in := shapes()["records"].conflict(1<<20, 2, someElements)
	var times []time.Duration
	for range 21 {
		before := processorTime(t)
		merge(t, m, in)
		times = append(times, processorTime(t)-before)
	}
	slices.Sort(times)
	return times[len(times)/2].Round(time.Millisecond)
}

// processorTime returns how much of it this process has used.
func processorTime(t require.TestingT) time.Duration {
	var u syscall.Rusage
	require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
