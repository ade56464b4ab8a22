package backupreport_test

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/backupreport"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/kv"
)

func TestStoredReportAges(t *testing.T) {
	t.Parallel()
	codec, at := record.NewCodec(), time.UnixMilli(1_800_000_000_000)
	report := kv.BackupReport{Destination: "d", Behind: time.Second, Problem: "full"}
	versions := []replica.Version{{Value: backupreport.Encode(codec, report, at)}}
	sample, err := os.ReadFile("testdata/record.hex")
	require.NoError(t, err)
	require.Equal(t, strings.TrimSpace(string(sample)), hex.EncodeToString(versions[0].Value))
	after := func(d time.Duration) kv.BackupStatus {
		s, _ := backupreport.Status(codec, "d", versions, at.Add(d))
		return s
	}
	require.Equal(t, kv.BackupStatus{Destination: "d", Silence: time.Hour, Behind: time.Hour + time.Second, Problem: "full"}, after(time.Hour))
	require.Equal(t, time.Hour, after(-time.Hour).Silence, "the clock was ahead")
	require.True(t, backupreport.IsRedundant(report, after(10*time.Second)))
	require.False(t, backupreport.IsRedundant(report, after(30*time.Second)))

	versions = append(versions, replica.Version{Value: backupreport.Encode(codec, report, at.AddDate(1, 0, 0))})
	require.Zero(t, after(0).Silence, "a sibling from the future does not hide a recent report")
}
