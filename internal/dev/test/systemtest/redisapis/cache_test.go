package redisapis_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

func TestKeysThatAreCreatedOrSetGetTheTablesTimeToLive(t *testing.T) {
	t.Parallel()
	onBothKinds(t, func(t *testing.T, n *kvnode.Node, _ kv.Consistency) {
		t.Helper()
		send(t, n, "t", "MSET set old mset old kept old moved old")
		must(n.AlterTable(t.Context(), "t", kv.TableOptions{TTL: "10h"}))
		send(t, n, "t", "SET set v; MSET mset v; SETNX setnx 0; INCR incr; APPEND append v; HSET hset a v; HINCRBY hincrby a 1; SADD empty v;"+
			"SET keepttl v KEEPTTL; SET own v EX 18000; SET kept v KEEPTTL; INCR counter; HSET hash b v; RENAME moved renamed;"+
			"INCR persisted; PERSIST persisted; INCR persisted")
		for hours, keys := range map[time.Duration][]string{
			10: {"set", "mset", "setnx", "incr", "append", "hset", "hincrby", "empty", "keepttl"},
			5:  {"own"},
			0:  {"kept", "counter", "hash", "renamed", "persisted"},
		} {
			for _, key := range keys {
				require.Equal(t, hours*time.Hour, must(n.Get(t.Context(), "t", key)).TTL.Round(time.Hour), key)
			}
		}
	})
}

func TestReadingCommandsCountAsHitsAndMisses(t *testing.T) {
	t.Parallel()
	n := open(t)
	create(t, n, "t", kv.Eventual)
	send(t, n, "t", "GET string; MGET counter none deleted; HGET hash none; SET new v NX EX 3000; WATCH none; UNWATCH; MULTI; INCR new2; GET new2; EXEC")
	info := must(n.Table(t.Context(), "t"))
	require.Equal(t, kv.TableCounts{Hits: 4, Misses: 2}, info.Counts)
	require.Equal(t, 1, info.Expiring)
}
