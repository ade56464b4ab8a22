package archive_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

func TestMergeModesStayReadable(t *testing.T) {
	t.Parallel()
	name, records := filepath.Join("testdata", "v1.4.kvnode"), []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_000, Release: 13, Cluster: "kvnode", Node: "a", HasMergeModes: true}},
		{Table: &archive.Table{
			Name: "docs", Options: kv.TableOptions{Type: kv.Set, Ack: kv.AckAll, Handler: "json-merge"},
			Handler: &archive.Handler{Plugin: "json-merge", SHA256: "ab", Merge: kv.MergeThreeWay},
			Earlier: []archive.Handler{{Plugin: "lww", SHA256: "cd"}, {Plugin: "json-merge", SHA256: "ab", Merge: kv.MergeSiblings}},
		}},
		{Entry: &archive.Entry{Key: []byte("k"), Versions: []archive.Version{{Value: []byte(`{"a":1}`)}}}},
	}
	if *rewrite {
		file, _ := write(t, records)
		require.NoError(t, os.WriteFile(name, file, 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	require.True(t, bytes.HasPrefix(file, []byte("kvnode backup 1.4\n")))
	got, err := read(file)
	require.NoError(t, err)
	require.Equal(t, records, got)
	contents, err := archive.Check(bytes.NewReader(file))
	require.NoError(t, err)
	require.Equal(t, kv.MergeThreeWay, contents.Tables[0].Merge)
}
