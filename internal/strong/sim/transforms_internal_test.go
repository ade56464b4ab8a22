package sim

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// rewriting returns a plugin whose command is a function of one value.
func rewriting(rewrite func([]byte) (functions.Write, error)) goPlugin {
	return goPlugin{"rewrite", func(in functions.Input) (functions.Output, error) {
		w, err := rewrite(in.Records[0].Value)
		return functions.Output{Writes: []functions.Write{w}}, err
	}}
}

func keeping() goPlugin {
	return rewriting(func([]byte) (functions.Write, error) { return functions.Write{Action: functions.Keep}, nil })
}

// startTransform starts a transform of the table t. With stock, it adds 10 to each key.
func (s *scenario) startTransform(at *tables.Store, p goPlugin) kv.Job {
	s.t.Helper()
	j, err := at.Transform(s.t.Context(), p, "t", kv.Transform{Plugin: "p", Arg: []byte("10")})
	require.NoError(s.t, err)
	return j
}

func (s *scenario) transformBy(at *tables.Store, p goPlugin) error {
	s.t.Helper()
	return s.finishJob(at, p, s.startTransform(at, p))
}

func TestWritersWaitForATransformUntilTheirDeadline(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		require.NoError(t, setText(ctx, s.at(0), "k", "1"))
		j := s.startTransform(s.at(0), stock())
		writers := []func() error{
			func() error { return setText(ctx, s.at(0), "put", "2") },
			func() error { return errOf(s.at(1).Incr(ctx, "t", "k", 1, kv.WriteOptions{})) },
			func() error {
				return s.at(2).Transact(ctx, strong.TxOptions{}, func(tx *tables.Tx) error {
					_ = tx.Put("t", "ignored", []byte("3")) // the transaction must not commit without it
					return nil
				})
			},
		}
		s.together(len(writers), func(i int) {
			waited := s.takes(func() { require.ErrorIs(t, writers[i](), kv.ErrLocked) })
			require.InDelta(t, strong.DefaultTimeout.Seconds(), waited.Seconds(), 0.2)
		})
		require.EqualValues(t, 1, s.count("k"))

		s.spawn(func() {
			s.sleep(time.Second)
			require.NoError(t, s.finishJob(s.at(0), stock(), j))
		})
		s.together(len(writers), func(i int) {
			require.Less(t, s.takes(func() { require.NoError(t, writers[i]()) }), 1200*ms)
		})
		require.Equal(t, []int64{12, 2, 3}, []int64{s.count("k"), s.count("put"), s.count("ignored")})
	})
}

func TestTransformEndsWatchesAndTheirTokensStartAgain(t *testing.T) {
	t.Parallel()
	alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
		live, ended := &tableCopy{table: "t", token: kv.SinceStart}, error(nil)
		watching := s.spawn(func() { ended = live.watch(ctx, s.nodes[0].process, false) })
		require.NoError(t, setText(ctx, at, "a", "1"))
		s.startTransform(at, stock())
		require.NoError(t, errors.Join(errOf(at.StepJobs(ctx, stock())), at.CancelTransform(ctx, "t"), setText(ctx, at, "a2", "2")))
		s.sleep(time.Second)
		require.Len(t, live.versions, 2, "a cancelled transform ends no watch")

		require.NoError(t, s.transformBy(at, stock()))
		s.join(watching)
		require.ErrorIs(t, ended, kv.ErrCompacted)
		seen, token := s.resume(at, live.token)
		require.Equal(t, []string{"reset", "a=11", "a2=12"}, seen)

		require.NoError(t, errors.Join(setText(ctx, at, "a", "3"), at.Tidy(ctx)))
		s.sleep(time.Minute) // the old rows are discarded from the change log
		seen, _ = s.resume(at, token)
		require.Equal(t, []string{"a=3"}, seen)
	})
}

// resume returns the changes of the table t since a token, and the next token.
func (s *scenario) resume(at *tables.Store, since string) (seen []string, token string) {
	s.t.Helper()
	changes, err := at.WatchSince(s.t.Context(), "t", kv.Pattern{}, since)
	require.NoError(s.t, err)
	for c, err := range changes {
		if require.NoError(s.t, err); c.Mark == kv.Synced {
			return seen, c.Token
		}
		if c.Mark == "" {
			c.Mark = kv.WatchMark(c.Entry.Key + "=" + string(c.Entry.Value))
		}
		seen = append(seen, string(c.Mark))
	}
	return seen, ""
}

func TestStepAfterACancellationWritesNothing(t *testing.T) {
	t.Parallel()
	alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
		require.NoError(t, setText(ctx, at, "k", "1"))
		j := s.startTransform(at, stock())
		late := s.spawn(func() { require.NoError(t, errOf(tables.New(slowCommits{s.nodes[0].process}).StepJobs(ctx, stock()))) })
		s.sleep(100 * ms)
		require.NoError(t, errors.Join(at.CancelTransform(ctx, "t"), at.Tidy(ctx)))
		s.join(late)
		require.ErrorIs(t, s.finishJob(at, stock(), j), kv.ErrCancelled)
		require.EqualValues(t, 1, s.count("k"))
		require.Equal(t, 4, s.rows(), "the key, the record, the history and the counter")
	})
}

func TestTransformFailsIfItsModuleIsGone(t *testing.T) {
	t.Parallel()
	alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
		require.NoError(t, setText(ctx, at, "k", "1"))
		require.ErrorIs(t, s.finishJob(at, goPlugin{}, s.startTransform(at, stock())), kv.ErrNoPlugin)
		require.NoError(t, setText(ctx, at, "k", "2"))
	})
}

func TestTransformBringsNoExpiredKeyBack(t *testing.T) {
	t.Parallel()
	alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
		p := rewriting(func(value []byte) (functions.Write, error) {
			ttl, err := time.ParseDuration(string(value))
			return functions.Write{Action: functions.SetWithTTL, Value: value, TTL: ttl}, err
		})
		require.NoError(t, errors.Join(
			setText(ctx, at, "longer", "1h", kv.WithTTL(time.Second)), setText(ctx, at, "forever", "0s", kv.WithTTL(time.Second)),
			setText(ctx, at, "shorter", "1m", kv.WithTTL(time.Hour)), setText(ctx, at, "first", "1m"),
		))
		j := s.startTransform(at, p)
		require.NoError(t, errOf(at.StepJobs(ctx, p)))
		s.sleep(2 * time.Second)
		require.Equal(t, 2, s.info(at).Keys)

		require.NoError(t, s.finishJob(at, p, j))
		entries, err := collect(at.Scan(ctx, "t", kv.Query{}))
		require.NoError(t, err)
		require.Equal(t, []string{"first [1m]", "shorter [1m]"}, describe(entries))
		for _, e := range entries {
			require.InDelta(t, 58, e.TTL.Seconds(), 0.5, e.Key)
		}
	})
}

// findFunc is a functions.Source that calls itself.
type findFunc func(plugin string) (functions.Function, error)

func (f findFunc) Find(_ context.Context, plugin string, _ functions.Kind) (functions.Function, error) {
	return f(plugin)
}

// The same module may be installed under another name, with other limits.
func TestTransformRunsItsModuleUnderTheNameThatItWasGiven(t *testing.T) {
	t.Parallel()
	alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
		require.NoError(t, setText(ctx, at, "k", "1"))
		p, asked := keeping(), ""
		source := findFunc(func(plugin string) (functions.Function, error) {
			asked = plugin
			return p, nil
		})
		hash := p.SHA256()
		for _, c := range [][2]string{{"p", "p@" + hash}, {"p@2", "p@" + hash}, {hash, hash}, {hash[:6], hash}} {
			j, err := at.Transform(ctx, source, "t", kv.Transform{Plugin: c[0]})
			require.NoError(t, err)
			require.NoError(t, s.finishJob(at, source, j))
			require.Equal(t, c[1], asked)
		}
	})
}

func TestTransformFailsIfTheLeaderCannotLoadItsModule(t *testing.T) {
	t.Parallel()
	alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
		require.NoError(t, setText(ctx, at, "k", "1"))
		for _, cause := range []error{kv.ErrBadModule, kv.ErrUnsupported} {
			source := findFunc(func(string) (functions.Function, error) { return nil, cause })
			err := s.finishJob(at, source, s.startTransform(at, stock()))
			require.ErrorIs(t, err, kv.ErrNoPlugin)
			require.ErrorContains(t, err, cause.Error())
			require.NoError(t, setText(ctx, at, "k", "2"))
		}
	})
}
