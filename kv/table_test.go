package kv_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestStorageAcceptsBothSpellingsOfDisk(t *testing.T) {
	for given, want := range map[kv.Storage]kv.Storage{"disk": "disc", "disc": "disc", "memory": "memory", "": "", "tape": "tape"} {
		require.Equal(t, want, given.Canonical())
		require.Equal(t, want, kv.GatherRestoreOptions(kv.RestoreStorage(given)).Storage)
	}
}

func TestOptionsShowTheShardPolicyWithItsDefaults(t *testing.T) {
	require.NotContains(t, kv.TableOptions{}.String(), "shard")
	require.Contains(t, kv.TableOptions{Shards: kv.ShardPolicy{Max: 16, Separator: "/", Keys: 100}}.String(),
		` shards=1..16 key_group_separator="/" shard_keys=100 shard_bytes=268435456 shard_load=none`)
}
