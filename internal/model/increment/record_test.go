package increment_test

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files")

func TestEditsOfAnUnresolvedKeyStayReadable(t *testing.T) {
	t.Parallel()
	name, entry := filepath.Join("testdata", "edits.increment"), &archive.Entry{
		Key: []byte("lamp"), Versions: []archive.Version{{Value: []byte("105"), Stamp: 7}, {Value: []byte("110"), Stamp: 9}},
		Edits: []archive.Edit{
			{Sibling: 1, Stamps: []byte("stamps")},
			{Replaced: &archive.Version{Value: []byte("102"), Stamp: 6}, Base: &archive.Version{Value: []byte("100")}, Read: 4},
			{BaseIsPrevious: true},
		},
	}
	if *rewrite {
		var out bytes.Buffer
		w := increment.NewWriter(&out, increment.Request{})
		require.NoError(t, w.Begin(archive.Head{Release: 17, Lineage: &archive.Lineage{Origins: []uint64{7}}}))
		require.NoError(t, w.BeginTable(increment.Table{Definition: archive.Table{Name: "stock"}, IsWhole: true}, increment.TablePosition{}))
		require.NoError(t, w.WriteEntry("lamp", entry))
		require.NoError(t, w.Close())
		require.NoError(t, os.WriteFile(name, out.Bytes(), 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	var entries []*archive.Entry
	for r, err := range increment.Read(bytes.NewReader(file)) {
		require.NoError(t, err)
		if r.Entry != nil {
			entries = append(entries, r.Entry)
		}
	}
	require.Equal(t, []*archive.Entry{entry}, entries)
}
