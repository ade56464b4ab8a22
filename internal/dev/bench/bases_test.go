package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// fakeBase returns a folder for -base whose bench lists the trials that the flags select.
func fakeBase(t *testing.T, name, flags string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), name)
	_, trials := selected(t, flags)
	require.NoError(t, os.Mkdir(dir, 0o700))
	for _, program := range []string{"kvnode", "bench"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, program), []byte("#!/bin/sh\ncat <<'END'\n"+listOf(trials)+"END\n"), 0o700))
	}
	return dir
}

func TestBadBasesAreRefused(t *testing.T) {
	good := fakeBase(t, "old", "-list")
	_, err := parseOptions([]string{"-base", good + "," + t.TempDir()}, io.Discard)
	require.ErrorIs(t, err, os.ErrNotExist)
	_, err = parseOptions([]string{"-base", good + "," + fakeBase(t, "old", "-list") + "/"}, io.Discard)
	require.ErrorContains(t, err, "two folders named old")
}

func TestATrialHasATwinOnlyAtTheBasesThatHaveIt(t *testing.T) {
	bases := fakeBase(t, "old", "-only get-1 -systems kvnode-set,redis") + "," + fakeBase(t, "new", "-list")
	_, trials := selected(t, "-only get-1,resp-get-1 -systems kvnode*,redis -base "+bases)
	var systems []string
	for _, tr := range trials {
		systems = append(systems, tr.System)
	}
	require.Equal(t, []string{
		"kvnode-set", "kvnode-set@old", "kvnode-set@new", "redis", "kvnode-http", "kvnode-http@new",
		"kvnode-resp", "kvnode-resp@new", "redis",
	}, systems)
	_, trials = selected(t, "-only get-1,resp-get-1 -twins-only -base "+strings.Split(bases, ",")[0])
	require.Len(t, trials, 2)
	require.Equal(t, "kvnode-set@old", trials[1].System)
}

func TestOnlyTrialsThatAreWorseThanTheBestBaseAreListed(t *testing.T) {
	o, trials := selected(t, "-only get-1,get-64,join -systems kvnode-http -base "+fakeBase(t, "old", "-list")+","+fakeBase(t, "new", "-list"))
	var samples []sample
	for row, systems := range map[string][3]figures{
		"get-1":  {{rate: 1, totalCPU: 104}, {rate: 2, totalCPU: 100}, {rate: 2, totalCPU: 200}},
		"get-64": {{rate: 80}, {rate: 40}, {rate: 100}},
		"join":   {{elapsed: 110}, {elapsed: 100}, {elapsed: 220}},
	} {
		for i, suffix := range []string{"", "@old", "@new"} {
			samples = append(samples, sample{trialID: trialID{row, httpSystem + suffix}, Figures: systems[i]})
		}
	}
	require.Contains(t, newReport(o, trials, samples).markdown(), `| row | system | unit | figure | cost / old | cost / new |
|---|---|---|---|---|---|
| get-64 | kvnode-http | ops/s | 80 | 0.5 | 1.25 |
| join | kvnode-http | ms | 110 | 1.1 | 0.5 |

2 of 3 trials with a base`)
}
