package sim

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// watchPrevious watches the table p since a token. It collects each change as "KEY BEFORE>AFTER",
// with - for an absent key and ? for an omitted value, and each token.
func (s *scenario) watchPrevious(ctx context.Context, n *node, p kv.Pattern, since string) (seen, tokens *[]string) {
	changes, err := tables.New(n.process).WatchSince(ctx, "p", p, since)
	require.NoError(s.t, err)
	seen, tokens = new([]string), new([]string)
	s.spawn(func() {
		for c, err := range changes {
			if *tokens = append(*tokens, c.Token); err == nil && c.Mark == "" {
				*seen = append(*seen, describeChange(c))
			}
		}
	})
	s.sleep(500 * ms)
	return seen, tokens
}

func describeChange(c kv.Change) string {
	before, after := "not recorded", fmt.Sprintf("%.8s", c.Entry.Value)
	switch p := c.Previous; {
	case p == nil:
	case p.Absent:
		before = "-"
	case p.Omitted:
		before = "?"
	default:
		before = fmt.Sprintf("%.8s", p.Value)
	}
	if c.Deleted {
		after = "-"
	}
	return c.Entry.Key + " " + before + ">" + after
}

func withPreviousTable(t *testing.T, script func(context.Context, *scenario)) {
	t.Helper()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		require.NoError(t, s.at(0).CreateTable(ctx, "p", kv.TableOptions{WatchPrevious: true}))
		script(ctx, s)
	})
}

func errorOf[T any](_ T, err error) error { return err }

func TestEveryKindOfWriteRecordsThePreviousValue(t *testing.T) {
	t.Parallel()
	withPreviousTable(t, func(ctx context.Context, s *scenario) {
		seen, _ := s.watchPrevious(ctx, s.nodes[1], kv.Pattern{}, kv.SinceNow)
		ones, _ := s.watchPrevious(ctx, s.nodes[2], kv.Pattern{Key: "n", Value: "1"}, kv.SinceNow)
		at, plain := s.at(0), kv.WriteOptions{}
		require.NoError(t, errors.Join(at.Set(ctx, "p", "a", nil, plain), errorOf(at.Put(ctx, "p", []kv.KV{{Key: "a", Value: []byte("x")}}, plain))))
		s.together(3, func(int) { require.NoError(t, errorOf(at.Incr(ctx, "p", "n", 1, plain))) })
		require.NoError(t, errors.Join(
			at.Transact(ctx, strong.TxOptions{}, func(tx *tables.Tx) error {
				return errors.Join(tx.Put("p", "a", []byte("unseen")), tx.Delete("p", "a"), tx.Put("p", "b", []byte("y")), tx.Put("t", "b", nil))
			}),
			errorOf(at.Update(ctx, "p", "b", func(kv.Entry) ([]byte, error) { return []byte("z"), nil }, plain)),
			errorOf(at.Delete(ctx, "p", []string{"b", "never"}, plain)),
			errorOf(at.Expire(ctx, "p", "n", time.Second, plain)),
			errorOf(at.Incr(ctx, "p", "n", 1, plain)),
		))
		s.sleep(2 * time.Second)
		require.NoError(t, errors.Join(at.Set(ctx, "p", "n", []byte("1"), plain), errorOf(at.DeleteMatching(ctx, "p", kv.Pattern{Key: "*"}))))
		s.sleep(time.Second)
		require.Equal(t, []string{
			"a ->", "a >x", "n ->1", "n 1>2", "n 2>3", "a x>-", "b ->y", "b y>z", "b z>-", "n 3>3", "n 3>4", "n 4>-", "n ->1", "n 1>-",
		}, *seen)
		require.Equal(t, []string{"n ->1", "n 4>-", "n ->1", "n 1>-"}, *ones, "a pattern selects by the new value")
	})
}

func TestPreviousValuesSurviveASnapshotRestartsAndAnAlteration(t *testing.T) {
	t.Parallel()
	withPreviousTable(t, func(ctx context.Context, s *scenario) {
		_, tokens := s.watchPrevious(ctx, s.nodes[0], kv.Pattern{}, kv.SinceNow)
		require.NoError(t, s.at(0).AlterTable(ctx, "p", kv.TableOptions{TTL: "1m"}))
		require.NoError(t, errors.Join(s.at(0).Set(ctx, "p", "k", []byte("1"), kv.WriteOptions{}), s.at(0).Set(ctx, "p", "k", []byte("2"), kv.WriteOptions{})))
		late := s.addNode(strong.Config{})
		late.start()
		s.reseat(ctx, append(s.seats, shard.Seat{Address: late.core.Status().Address}))
		s.converge()
		for _, n := range s.nodes {
			n.crash()
			n.start()
		}
		s.sleep(time.Minute + 10*time.Second)
		seen, _ := s.watchPrevious(ctx, late, kv.Pattern{}, (*tokens)[0])
		require.Equal(t, []string{"k ->1", "k 1>2", "k 2>-"}, *seen)
	})
}

func TestClearKeepsThePreviousValuesThatOneTransactionOmits(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	withPreviousTable(t, func(ctx context.Context, s *scenario) {
		const valueBytes = 6 << 20
		at, keys := s.at(0), []string{"a", "b", "c"}
		deleted := func(remove func() error) []string {
			for _, k := range keys {
				require.NoError(t, at.Set(ctx, "p", k, fmt.Appendf(make([]byte, 0, valueBytes), "%8s", k)[:valueBytes], kv.WriteOptions{}))
			}
			seen, _ := s.watchPrevious(ctx, s.nodes[0], kv.Pattern{}, kv.SinceNow)
			require.NoError(t, remove())
			s.sleep(time.Second)
			return *seen
		}
		require.Equal(t, []string{"a        a>-", "b        b>-", "c ?>-"}, deleted(func() error { return errorOf(at.Delete(ctx, "p", keys, kv.WriteOptions{})) }))
		require.Equal(t, []string{"a        a>-", "b        b>-", "c        c>-"}, deleted(func() error { return errorOf(at.DeleteMatching(ctx, "p", kv.Pattern{Key: "*"})) }))
	})
}

func TestWatchPreviousIsRefusedUntilEveryReplicaUnderstandsIt(t *testing.T) {
	t.Parallel()
	withNodes(t, []strong.Config{{}, {}, {Release: 1}}, func(s *scenario) {
		ctx, options := t.Context(), kv.TableOptions{WatchPrevious: true}
		s.bootstrap(ctx, shard.Rules{}, s.nodes[0])
		s.converge()
		require.ErrorIs(t, s.at(0).CreateTable(ctx, "p", options), kv.ErrOldMembers)
		require.ErrorIs(t, errorOf(s.at(2).Table(ctx, "p")), kv.ErrNoTable)
		s.nodes[2].restartWith(2)
		require.NoError(t, s.at(0).CreateTable(ctx, "p", options), "it waits for the groups to raise their release")
	})
}

func TestHistoriesCheckPreviousValues(t *testing.T) {
	t.Parallel()
	w := newWorld(previousSeeds, nil)
	w.run(func() { newHistory(w, Options{Seed: previousSeeds, Nodes: 1, Faults: []Fault{}}).play(t.Context()) })
	require.NoError(t, w.err)
	require.Positive(t, w.counts["previous values watched"])
}
