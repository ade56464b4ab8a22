package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// putExpiring writes keys that expire together, and returns their version. They are removed in the
// order of their names.
func (s *scenario) putExpiring(ttl time.Duration, filler int, names ...string) shard.Version {
	s.t.Helper()
	var kvs []kv.KV
	for i := range filler {
		kvs = append(kvs, kv.KV{Key: strconv.Itoa(i)})
	}
	for _, name := range names {
		kvs = append(kvs, kv.KV{Key: name, Value: []byte("7")})
	}
	_, err := s.at(0).Put(s.t.Context(), "t", kvs, kv.WriteOptions{TTL: &ttl})
	require.NoError(s.t, err)
	return s.nodes[0].status(strong.Data).Version
}

// awaitVersion waits until the first node has reached a version.
func (s *scenario) awaitVersion(v shard.Version) {
	s.t.Helper()
	view, _, err := s.nodes[0].client().View(s.t.Context(), strong.Read{Local: true, AtLeast: v})
	require.NoError(s.t, err)
	view.Close()
}

func firstAttempt() strong.TxOptions { return strong.TxOptions{Attempts: 1} }

// absenceChecks returns checks that expired keys are treated as absent. They can run concurrently,
// because no two of them write the same key.
func absenceChecks(ctx context.Context, t *testing.T, at *tables.Store, old shard.Version) []func() {
	t.Helper()
	put := func(key string, o kv.WriteOptions) error {
		return errOf(at.Put(ctx, "u", []kv.KV{{Key: key}}, o))
	}
	return []func(){
		func() { require.ErrorIs(t, errOf(at.Get(ctx, "t", "last")), kv.ErrNotFound) },
		func() {
			require.ErrorIs(t, errOf(at.Expire(ctx, "t", "last", time.Hour, kv.WriteOptions{})), kv.ErrNotFound)
		},
		func() { require.ErrorIs(t, put("version", kv.WriteOptions{Context: fmt.Sprint(old)}), kv.ErrConflict) },
		func() { require.NoError(t, put("absent", kv.WriteOptions{Exists: new(false)})) },
		func() {
			counted, err := at.Incr(ctx, "u", "counter", 1, kv.WriteOptions{})
			require.NoError(t, err)
			require.EqualValues(t, 1, counted.Number)
		},
		func() {
			n, err := at.Count(ctx, "t", kv.Query{})
			require.NoError(t, err)
			require.Zero(t, n)
		},
		func() {
			info, err := at.Table(ctx, "t")
			require.NoError(t, err)
			require.Zero(t, info.Keys)
			require.Zero(t, info.Bytes)
		},
		func() { require.Zero(t, backedUpRows(ctx, t, at)) },
		func() {
			changes, err := at.WatchSince(ctx, "t", kv.Pattern{}, kv.SinceStart)
			require.NoError(t, err)
			for c, err := range changes {
				require.NoError(t, err)
				if require.NotEmpty(t, c.Mark); c.Mark == kv.Synced {
					break
				}
			}
		},
		func() { // concurrent removals of expired keys cause no conflict
			require.NoError(t, at.Transact(ctx, firstAttempt(), func(tx *tables.Tx) error {
				require.ErrorIs(t, errOf(tx.First("t")), kv.ErrNotFound)
				return tx.Put("u", "scanned", nil)
			}))
		},
	}
}

func backedUpRows(ctx context.Context, t *testing.T, at *tables.Store) (rows int) {
	t.Helper()
	var file bytes.Buffer
	backup, err := at.Backup(ctx, []string{"t"})
	require.NoError(t, err)
	defer backup.Close()
	to, err := archive.NewWriter(&file, archive.Head{})
	require.NoError(t, err)
	require.NoError(t, errors.Join(backup.Write(ctx, to), to.Close()))
	for record, err := range archive.Read(&file) {
		if require.NoError(t, err); record.Row != nil {
			rows++
		}
	}
	return rows
}

func TestExpiredKeyIsAbsentBeforeItIsRemoved(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		require.NoError(t, s.at(0).CreateTable(ctx, "u", kv.TableOptions{}))
		require.NoError(t, s.at(0).Transact(ctx, firstAttempt(), func(tx *tables.Tx) (err error) {
			for i := range 8000 {
				err = errors.Join(err, tx.PutFor("t", strconv.Itoa(i), nil, time.Second))
			}
			for _, key := range []string{"version", "absent", "counter"} {
				err = errors.Join(err, tx.PutFor("u", key, []byte("7"), time.Second))
			}
			return errors.Join(err, tx.PutFor("t", "last", []byte("v"), time.Second))
		}))
		written := s.nodes[0].status(strong.Data).Version
		s.awaitVersion(written + 1)
		checks := absenceChecks(ctx, t, s.at(0), written)
		s.together(len(checks), func(i int) { checks[i]() })
		require.Equal(t, []string{"7", "gone", "1"}, s.historyOf("counter", written-1))
	})
}

// historyOf returns the values in the change log for a key name.
func (s *scenario) historyOf(name string, after shard.Version) (values []string) {
	s.t.Helper()
	_, err := s.nodes[0].client().Changes(s.t.Context(), after, func(e shard.Entry) {
		if e.Key.Name() == name {
			values = append(values, cmp.Or(string(e.Value), "gone"))
		}
	})
	require.NoError(s.t, err)
	return values
}

func TestTransactionConflictsWhenAKeyThatItFoundExpiresBeforeTheCommit(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		written := s.putExpiring(time.Second, 5000, "last")
		reads := []func(*tables.Tx) (kv.Entry, error){
			func(tx *tables.Tx) (kv.Entry, error) { return tx.Get("t", "last") },
			func(tx *tables.Tx) (kv.Entry, error) { return tx.Last("t") },
		}
		s.together(len(reads), func(i int) {
			require.ErrorIs(t, s.at(0).Transact(ctx, firstAttempt(), func(tx *tables.Tx) error {
				e, err := reads[i](tx)
				s.awaitVersion(written + 1)
				return errors.Join(err, tx.Put("t", fmt.Sprint("copy", i), e.Value))
			}), kv.ErrConflict)
		})
	})
}

func TestLocalReadWithoutAMajorityAddsTheTimeThatHasPassed(t *testing.T) {
	t.Parallel()
	for _, skew := range []time.Duration{0, -time.Hour, time.Hour} {
		withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
			s.putExpiring(3*time.Second, 0, "k")
			s.net.isolate(s.nodes[0], time.Minute)
			s.nodes[0].skew = skew
			local := kv.WithCallOptions(ctx, kv.CallOptions{Local: true})
			s.sleep(2900 * ms)
			require.NoError(t, errOf(s.at(0).Get(local, "t", "k")))
			s.sleep(110 * ms)
			require.ErrorIs(t, errOf(s.at(0).Get(local, "t", "k")), kv.ErrNotFound)
			info, err := s.at(0).Table(local, "t")
			require.NoError(t, err)
			require.Zero(t, info.Keys)
			require.Zero(t, backedUpRows(local, t, s.at(0)))
			seen, _ := s.catchUp(local, kv.SinceStart)
			require.Equal(t, []string{string(kv.Restarted)}, seen)
			s.nodes[0].crash()
			require.Zero(t, s.nodes[0].disk.frozen)
		})
	}
}

func TestKeyExpiresWithoutWaitingForATick(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		for i := range 10 {
			ttl := time.Second + time.Duration(i)*10*ms
			s.putExpiring(ttl, 0, "k")
			s.sleep(ttl + 10*ms)
			require.ErrorIs(t, errOf(s.at(i).Get(ctx, "t", "k")), kv.ErrNotFound)
		}
	})
}

func TestRollingRestartsDoNotLengthenATimeToLive(t *testing.T) {
	t.Parallel()
	const ttl = time.Minute
	for seed := range testsize.Pick[uint64](4, 8) {
		withTable(t, seed, shard.Rules{}, func(ctx context.Context, s *scenario) {
			how, isBusy := []Fault{Restart, Crash}[seed%2], seed%4 >= 2
			s.putExpiring(ttl, 0, "k")
			end := s.now + ttl
			s.spawn(func() {
				for isBusy && s.now < end {
					_ = s.tryPut(pick(s.world, s.nodes...), "busy", "v") // any outcome will do
					s.sleep(s.upTo(100 * ms))
				}
			})
			for range 2 {
				s.sleep(6 * time.Second)
				for _, n := range s.nodes {
					(&injector{w: s.world}).inject(how, n, 500*ms)
					s.within(5*time.Second, func() bool { return n.isUp && n.status(strong.Data).Reign.Leader != 0 })
				}
			}
			s.sleep(end - s.now - 100*ms)
			require.NoError(t, errOf(s.at(0).Get(ctx, "t", "k")), "seed %d", seed)
			s.sleep(300 * ms)
			require.ErrorIs(t, errOf(s.at(0).Get(ctx, "t", "k")), kv.ErrNotFound, "seed %d", seed)
		})
	}
}

func TestGroupOfTheFirstLevelShowsAKeyUntilItIsRemoved(t *testing.T) {
	t.Parallel()
	withNodes(t, []strong.Config{{}, {}, {Release: 1}}, func(s *scenario) {
		s.bootstrap(t.Context(), shard.Rules{}, s.nodes[0])
		require.NoError(t, s.at(0).CreateTable(t.Context(), "t", kv.TableOptions{}))
		s.awaitVersion(s.putExpiring(time.Second, 5000, "last") + 1)
		counted, err := s.at(0).Incr(t.Context(), "t", "last", 1, kv.WriteOptions{})
		require.NoError(t, err)
		require.EqualValues(t, 8, counted.Number)
	})
}
