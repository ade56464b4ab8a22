package engine_test

import (
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// attempt is one attempt of a browser at an upload to the table carts. A zero mark stands for first.
type attempt struct {
	key                 string
	mark, first, number int
	sentAt              time.Time
}

func (a attempt) sendTo(t *testing.T, n *enginetest.Node, opts ...kv.WriteOption) error {
	t.Helper()
	if a.mark == 0 {
		a.mark = a.first
	}
	if a.sentAt.IsZero() {
		a.sentAt = time.Now()
	}
	id := fmt.Sprintf("upload:%s:%d:%d:%d:%d", push.DeviceID{1}, a.mark, a.first, a.number, a.sentAt.UnixMilli())
	ctx := kv.WithCallOptions(source.WithReferences(t.Context()), kv.CallOptions{IdempotencyKey: id})
	_, err := n.Put(ctx, "carts", []kv.KV{{Key: a.key, Value: []byte("photo")}}, opts...)
	return err
}

func deleteFile(t *testing.T, n *enginetest.Node, key string) {
	t.Helper()
	deleted, err := n.Delete(source.WithReferences(t.Context()), "carts", []string{key})
	require.NoError(t, err)
	require.True(t, deleted.Previous[0].Exists())
}

func TestRepeatedUploadOfADeletedFileIsRefusedAfterRestartsAndJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, diskA, diskB := onTwoDisks(t)
		_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk, Copies: 1})
		require.NoError(t, err)
		c.Pass(2 * time.Second)
		const numKeys = 8 // each node is the home of some
		for i := range numKeys {
			key := strconv.Itoa(i)
			require.NoError(t, attempt{key: key, mark: 1, first: 1 + i, number: 1 + i}.sendTo(t, c.Node("a"), kv.IfAbsent()))
			deleteFile(t, c.Node("b"), key)
		}
		c.Crash("a")
		c.Crash("b")
		c.Start("a", diskA.Use)
		require.NoError(t, c.Start("b", diskB.Use).AwaitReady(t.Context()))
		c.Pass(3 * time.Minute)
		require.Positive(t, c.Count(engine.EventRetired))
		require.NoError(t, c.Start("c").AwaitReady(t.Context()))
		for _, name := range c.Names() {
			for i := range numKeys {
				again := attempt{key: strconv.Itoa(i), mark: 1, first: 1 + i, number: 100 + i}
				require.ErrorIs(t, again.sendTo(t, c.Node(name)), kv.ErrErased, name)
			}
		}
		require.NoError(t, attempt{key: "cut", mark: 1, first: 200, number: 201}.sendTo(t, c.Node("c")))
		require.NoError(t, attempt{key: "0", first: 300, number: 300}.sendTo(t, c.Node("b")), "the user has chosen to retry")
		c.Pass(5 * time.Second)
		requireReceipts(t, c, 1)
	})
}

func TestUploadIsRepeatedUnlessAnAttemptMayHaveBeenDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Copies: 1})
		a, b := c.Node("a"), c.Node("b")
		isolate(c)
		require.ErrorIs(t, attempt{key: "k", first: 1, number: 2}.sendTo(t, a, kv.WithAck(kv.AckQuorum)), kv.ErrNoQuorum)
		c.Converge()
		require.NoError(t, attempt{key: "k", first: 1, number: 3}.sendTo(t, b), "the refused attempt has stored nothing")
		require.ErrorIs(t, attempt{key: "k", first: 1, number: 4}.sendTo(t, b, kv.IfAbsent()), kv.ErrConflict)
		deleteFile(t, b, "k")
		require.ErrorIs(t, attempt{key: "k", first: 1, number: 5}.sendTo(t, a), kv.ErrErased)
		require.ErrorIs(t, attempt{key: "k", first: 1, number: 1}.sendTo(t, a), kv.ErrErased, "the first attempt arrives last")
	})
}

func TestUploadIsNotRepeatedOnceItsDeviceIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Copies: 1})
		n := c.Start("forgetful", forgetsDevices)
		require.NoError(t, n.AwaitReady(t.Context()))
		sentAt := time.Now()
		require.NoError(t, attempt{key: "k", first: 1, number: 1}.sendTo(t, n))
		deleteFile(t, n, "k")
		c.Pass(devicePeriod + 6*time.Second)
		requireReceipts(t, c, 0)
		require.ErrorIs(t, attempt{key: "k", first: 1, number: 2, sentAt: sentAt}.sendTo(t, n), kv.ErrErased)
		require.NoError(t, attempt{key: "cut", first: 3, number: 4}.sendTo(t, n))
	})
}

func TestUploadLeavesNoReceiptBesideAMemberOfTheLastRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		require.NoError(t, c.Start("b", ofProtocolLevel(releasedLevel)).AwaitReady(t.Context()))
		c.StartAll("a")
		_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Copies: 1})
		require.NoError(t, err)
		require.NoError(t, attempt{key: "k", first: 1, number: 2}.sendTo(t, c.Node("a")))
		requireReceipts(t, c, 0)
	})
}
