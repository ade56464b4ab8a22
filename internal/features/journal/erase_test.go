package journal_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/kv"
)

// addPerson adds an entry whose ID, key and value have the name.
func (r *rig) addPerson(name string, rank journal.Rank) {
	r.position++
	r.Add(journal.Head{ID: name, Table: "t", Key: name, Epoch: 1, Position: r.position, Rank: rank}, &kv.Conflict{Value: []byte(name)}, true)
}

// fileText returns the contents of all files.
func (r *rig) fileText() string {
	paths, err := filepath.Glob(filepath.Join(r.cfg.Dir, "*"))
	require.NoError(r.t, err)
	var all []byte
	for _, path := range paths {
		b, _ := os.ReadFile(path) // a test may have put a folder there
		all = append(all, b...)
	}
	return string(all)
}

func TestEraseLeavesNothingOfAnEntryInTheFiles(t *testing.T) {
	t.Parallel()
	r := newRig(t, journal.Config{})
	for _, rank := range []journal.Rank{journal.Plain, journal.Heard, journal.Merged} {
		r.addPerson("anna", rank)
		r.addPerson("bob", rank)
	}
	r.reopen() // so that the ends go to another file
	r.End("anna", kv.Settled)
	r.End("bob", kv.Settled)
	r.addPerson("carl", journal.Merged)
	r.Maintain()

	r.Erase("t", []string{"anna"})
	r.Maintain()
	require.NotContains(t, r.fileText(), "anna")
	r.addPerson("dora", journal.Merged)
	for range 2 {
		require.Equal(t, []string{"bob", "carl", "dora"}, r.ids())
		h, _ := r.Find("bob")
		require.Equal(t, kv.Settled, h.End)
		r.reopen()
	}

	r.Erase("t", r.ids())
	r.Maintain()
	require.Empty(t, r.fileText())
	require.Zero(t, r.FileBytes()+r.MemoryBytes())
	require.Empty(t, r.reports)
}

func TestEraseIsAProblemUntilTheFileCanBeRewritten(t *testing.T) {
	t.Parallel()
	r := newRig(t, journal.Config{})
	r.addPerson("anna", journal.Merged)
	r.addPerson("bob", journal.Merged)
	obstacle := filepath.Join(r.cfg.Dir, "rewrite.tmp")
	require.NoError(t, os.MkdirAll(filepath.Join(obstacle, "folder"), 0o700))
	r.Erase("t", []string{"anna"})
	r.Maintain()
	r.Maintain()
	require.ErrorContains(t, r.Problem(), "cannot remove erased values")
	require.Len(t, r.reports, 1)

	require.NoError(t, os.RemoveAll(obstacle))
	r.Maintain()
	require.NoError(t, r.Problem())
	require.NotContains(t, r.fileText(), "anna")
	require.Equal(t, []string{"bob"}, r.ids())
}
