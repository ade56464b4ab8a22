package main

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyADocumentWithEveryEditOncePassesTheCheck(t *testing.T) {
	script := newEditScript(1_000, 1, 20)
	var edits []documentEdit
	for _, step := range script.Steps {
		edits = append(edits, step[:]...)
	}
	check := func(edits []documentEdit) error {
		value, err := json.Marshal(script.Initial)
		require.NoError(t, err)
		for _, e := range edits {
			value, err = e.rewrite(value)
			require.NoError(t, err)
		}
		require.InEpsilon(t, 1_000, len(value), 0.05)
		return script.Want[0].check(value)
	}
	require.NoError(t, check(edits))
	byClient := slices.SortedStableFunc(slices.Values(edits), func(a, b documentEdit) int { return b.Record%numEditors - a.Record%numEditors })
	require.NoError(t, check(byClient), "the order between clients must not matter")
	require.ErrorContains(t, check(edits[1:]), "lost or counts twice")
	require.ErrorContains(t, check(append(edits[:1:1], edits...)), "lost or counts twice")
}

func TestEverySystemGetsTheSameScript(t *testing.T) {
	e := editing{size: 1_000, documents: 5, steps: 10}
	forNodes, forLibraries := e.script(), e.script()
	require.Equal(t, forNodes, forLibraries)
}

func TestAMergeThatDropsASideGetsNoFigures(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		files, s := singleMerge{format, 1_000}.files(), &site{Duration: time.Millisecond}
		noTime := func() (time.Duration, error) { return 0, nil }
		_, err := files.repeat(s, noTime, func() ([]byte, error) { return files.want, nil })
		require.NoError(t, err)
		for _, side := range [][]byte{files.ours, files.theirs} {
			_, err := files.repeat(s, noTime, func() ([]byte, error) { return side, nil })
			require.ErrorContains(t, err, "the merge is wrong")
		}
	}
}
