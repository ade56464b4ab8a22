package redis_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/script"
)

func evalOn(t *testing.T, k largeKeyspace, source string) (reply string, written int) {
	t.Helper()
	b, r := redis.Batch{Writes: true, Commands: resp.AppendCommand(nil, "EVAL", source, "0")}, redis.Result{}
	tx := redis.Tx{Scripts: script.NewRunner(nil)}
	require.NoError(t, tx.Run(k, &b, &r))
	for range tx.Writes {
		written++
	}
	return string(r.Replies), written
}

func TestTheCommandsOfAScriptAreBoundedByTheirWork(t *testing.T) {
	k := largeKeyspace{large: bytes.Repeat([]byte("a"), 4<<20)}
	reply, written := evalOn(t, k, "redis.call('incr', 'n') while true do redis.pcall('sintercard', 1, 'set') end")
	require.Contains(t, reply, "units of work in its commands")
	require.Zero(t, written)

	reply, _ = evalOn(t, k, "for i = 1, 20000 do redis.call('strlen', 'large') end return 1")
	require.Equal(t, ":1\r\n", reply, "a large value alone is not work")
}

func TestAScriptDoesNotDependOnTheClock(t *testing.T) {
	add := strings.Join(withNumbers("'sadd', 's'", 100), ", ")
	source := "redis.call(" + add + ") local keys = {} for i = 1, 2000 do keys[i] = 's' end return redis.call('sintercard', #keys, unpack(keys))"
	reply, _ := evalOn(t, largeKeyspace{elapsed: time.Hour}, source)
	require.Equal(t, ":100\r\n", reply)
}
