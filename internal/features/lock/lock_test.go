package lock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/lock"
	"github.com/kvnode/kvnode/kv"
)

// acquire waits for a lock, which is released with the test.
func acquire(t *testing.T, k lock.Key, o kv.LockOptions) kv.Lock {
	t.Helper()
	o.Wait = time.Hour
	l, err := k.Acquire(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Release() }) // many tests lose it
	return l
}

func TestLockIsRenewedWithOneTokenUntilItIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := newFakeKey()
		k, _ := key.client()
		ctx, cancel := context.WithCancel(kv.WithCallOptions(t.Context(), kv.CallOptions{Local: true, IdempotencyKey: "x"}))
		first, err := k.Acquire(ctx, kv.LockOptions{Name: "anna"})
		require.NoError(t, err)
		cancel()
		<-time.After(time.Hour)
		require.NoError(t, first.Err())
		holder, err := k.Holder(t.Context())
		require.NoError(t, err)
		require.Equal(t, kv.LockHolder{Name: "anna", Token: first.Token()}, holder)

		began := time.Now()
		_, err = k.Acquire(t.Context(), kv.LockOptions{Name: "anna", Wait: time.Minute})
		require.ErrorIs(t, err, kv.ErrLockHeld)
		require.Equal(t, time.Minute, time.Since(began))

		require.NoError(t, errors.Join(first.Release(), first.Release()))
		require.ErrorIs(t, first.Context().Err(), context.Canceled)
		require.Empty(t, key.contents())
		require.Greater(t, acquire(t, k, kv.LockOptions{}).Token(), first.Token())
	})
}

func TestBadOptionsAndOtherDataAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := newFakeKey()
		k, _ := key.client()
		for _, o := range []kv.LockOptions{
			{TTL: kv.MinLockTTL - 1}, {TTL: kv.Forever}, {Wait: -1}, {Name: "\xff"}, {Name: strings.Repeat("n", kv.MaxLockNameBytes+1)},
		} {
			_, err := k.Acquire(t.Context(), o)
			require.ErrorIs(t, err, kv.ErrBadLock)
		}
		for _, data := range []string{"", "100", "null", `{"name":"anna","token":"1"}`} {
			key.set([]byte(data))
			_, err := k.Acquire(t.Context(), kv.LockOptions{Wait: time.Hour})
			require.ErrorIs(t, err, kv.ErrBadLock)
			_, err = k.Holder(t.Context())
			require.ErrorIs(t, err, kv.ErrBadLock)
			require.Equal(t, data, key.contents())
		}
	})
}

func TestHolderGivesUpBeforeTheKeyExpires(t *testing.T) {
	for name, newFault := range map[string]func() fault{
		"errors": func() fault { return failWith(kv.ErrNoQuorum) },
		"a call that ignores its deadline": func() fault {
			return func(context.Context, func() kv.TxnResult) (kv.TxnResult, error) {
				<-time.After(time.Hour)
				return kv.TxnResult{}, kv.ErrOutcomeUnknown
			}
		},
		"one slow response, then errors": func() fault {
			var once sync.Once
			return func(_ context.Context, apply func() kv.TxnResult) (result kv.TxnResult, err error) {
				err = kv.ErrNoQuorum
				once.Do(func() {
					result, err = apply(), nil
					<-time.After(kv.DefaultLockTTL / 4)
				})
				return result, err
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				key := newFakeKey()
				k, client := key.client()
				l := acquire(t, k, kv.LockOptions{})
				client.inject(newFault())
				<-l.Context().Done()
				require.ErrorIs(t, context.Cause(l.Context()), kv.ErrLockLost)
				require.Equal(t, kv.DefaultLockTTL/5, time.Until(l.Expires()))
				<-time.After(time.Until(l.Expires()) - 1)
				require.NotEmpty(t, key.contents())
			})
		})
	}
}

func TestLockSurvivesAnOutageOfHalfItsTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := newFakeKey()
		k, client := key.client()
		l := acquire(t, k, kv.LockOptions{TTL: kv.MinLockTTL})
		for range 100 {
			client.inject(failWith(errors.New("any error")))
			<-time.After(kv.MinLockTTL / 2)
			client.heal()
			<-time.After(kv.MinLockTTL)
			require.NoError(t, l.Err())
		}
	})
}

func TestReleaseOfALostLockTriesOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := newFakeKey()
		k, client := key.client()
		l := acquire(t, k, kv.LockOptions{})
		client.inject(failWith(kv.ErrNoQuorum))
		<-l.Context().Done()
		synctest.Wait()
		key.requests.Store(0)
		require.ErrorIs(t, l.Release(), kv.ErrLockLost)
		require.EqualValues(t, 1, key.requests.Load())
	})
}

func TestFormerHolderLeavesTheKeyAlone(t *testing.T) {
	for _, renews := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			key := newFakeKey()
			k, _ := key.client()
			first := acquire(t, k, kv.LockOptions{TTL: time.Hour})
			key.set(nil)
			second := acquire(t, k, kv.LockOptions{})
			if renews {
				<-time.After(10 * time.Second)
				require.ErrorIs(t, first.Err(), kv.ErrLockLost)
			}
			require.ErrorIs(t, first.Release(), kv.ErrLockLost)
			require.Equal(t, string(second.Condition().Value), key.contents())
		})
	}
}

func TestLostResponsesAreHarmless(t *testing.T) {
	for request := range int64(4) { // the claim, its confirmation, a renewal and the release
		synctest.Test(t, func(t *testing.T) {
			key := newFakeKey()
			k, client := key.client()
			client.inject(loseResponse(request + 1))
			l, err := k.Acquire(t.Context(), kv.LockOptions{})
			require.NoError(t, err)
			require.EqualValues(t, 1, l.Token())
			<-time.After(kv.DefaultLockTTL / 4)
			require.NoError(t, l.Release())
			require.Empty(t, key.contents())
		})
	}
}

func TestCanceledAcquisitionLeavesNothingBehind(t *testing.T) {
	for request := range 2 {
		synctest.Test(t, func(t *testing.T) {
			key := newFakeKey()
			k, client := key.client()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			client.inject(func(sending context.Context, apply func() kv.TxnResult) (kv.TxnResult, error) {
				if request--; request == -1 {
					cancel()
				}
				return apply(), sending.Err()
			})
			_, err := k.Acquire(ctx, kv.LockOptions{})
			require.ErrorIs(t, err, context.Canceled)
			require.Empty(t, key.contents())
		})
	}
}

// The contender is paused between two of its requests while another holder has its turn. Then a
// delayed copy of its claim is applied.
func TestPausedContenderGetsANewToken(t *testing.T) {
	for _, isApplied := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			key := newFakeKey()
			k, client := key.client()
			var claim func() kv.TxnResult
			var between uint64
			client.inject(func(_ context.Context, apply func() kv.TxnResult) (result kv.TxnResult, _ error) {
				if claim == nil {
					claim = apply
					return apply(), nil
				}
				client.heal()
				if isApplied {
					result = apply()
				}
				other, _ := key.client()
				l := acquire(t, other, kv.LockOptions{})
				between = l.Token()
				require.NoError(t, l.Release())
				if claim(); !isApplied {
					result = apply()
				}
				return result, nil
			})
			l := acquire(t, k, kv.LockOptions{})
			require.NoError(t, l.Err())
			require.Greater(t, l.Token(), between)
		})
	}
}

func TestWaiterWakesByWatchOrElseByPolling(t *testing.T) {
	for isDeaf, limit := range map[bool]time.Duration{false: 50 * time.Millisecond, true: 11 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			key := newFakeKey()
			k, client := key.client()
			client.isDeaf = isDeaf
			first, began := acquire(t, k, kv.LockOptions{}), time.Now()
			time.AfterFunc(time.Minute, func() { _ = first.Release() }) // the next line shows that it worked
			acquire(t, k, kv.LockOptions{})
			require.LessOrEqual(t, time.Since(began), time.Minute+limit)
		})
	}
}

func TestHundredsOfWaitersCauseFewRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := newFakeKey()
		const waiters = 200
		k, client := key.client()
		client.inject(func(_ context.Context, apply func() kv.TxnResult) (kv.TxnResult, error) {
			<-time.After(5 * time.Millisecond)
			return apply(), nil
		})
		first, errs := acquire(t, k, kv.LockOptions{}), make(chan error, waiters)
		for range waiters {
			go func() {
				l, err := k.Acquire(t.Context(), kv.LockOptions{Wait: kv.Forever})
				if err == nil {
					err = l.Release()
				}
				errs <- err
			}()
		}
		<-time.After(time.Second)
		key.requests.Store(0)
		<-time.After(time.Minute)
		require.LessOrEqual(t, key.requests.Swap(0), int64(21), "only the holder sends requests")
		require.NoError(t, first.Release())
		for range waiters {
			require.NoError(t, <-errs)
		}
		require.Less(t, key.requests.Load(), int64(10*waiters), "waking all would take %d", waiters*waiters/2)
	})
}

func TestWatchYieldsEachHolderOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := newFakeKey()
		k, _ := key.client()
		ctx, cancel := context.WithCancel(t.Context())
		var seen []string
		var watcher sync.WaitGroup
		watcher.Go(func() {
			for holder, err := range k.Watch(ctx) {
				seen = append(seen, fmt.Sprintf("%s %v", holder.Name, err))
			}
		})
		for _, name := range []string{"anna", "anna", "bob"} {
			synctest.Wait()
			l := acquire(t, k, kv.LockOptions{Name: name})
			<-time.After(time.Minute)
			require.NoError(t, l.Release())
		}
		synctest.Wait()
		cancel()
		watcher.Wait()
		require.Equal(t, " <nil>,anna <nil>, <nil>,anna <nil>, <nil>,bob <nil>, <nil>, context canceled", strings.Join(seen, ","))
	})
}
