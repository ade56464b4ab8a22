package systemtest_test

import (
	"bytes"
	"crypto/rand"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

// checkedLoss is a restored table with a check, and a device that has read its lost value. The test sends the device's
// writes one by one.
type checkedLoss struct {
	t     *testing.T
	cfg   kvnode.Config
	n     *kvnode.Node
	entry lost.Entry
	last  push.Write
}

func newCheckedLoss(t *testing.T, restored, lostValue string) *checkedLoss {
	t.Helper()
	ctx, c := testContext(t), &checkedLoss{t: t, cfg: onDisk(t, "a", t.TempDir())}
	c.n = open(t, c.cfg)
	createChecked(t, c.n, withHistory(), "tea", restored)
	var backup bytes.Buffer
	require.NoError(t, c.n.Backup(ctx, &backup))
	backedUpAt := time.Now()
	await(t, func() bool { return time.Since(backedUpAt) > 2*time.Millisecond })

	c.last = push.Write{Table: "stock", Key: "other", IsNew: true}
	copy(c.last.Device[:], rand.Text())
	c.deliver("{}") // to learn the table's ID
	must(c.n.Put(ctx, "stock", oneKey("tea", lostValue)))
	seen, now := must(c.n.Get(ctx, "stock", "tea")), time.Now().UnixMilli()
	c.last.Key, c.last.IsNew, c.last.Context, c.last.Value = "tea", false, seen.Context, seen.Value
	c.entry = lost.Entry{
		Table: "stock", TableID: c.last.TableID, Key: []byte("tea"), Context: seen.Context, Hash: readinfo.HashOf(seen.Value),
		EditedAt: now, SeenAt: now, Value: seen.Value, IsLost: true,
	}
	must(c.n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace)))
	return c
}

// deliver sends an edit of the device's last value.
func (c *checkedLoss) deliver(value string) {
	c.t.Helper()
	w := &c.last
	w.Number++
	w.Mark, w.Base, w.Value, w.EditTime = w.Number, w.Value, []byte(value), time.Now()
	answer := must(push.Via(clientOf(c.t, c.n)).Send(testContext(c.t), push.Request{Writes: []push.Write{*w}}))[0]
	require.Equal(c.t, push.Delivered, answer.Outcome, answer.Message)
	w.Context, w.TableID = answer.Context, answer.TableID
}

func (c *checkedLoss) recoverEntry() error {
	return errOf(push.Via(clientOf(c.t, c.n)).SendLost(testContext(c.t), lost.Request{Entries: []lost.Entry{c.entry}, Recovers: true}))
}

func TestARecoveryReplaysAPendingWriteThatFollowsARestart(t *testing.T) {
	t.Parallel()
	ctx, c := testContext(t), newCheckedLoss(t, `{"n":9,"b":1}`, `{"n":8,"b":1,"a":2}`)
	c.deliver(`{"n":7,"b":1,"a":2}`)
	must(c.n.Put(ctx, "stock", oneKey("tea", `{"n":8,"b":2}`)))
	require.NoError(t, c.n.Close(ctx))
	c.n = open(t, c.cfg)
	require.NoError(t, c.n.AwaitReady(ctx))
	c.deliver(`{"n":7,"b":1}`)
	require.NoError(t, c.recoverEntry())
	require.JSONEq(t, `{"n":7,"b":2}`, stockValue(t, c.n, "tea"))
}

func TestARecoveryIsRefusedAfterAnUndoOfARebasedWrite(t *testing.T) {
	t.Parallel()
	ctx, c := testContext(t), newCheckedLoss(t, `{"n":9,"a":1}`, `{"n":8,"a":2}`)
	c.deliver(`{"n":8,"a":3}`)
	must(c.n.Undo(ctx, "stock", "tea", must(c.n.History(ctx, "stock", "tea", kv.HistoryQuery{})).Edits[0].ID))
	require.ErrorIs(t, c.recoverEntry(), kv.ErrConflict)
	require.JSONEq(t, `{"n":9,"a":1}`, stockValue(t, c.n, "tea"))
}
