package member

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/voters"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

func TestLosingAndRegainingTheMajorityIsOneWarningEach(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	var w majorityWatch
	cfg := Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}
	config := shard.Configuration{Voters: []uint64{1, 2}, Members: []shard.Member{
		{ID: 1, Node: "a", Disc: 1}, {ID: 2, Node: "b", Disc: 2},
	}}
	for second, leader := range []uint64{0, 1, 0, 2, 0, 0, 0, 0, 0, 1, 1} { // the first two gaps are ordinary elections
		data := shard.Status{Applied: 1, Roster: config, Reign: shard.Leadership{Leader: leader}}
		v := voters.View{Status: strong.Status{Shards: map[shard.ID]shard.Status{strong.Data: data}}, Peers: []voters.Peer{{Address: config.Members[0].Address}}}
		w.observe(cfg, v, time.Duration(second)*time.Second)
	}
	lines := strings.Split(strings.TrimSpace(log.String()), "\n")
	require.Len(t, lines, 2)
	require.Regexp(t, `WARN .*lost their majority" last_leader=b voters="a, b" .*b is down: start b`, lines[0])
	require.Regexp(t, `WARN .*regained their majority" leader=a voters="a, b" after=6s`, lines[1])
}
