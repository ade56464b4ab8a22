package archive_test

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/fxamacker/cbor/v2"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

func TestVersionFiveStaysReadable(t *testing.T) {
	t.Parallel()
	policy := kv.ShardPolicy{Min: 2, Max: 16, Separator: "/", Keys: 100, Bytes: 1 << 20, Load: kv.NoShardLimit}
	name, records := filepath.Join("testdata", "v5.kvnode"), []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_000, Release: 11, Cluster: "kvnode", Node: "a", HasShards: true}},
		{Consistent: &archive.Table{Name: "services", Options: kv.TableOptions{Type: kv.OrderedSet, Ack: kv.AckQuorum, Shards: policy}}},
		{Row: &archive.Entry{Key: []byte("a/web"), Versions: []archive.Version{{Value: []byte("10.0.0.1:80")}}}},
	}
	if *rewrite {
		file, _ := write(t, records)
		require.NoError(t, os.WriteFile(name, file, 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	require.True(t, bytes.HasPrefix(file, []byte("kvnode backup 5.0\n")))
	got, err := read(file)
	require.NoError(t, err)
	require.Equal(t, records, got)

	w, err := archive.NewWriter(new(bytes.Buffer), archive.Head{})
	require.NoError(t, err)
	require.ErrorIs(t, w.Write(records[1]), kv.ErrBadBackup, "an earlier version cannot have the table")
	require.NoError(t, w.Close())
}

func TestOptionsWithoutShardsKeepTheirEncoding(t *testing.T) {
	t.Parallel()
	for _, marshal := range []func(any) ([]byte, error){cbor.Marshal, json.Marshal} {
		encoded, err := marshal(kv.TableOptions{})
		require.NoError(t, err)
		require.NotContains(t, string(bytes.ToLower(encoded)), "shards")
	}
}
