package largekeys_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/largekeys"
)

func batchOf(commands ...string) *redis.Batch {
	b := &redis.Batch{Writes: true}
	for _, command := range commands {
		b.Commands = resp.AppendCommand(b.Commands, strings.Fields(command)...)
	}
	return b
}

func TestLargeKeysAreLoggedRarelyAndRememberedBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		l := largekeys.New(slog.New(slog.NewTextHandler(&log, nil)))
		for i := range 100 {
			l.Note("t", fmt.Sprint("k", i/2), redis.LargeBytes)
		}
		l.Note("t", "k1", 10)
		require.Equal(t, 10, strings.Count(log.String(), "\n"))
		require.Equal(t, 1, strings.Count(log.String(), "table=t key=k0 bytes=262144"))
		versions, size := l.Counts()
		require.Equal(t, []uint64{100, 100 * redis.LargeBytes}, []uint64{versions, size})

		for command, isLarge := range map[string]bool{"SADD k0 x": true, "EVAL f 1 k0": true, "SCARD k0": false, "SADD k1 x": false, "SET x k0": false} {
			require.Equal(t, isLarge, l.Predict("t", batchOf("PING", command)) != nil, command)
		}
		require.NoError(t, l.Predict("other", batchOf("SADD k0 x")))
		<-time.After(time.Hour)
		require.NoError(t, l.Predict("t", batchOf("SADD k0 x")))
		l.Note("t", "k0", redis.LargeBytes)
		require.Equal(t, 2, strings.Count(log.String(), "key=k0 "))
	})
}
