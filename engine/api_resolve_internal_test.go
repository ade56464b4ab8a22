package engine

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// interrupted is a resolver that runs a callback in the middle of each handler run.
type interrupted struct {
	anyModule

	by func(key string)
}

func (i interrupted) Load(context.Context, []byte, kv.Limits) (LoadedHandler, error) { return i, nil }

func (i interrupted) Judge(_ context.Context, key string, _ []replica.Version, _ *replica.Version) (Verdict, error) {
	i.by(key)
	return Verdict{Kind: kv.VerdictValue, Value: []byte("merged")}, nil
}

func TestSettlingDoesNotBringBackWhatIsDeletedMeanwhile(t *testing.T) {
	for name, deletes := range map[string]kv.Deletes{"hidden": kv.HiddenDeletes, "visible": kv.VisibleDeletes} {
		t.Run(name, func(t *testing.T) {
			var s *solo
			s = newSoloWithHandler(t, interrupted{by: func(key string) {
				table, err := s.core().shared.store.table("carts")
				require.NoError(t, err)
				_, err = s.d.engine.applyPrepared(t.Context(), writeRequest{table: table}, []replica.Write{{Key: key, Delete: true}})
				require.NoError(t, err)
			}})
			s.call(func(ctx context.Context, e *Engine) error {
				_, err := e.CreateTable(ctx, "carts", kv.TableOptions{Deletes: deletes})
				return err
			})
			s.install("carts", "any")
			s.fork("k")
			var done kv.Settlement
			var err error
			s.d.Go(func(ctx context.Context, e *Engine) { done, err = e.Settle(ctx, "carts") }, nil)
			s.step()
			require.True(t, s.d.Resume())
			require.NoError(t, err)
			require.Equal(t, kv.Settlement{Changed: 1}, done)
			s.call(func(ctx context.Context, e *Engine) error {
				_, err := e.Get(ctx, "carts", "k")
				require.ErrorIs(t, err, kv.ErrNotFound)
				return nil
			})
		})
	}
}

// deleting is a resolver whose handler merges any siblings to no value.
type deleting struct{ anyModule }

func (d deleting) Load(context.Context, []byte, kv.Limits) (LoadedHandler, error) { return d, nil }

func (deleting) Judge(context.Context, string, []replica.Version, *replica.Version) (Verdict, error) {
	return Verdict{Kind: kv.VerdictDelete}, nil
}

func TestSettlementBeforeAnEditDoesNotWaitForTheHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // so that a wait is reported as a deadlock
		s := newSoloWithHandler(t, deleting{})
		s.install("deleting", "any")
		s.call(func(ctx context.Context, e *Engine) error {
			_, err := e.CreateTable(ctx, "carts", kv.TableOptions{Handler: "deleting", Merge: kv.MergeThreeWay})
			return err
		})
		s.fork("k")
		s.d.Go(func(ctx context.Context, e *Engine) { _, _ = e.Settle(ctx, "carts", "k") }, nil) // it gets no answer
		defer s.d.Cancel()
		require.True(t, s.d.engine.settling.includes("carts", "k"))

		carts, err := s.core().shared.store.table("carts")
		require.NoError(t, err)
		s.d.engine.settleBefore(t.Context(), carts, &replica.Write{Key: "k"})
		require.True(t, replica.IsAbsent(carts.partition("k").versions("k")))
	})
}
