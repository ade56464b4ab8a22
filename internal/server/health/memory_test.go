package health_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
)

func TestTheLogSaysOnceHowFullANodeIs(t *testing.T) {
	t.Parallel()
	var lines bytes.Buffer
	log := health.MemoryLog{Logger: slog.New(slog.NewTextHandler(&lines, nil))}
	for i, step := range []struct {
		data int64
		want string
	}{
		{79, "^$"},
		{80, "WARN.*nearly full.*percent=80"},
		{79, "^$"},
		{81, "^$"},
		{100, "ERROR.*writes that add data are refused"},
		{99, "^$"},
		{100, "^$"},
		{125, "ERROR.*reserve for replication.*do not restart or forget"},
		{90, "WARN.*nearly full"},
		{100, "ERROR.*refused"},
		{10, "INFO.*room for data again"},
	} {
		lines.Reset()
		log.Note(&kv.MemoryStatus{DataLimit: 100, DataBytes: step.data}, kv.Member{MemoryFull: step.data >= 100, MemoryExhausted: step.data >= 125})
		require.Regexp(t, step.want, lines.String(), "step %d", i)
	}
}

func TestAFullMemberWithoutHTTPIsDegraded(t *testing.T) {
	t.Parallel()
	members := []kv.Member{{Name: "a", Self: true, Connected: true}, {Name: "b", Connected: true, Ready: true, MemoryFull: true}}
	c := health.Check(health.Report{Status: kv.Status{Name: "a", Ready: true, Members: members}}, nil)
	require.Equal(t, []string{health.Healthy, health.Degraded}, []string{c[0].Health, c[1].Health})
}

func TestWarningsLeaveEvictableDataOutOfEveryFigure(t *testing.T) {
	t.Parallel()
	var lines bytes.Buffer
	log, s := health.MemoryLog{Logger: slog.New(slog.NewTextHandler(&lines, nil))}, &kv.MemoryStatus{DataLimit: 200, DataBytes: 190, EvictableBytes: 28}
	log.Note(s, kv.Member{})
	require.Contains(t, lines.String(), "percent=81 non_evictable_bytes=162 data_limit=200")
	require.Contains(t, health.MemoryWarnings(kv.Status{Memory: s})[0], "81% of their share of memory (not counting tables that evict)")
}

func TestAFullMemberAdvisesToForgetOthersOnlyIfItLacksNothing(t *testing.T) {
	t.Parallel()
	check := func(isExhausted bool) string {
		members := []kv.Member{{Name: "a", Self: true, Connected: true, MemoryFull: true, MemoryExhausted: isExhausted}, {Name: "b"}}
		return fmt.Sprint(health.Check(health.Report{Status: kv.Status{Name: "a", Ready: true, Members: members}}, nil)[0])
	}
	require.Contains(t, check(false), "members that are down (b): start them, or 'kvnode cluster forget'")
	require.Contains(t, check(true), "do not restart or forget members")
	require.NotContains(t, check(true), "members that are down")
}

func TestHistoryWarnsOfAnAbsentMemberAtHalfOfTheRoomLeft(t *testing.T) {
	t.Parallel()
	warnings := func(historyBytes int64) []string {
		members := []kv.Member{{Name: "a", Self: true, Connected: true}, {Name: "b"}}
		memory := &kv.MemoryStatus{DataLimit: 100, DataBytes: 20 + historyBytes}
		s := kv.Status{Name: "a", Ready: true, Members: members, Memory: memory, HistoryBytes: historyBytes, HistoryLimit: 1000}
		return health.Check(health.Report{Status: s}, nil)[0].Warnings
	}
	require.Empty(t, warnings(39))
	require.Contains(t, fmt.Sprint(warnings(40)), "members that are down (b) takes 50% of the room")
}
