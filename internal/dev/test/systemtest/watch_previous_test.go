package systemtest_test

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func watchingPrevious() kv.TableOptions {
	return kv.TableOptions{Consistency: kv.Strong, WatchPrevious: true}
}

// nextChanges returns the next n changes of a watch, without its marks.
func nextChanges(t *testing.T, changes iter.Seq2[kv.Change, error], n int) (all []kv.Change) {
	t.Helper()
	for c, err := range changes {
		require.NoError(t, err)
		if c.Mark == "" {
			all = append(all, c)
		}
		if len(all) == n {
			break
		}
	}
	return all
}

// tokenOfNow returns a resume token for the current state of a table.
func tokenOfNow(ctx context.Context, t *testing.T, n *kvnode.Node, table string) (token string) {
	t.Helper()
	retryUntil(t, nil, func() error {
		changes, err := n.WatchSince(ctx, table, kv.Pattern{}, kv.SinceNow)
		if err != nil {
			return err
		}
		for c, err := range changes {
			token = c.Token
			return err
		}
		return nil
	})
	return token
}

// awaitLeader returns the index of the node that leads.
func (c calcCluster) awaitLeader(t *testing.T) int {
	t.Helper()
	s := awaitStatus(t, c.nodes[0], func(s kvnode.Status) bool { return s.Consistent != nil && s.Consistent.Leader != "" })
	return slices.Index([]string{"a", "b", "c"}, s.Consistent.Leader)
}

func TestWatchHasTheValuesBeforeAndAfterEachCommandAcrossAChangeOfLeader(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	const clients, calls = 4, 5
	ctx, c := testContext(t), startCalcCluster(t)
	retryUntil(t, nil, func() error { return errOf(c.clients[0].CreateTable(ctx, "p", watchingPrevious())) })
	leader := c.awaitLeader(t)
	survivor := func(i int) int { return (leader + 1 + i%2) % 3 }
	addAll := func(round string) {
		require.NoError(t, atOnce(clients, func(client int) (err error) {
			for i := 0; err == nil && i < calls; i++ {
				_, err = c.command(ctx, survivor(client), "p", fmt.Sprint(round, client, i), calcCall("add 1", "k"))
			}
			return err
		}))
	}
	watcher := must(rest.NewClientWith(rest.ClientConfig{Addrs: []string{c.nodes[leader].HTTPAddr(), c.nodes[survivor(0)].HTTPAddr()}}))
	defer watcher.Close()
	changes := must(watcher.Follow(ctx, "p", kv.Pattern{}, tokenOfNow(ctx, t, c.nodes[leader], "p"), 0))

	addAll("before")
	require.Equal(t, "refused", replyOrCode(c.command(ctx, survivor(0), "p", "take", calcCall("take 1000", "k"))))
	require.Equal(t, strconv.Itoa(clients*calls), replyOrCode(c.query(ctx, survivor(0), "p", calcCall("get", "k"))))
	closeNode(t, c.nodes[leader])
	addAll("after")
	must(c.command(ctx, survivor(0), "p", "delete", calcCall("del", "k")))

	previous := kv.PreviousValue{Absent: true}
	for i, change := range nextChanges(t, changes, 2*clients*calls+1) {
		require.Equal(t, &previous, change.Previous, "change %d", i)
		require.Equal(t, i == 2*clients*calls, change.Deleted, "change %d", i)
		if !change.Deleted {
			require.Equal(t, strconv.Itoa(i+1), string(change.Entry.Value))
		}
		previous = kv.PreviousValue{Value: change.Entry.Value}
	}
}

func TestWatchOverHTTPTellsAbsentFromEmptyFromNotRecorded(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	client := clientOf(t, n)
	retryUntil(t, nil, func() error { return errOf(client.CreateTable(ctx, "p", watchingPrevious())) })
	require.NoError(t, createBank(ctx, n))
	for table, want := range map[string][]*kv.PreviousValue{
		"p":    {{Absent: true}, {Value: []byte{}}, {Value: []byte{0xff}}},
		"bank": {nil, nil, nil},
	} {
		changes := must(client.WatchSince(ctx, table, kv.Pattern{}, kv.SinceNow))
		for _, value := range []string{"", "\xff", "text"} {
			require.NoError(t, n.Set(ctx, table, "k", []byte(value)))
		}
		for i, c := range nextChanges(t, changes, len(want)) {
			require.Equal(t, want[i], c.Previous, "%s, change %d", table, i)
		}
		require.Nil(t, nextChanges(t, must(client.WatchSince(ctx, table, kv.Pattern{}, kv.SinceStart)), 1)[0].Previous)
	}
}

// The sample is a backup of the table p with the option WatchPrevious, in which k is "old".
func TestWatchPreviousSurvivesRestoreRestartAndBackup(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), configWithDir(t, "a", t.TempDir())
	sample, n := must(os.ReadFile(inRepo("internal/model/archive/testdata/v2.kvnode"))), open(t, cfg)
	retryUntil(t, nil, func() error {
		return errOf(n.Restore(ctx, bytes.NewReader(sample), kvnode.RestoreAs(kvnode.RestoreReplace)))
	})
	token := tokenOfNow(ctx, t, n, "p")
	require.NoError(t, n.Set(ctx, "p", "k", []byte("new")))
	closeNode(t, n)

	n = open(t, cfg)
	retryUntil(t, nil, func() error { return n.ClearTable(ctx, "p") })
	changes := nextChanges(t, must(n.WatchSince(ctx, "p", kv.Pattern{}, token)), 2)
	require.Equal(t, "old new", fmt.Sprintf("%s %s", changes[0].Previous.Value, changes[1].Previous.Value))

	require.NoError(t, createBank(ctx, n))
	for table, version := range map[string]string{"p": "2.6", "bank": "1.8"} {
		var file bytes.Buffer
		require.NoError(t, n.Backup(ctx, &file, kvnode.BackupTables(table)))
		require.Equal(t, "kvnode backup "+version+"\n", must(file.ReadString('\n')))
	}
}
