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
