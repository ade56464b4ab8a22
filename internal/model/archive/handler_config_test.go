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

func TestHandlerConfigurationsAndLimitsPerByteStayReadable(t *testing.T) {
	t.Parallel()
	const sha = "ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb"
	name, records := filepath.Join("testdata", "v1.4-config.kvnode"), []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_000, Release: 13, Cluster: "kvnode", Node: "a", HasMergeModes: true}},
		{Plugin: &archive.Plugin{Name: "rules", SHA256: sha, Number: 1, Limits: kv.Limits{FuelPerByte: 1000, MemoryPerByte: 48}, Module: []byte("a")}},
		{Table: &archive.Table{
			Name: "docs", Options: kv.TableOptions{Type: kv.Set, Ack: kv.AckAll, Handler: "rules"},
			Handler: &archive.Handler{Plugin: "rules", SHA256: sha, Config: `{"/n":"sum"}`},
			Earlier: []archive.Handler{{Plugin: "rules", SHA256: sha, Config: `{"/n":"max"}`}},
		}},
	}
	if *rewrite {
		file, _ := write(t, records)
		require.NoError(t, os.WriteFile(name, file, 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	got, err := read(file)
	require.NoError(t, err)
	require.Equal(t, records, got)
	contents, err := archive.Check(bytes.NewReader(file))
	require.NoError(t, err)
	require.Equal(t, records[2].Table.Handler.Config, contents.Tables[0].HandlerConfig)
}

func TestStandbyModulesAndRollbacksStayReadable(t *testing.T) {
	t.Parallel()
	const sha = "ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb"
	name, records := filepath.Join("testdata", "v1.4-standby.kvnode"), []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_000, Release: 13, Cluster: "kvnode", Node: "a", HasMergeModes: true}},
		{Plugin: &archive.Plugin{Name: "json-merge", SHA256: sha, Number: 2, Module: []byte("a"), Standby: true}},
		{Table: &archive.Table{
			Name: "docs", Options: kv.TableOptions{Type: kv.Set, Ack: kv.AckAll, Handler: "json-merge"},
			Handler: &archive.Handler{Plugin: "json-merge", SHA256: sha, RolledBackFrom: "ab"},
		}},
	}
	if *rewrite {
		file, _ := write(t, records)
		require.NoError(t, os.WriteFile(name, file, 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	got, err := read(file)
	require.NoError(t, err)
	require.Equal(t, records, got)
}
