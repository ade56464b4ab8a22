package archive_test

import (
	"bytes"
	"crypto/sha256"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

func contentRecords() []archive.Record {
	data := bytes.Repeat([]byte("a chunk\n"), 20)
	sum := sha256.Sum256(data)
	return []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_000, Release: 10, Cluster: "kvnode", Node: "a", HasContentTables: true}},
		{ContentTable: &archive.Table{Name: "media", Options: kv.TableOptions{Type: kv.Set, Ack: kv.AckAll, Copies: 2}}},
		{Chunk: &archive.Chunk{Data: data, Slot: sum[0]}},
		{ContentEntry: &archive.Entry{Key: []byte("k"), Versions: []archive.Version{
			{Value: []byte("inline")}, {Chunked: &archive.Chunked{Hash: sum, Size: int64(len(data)), Chunks: sum[:]}},
		}}},
	}
}

func TestContentTablesStayReadable(t *testing.T) {
	t.Parallel()
	name := filepath.Join("testdata", "v1.3.kvnode")
	if *rewrite {
		file, _ := write(t, contentRecords())
		require.NoError(t, os.WriteFile(name, file, 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	require.True(t, bytes.HasPrefix(file, []byte("kvnode backup 1.3\n")))
	got, err := read(file)
	require.NoError(t, err)
	require.Equal(t, contentRecords(), got)
	contents, err := archive.Check(bytes.NewReader(file))
	require.NoError(t, err)
	require.EqualValues(t, 1+6+160, contents.Tables[0].Bytes)
}

func TestContentTypesStayReadable(t *testing.T) {
	t.Parallel()
	records := contentRecords()
	versions := records[3].ContentEntry.Versions
	records[0].Head.Release, versions[0].ContentType, versions[1].ContentType = 13, "text/plain; charset=utf-8", "image/png"
	name := filepath.Join("testdata", "v1.4-types.kvnode")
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

	versions[1].ContentType = "image/png\r\n"
	file, _ = write(t, records)
	_, err = read(file)
	require.ErrorIs(t, err, kv.ErrBadBackup)
}

func TestContentRecordsMustComeInOrder(t *testing.T) {
	t.Parallel()
	r, other := contentRecords(), &archive.Table{Name: "other"}
	for want, records := range map[string][]archive.Record{
		"is in no table":          {r[0], r[2]},
		"is missing":              {r[0], r[1], r[3], r[2]},
		"follows a content table": {r[0], r[1], {Table: other}},
		"has copies":              {r[0], {Table: r[1].ContentTable}},
		"is in no content table":  {r[0], {Table: other}, {Entry: r[3].ContentEntry}},
		"of several kinds":        {r[0], r[1], {Chunk: r[2].Chunk, Table: other}},
	} {
		file, _ := write(t, records)
		_, err := read(file)
		require.ErrorIs(t, err, kv.ErrBadBackup)
		require.ErrorContains(t, err, want)
	}
}
