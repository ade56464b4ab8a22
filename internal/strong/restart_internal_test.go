package strong

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/shard"
)

func TestEncodingOfTheStopRecordIsStable(t *testing.T) {
	t.Parallel()
	c, disk, _ := nodeAndFrame(t)
	c.uptime = new(func() Uptime { return Uptime{Boot: "boot", Elapsed: 2, Wall: 3} })
	write := shard.Write{Key: shard.Table(1).Key("k"), TTL: time.Hour}
	settle(c, disk, Call{ID: 2, Shard: Data, Request: &shard.Request{Writes: []shard.Write{write}}})
	for range 5 {
		settle(c, disk, Tick{})
	}
	settle(c, disk, Leave{})
	row, err := disk.Get(stopRow)
	require.NoError(t, err)
	require.NotEmpty(t, row)
	datadriven.RunTest(t, "testdata/stop", func(*testing.T, *datadriven.TestData) string { return fmt.Sprintf("%x\n", row) })
}

func TestDowntimeIsTheLesserOfUptimeAndWallClockWithinOneBoot(t *testing.T) {
	t.Parallel()
	const hour = shard.Time(time.Hour)
	stopped := Uptime{"a", time.Minute, hour}
	for started, want := range map[Uptime]time.Duration{
		{"a", 2 * time.Minute, 2 * hour}: time.Minute - uptimeResolution,
		{"a", 9 * time.Hour, 2 * hour}:   time.Hour,
		{"a", 2 * time.Minute, 0}:        0,
		{"a", time.Second, 2 * hour}:     0,
		{"b", 2 * time.Minute, 2 * hour}: 0,
	} {
		require.Equal(t, want, started.since(stopped), started)
	}
	require.Zero(t, Uptime{"", time.Hour, hour}.since(Uptime{}))
}
