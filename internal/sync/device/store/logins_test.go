package store_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/sync/device/login"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
)

func TestQueuesOfUsersAreReadFromTheSampleAndDeletedWithTheirEntries(t *testing.T) {
	t.Parallel()
	d := open(t, usedDir(t))
	sample, err := os.ReadFile(filepath.Join("testdata", "logins.json"))
	require.NoError(t, err)
	require.NoError(t, d.Queue.SetRaw("2", sample))
	require.NoError(t, d.Queue.SetRaw("q\x00\x00\x00\x00\x00\x00\x00\x01other", []byte("3")))
	table, err := d.LoadLogins()
	require.NoError(t, err)
	recordsOf := func(e login.Entry) []queue.Record {
		d.Use(&e)
		records, err := d.QueueStore().Load()
		require.NoError(t, err)
		return records
	}
	unnamed, ann := table.Entries[0], table.Entries[1]
	require.Equal(t, "token:01234567 ann", unnamed.Name()+" "+ann.Name())
	require.Equal(t, []queue.Record{{Key: []byte("other"), Value: []byte("3")}}, recordsOf(unnamed))

	require.NoError(t, d.SaveLogins(table.Without(unnamed)))
	require.Empty(t, recordsOf(unnamed))
	require.Equal(t, []queue.Record{{Key: []byte("write"), Value: []byte("1")}}, recordsOf(ann))
}

func TestCopyIsHiddenFromOtherUsersAndDeletedByTheirFirstCommit(t *testing.T) {
	t.Parallel()
	d, first, second := open(t, usedDir(t)), &login.Entry{}, &login.Entry{ID: 1}
	keysOf := func(e *login.Entry) (keys []string) {
		d.Use(e)
		require.NoError(t, d.CopyStorage().Load(func(key, _ []byte) error {
			keys = append(keys, string(key))
			return nil
		}))
		return keys
	}
	require.Empty(t, keysOf(nil))
	require.Empty(t, keysOf(second))
	require.Equal(t, []string{"key"}, keysOf(first))
	for e, want := range map[*login.Entry]int{first: 0, second: 1} {
		d.Use(e)
		numHidden := 0
		require.NoError(t, d.CopyStorage().LoadHidden(func(_, _ []byte) error {
			numHidden++
			return nil
		}))
		require.Equal(t, want, numHidden)
	}

	d.Use(second)
	require.NoError(t, d.CopyStorage().Commit([]follower.Op{{Kind: follower.Set, Key: []byte("new"), Value: []byte("1")}}))
	require.Empty(t, keysOf(first))
	require.Equal(t, []string{"new"}, keysOf(second))
}
