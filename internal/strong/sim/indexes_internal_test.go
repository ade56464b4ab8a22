package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// alone runs a scenario with one node, which has the table t of the given type.
func alone(t *testing.T, kind kv.TableType, script func(context.Context, *scenario, *tables.Store)) {
	t.Helper()
	withNodes(t, []strong.Config{{}}, func(s *scenario) {
		s.bootstrap(t.Context(), shard.Rules{}, s.nodes[0])
		require.NoError(t, s.at(0).CreateTable(t.Context(), "t", kv.TableOptions{Type: kind}))
		script(t.Context(), s, s.at(0))
	})
}

// finishJob takes steps until no job is left, and returns the error of the given one.
func (s *scenario) finishJob(at *tables.Store, source functions.Source, j kv.Job) (err error) {
	s.t.Helper()
	for hasProgressed := true; hasProgressed; {
		hasProgressed, err = at.StepJobs(s.t.Context(), source)
		require.NoError(s.t, err)
	}
	jobs := s.info(at).Jobs
	j = jobs[slices.IndexFunc(jobs, func(other kv.Job) bool { return other.ID == j.ID })]
	require.NotEqual(s.t, kv.JobRunning, j.State)
	return j.Err()
}

func (s *scenario) info(at *tables.Store) kv.TableInfo {
	s.t.Helper()
	info, err := at.Table(s.t.Context(), "t")
	require.NoError(s.t, err)
	return info
}

// buildIndex adds an index to the table t, and returns the error of its build.
func (s *scenario) buildIndex(at *tables.Store, field string, isUnique bool) error {
	s.t.Helper()
	j, err := at.AddIndex(s.t.Context(), "t", kv.Index{Field: field, Unique: isUnique})
	require.NoError(s.t, err)
	return s.finishJob(at, goPlugin{}, j)
}

func setText(ctx context.Context, at *tables.Store, key, value string, opts ...kv.WriteOption) error {
	return at.Set(ctx, "t", key, []byte(value), kv.GatherOptions(opts...))
}

// keysBy returns the keys that an index of the table t yields.
func (s *scenario) keysBy(at *tables.Store, q kv.IndexQuery) (keys []string) {
	s.t.Helper()
	for e, err := range at.Scan(s.t.Context(), "t", kv.Query{Index: q, KeysOnly: true}) {
		require.NoError(s.t, err)
		keys = append(keys, e.Key)
	}
	return keys
}

// numbered returns n documents whose field x has distinct values, starting with first.
func numbered(first, n int) (values [][]byte) {
	for i := range n {
		values = append(values, fmt.Appendf(nil, `{"x":%d}`, first+i))
	}
	return values
}

func TestLargestIndexRowsFitInAllIndexes(t *testing.T) {
	t.Parallel()
	alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
		name, text, members := strings.Repeat("k", kv.MaxKeyBytes), strings.Repeat("\x00", 300), []string{}
		for i := range kv.MaxIndexes {
			require.NoError(t, s.buildIndex(at, strconv.Itoa(i), false))
			members = append(members, fmt.Sprintf(`"%d":"%s"`, i, strings.Repeat(`\u0000`, len(text))))
		}
		require.ErrorIs(t, errOf(at.AddIndex(ctx, "t", kv.Index{Field: "x"})), kv.ErrBadIndex)
		require.NoError(t, setText(ctx, at, name, "{"+strings.Join(members, ",")+"}", kv.WithTTL(kv.MaxTTL)))
		require.NoError(t, s.transformBy(at, keeping()))
		require.Equal(t, []string{name}, s.keysBy(at, kv.IndexQuery{Field: "7", Equal: text}))
		require.Empty(t, s.keysBy(at, kv.IndexQuery{Field: "7", Equal: text + "\x00"}))
		require.NoError(t, errOf(at.Delete(ctx, "t", []string{name}, kv.WriteOptions{})))
		require.Zero(t, s.info(at).Indexes[7].Rows)
	})
}

func TestKeyHasAtMostAThousandIndexRows(t *testing.T) {
	t.Parallel()
	alone(t, kv.Bag, func(ctx context.Context, s *scenario, at *tables.Store) {
		require.NoError(t, errOf(at.Put(ctx, "t", []kv.KV{{Key: "k", Values: numbered(0, kv.MaxIndexRows+1)}}, kv.WriteOptions{})))
		err := s.buildIndex(at, "x", false)
		require.ErrorIs(t, err, kv.ErrTxnTooLarge)
		require.ErrorContains(t, err, `key "k"`)

		require.NoError(t, errOf(at.Remove(ctx, "t", "k", []byte(`{"x":0}`), kv.WriteOptions{})))
		require.NoError(t, s.buildIndex(at, "x", false))
		require.ErrorIs(t, setText(ctx, at, "k", `{"x":0}`), kv.ErrTxnTooLarge)
		require.NoError(t, setText(ctx, at, "k", `{"x":1.0}`), "it shares a row")
		require.Equal(t, kv.MaxIndexRows, s.info(at).Indexes[0].Rows)
	})
}

func TestValuesOfAKeyOfABagAreBoundedTogether(t *testing.T) {
	t.Parallel()
	alone(t, kv.Bag, func(ctx context.Context, _ *scenario, at *tables.Store) {
		const overhead = 1 + 4 + 1 // the format, and the two lengths
		require.NoError(t, at.Set(ctx, "t", "k", make([]byte, kv.MaxValueBytes-overhead-1), kv.WriteOptions{}))
		require.ErrorIs(t, setText(ctx, at, "k", "ab"), kv.ErrValueTooLarge)
		require.NoError(t, setText(ctx, at, "k", "a"))
	})
}

func TestClearAndRestoreHaveMoreIndexRowsThanOneTransaction(t *testing.T) {
	t.Parallel()
	alone(t, kv.Bag, func(ctx context.Context, s *scenario, at *tables.Store) {
		const keys = shard.MaxKeys/kv.MaxIndexRows + 1
		for i := range keys {
			item := kv.KV{Key: strconv.Itoa(i), Values: numbered(i*kv.MaxIndexRows, kv.MaxIndexRows)}
			require.NoError(t, errOf(at.Put(ctx, "t", []kv.KV{item}, kv.WriteOptions{})))
		}
		require.NoError(t, s.buildIndex(at, "x", true))
		file := s.backUp(at)
		n, err := at.DeleteMatching(ctx, "t", kv.Pattern{Key: "*"})
		require.NoError(t, err)
		require.Equal(t, []int{keys, 0}, []int{n, s.info(at).Indexes[0].Rows})

		require.NoError(t, errOf(at.Restore(ctx, file, kv.RestoreOptions{Mode: kv.RestoreMerge})))
		require.Equal(t, keys*kv.MaxIndexRows, s.info(at).Indexes[0].Rows)
	})
}

func (s *scenario) backUp(at *tables.Store) *bytes.Buffer {
	s.t.Helper()
	var file bytes.Buffer
	backup, err := at.Backup(s.t.Context(), nil)
	require.NoError(s.t, err)
	defer backup.Close()
	to, err := archive.NewWriter(&file, archive.Head{HasIndexesOrBags: backup.HasIndexesOrBags()})
	require.NoError(s.t, err)
	require.NoError(s.t, errors.Join(backup.Write(s.t.Context(), to), to.Close()))
	return &file
}

func TestTableRemembersItsLastSixteenJobs(t *testing.T) {
	t.Parallel()
	alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
		for i := range 18 {
			require.NoError(t, errors.Join(s.buildIndex(at, strconv.Itoa(i), false), at.DropIndex(ctx, "t", strconv.Itoa(i))))
		}
		jobs := s.info(at).Jobs
		require.Len(t, jobs, 16)
		require.Equal(t, []string{"2", "17"}, []string{jobs[0].Field, jobs[15].Field})
	})
}

func TestIndexesBagsAndTransformsAreRefusedUntilEveryReplicaUnderstandsThem(t *testing.T) {
	t.Parallel()
	withNodes(t, []strong.Config{{}, {}, {Release: 2}}, func(s *scenario) {
		ctx, at := t.Context(), s.at(0)
		s.bootstrap(ctx, shard.Rules{}, s.nodes[0])
		require.NoError(t, at.CreateTable(ctx, "t", kv.TableOptions{}))
		uses := func() []error {
			return []error{
				at.CreateTable(ctx, "b", kv.TableOptions{Type: kv.Bag}),
				errOf(at.AddIndex(ctx, "t", kv.Index{Field: "x"})),
				errOf(at.Transform(ctx, keeping(), "b", kv.Transform{Plugin: "p"})),
			}
		}
		for _, err := range uses() {
			require.ErrorIs(t, err, kv.ErrOldMembers)
		}
		s.nodes[2].restartWith(shard.LatestRelease)
		s.requireLevel(shard.LatestRelease, s.nodes...)
		require.NoError(t, errors.Join(uses()...))
	})
}

func TestEachIsRefusedUntilEveryReplicaUnderstandsIt(t *testing.T) {
	t.Parallel()
	withNodes(t, []strong.Config{{}, {}, {Release: 4}}, func(s *scenario) {
		ctx, at, each := t.Context(), s.at(0), kv.Index{Field: "tags", Each: true}
		s.bootstrap(ctx, shard.Rules{}, s.nodes[0])
		require.NoError(t, at.CreateTable(ctx, "t", kv.TableOptions{}))
		require.NoError(t, errOf(at.AddIndex(ctx, "t", kv.Index{Field: "x"})))
		require.ErrorIs(t, errOf(at.AddIndex(ctx, "t", each)), kv.ErrOldMembers)
		s.nodes[2].restartWith(shard.LatestRelease)
		s.requireLevel(shard.LatestRelease, s.nodes...)
		require.NoError(t, errOf(at.AddIndex(ctx, "t", each)))
	})
}

// slowCommits is a node whose requests each take a while to leave.
type slowCommits struct{ *process }

func (c slowCommits) Call(ctx context.Context, call strong.Call) strong.Reply {
	if call.Request != nil {
		c.n.w.sleep(300 * ms)
	}
	return c.process.Call(ctx, call)
}

func TestBuildFinishesWhileKeysKeepExpiring(t *testing.T) {
	t.Parallel()
	alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
		const keys = 1200
		require.NoError(t, at.Transact(ctx, firstAttempt(), func(tx *tables.Tx) (err error) {
			for i, value := range numbered(0, keys) {
				err = errors.Join(err, tx.PutFor("t", strconv.Itoa(i), value, time.Duration(1+i)*20*ms))
			}
			return err
		}))
		require.NoError(t, s.buildIndex(tables.New(slowCommits{s.nodes[0].process}), "x", true))
		info := s.info(at)
		require.Equal(t, info.Keys, info.Indexes[0].Rows)
		require.InDelta(t, keys-100, info.Keys, 50, "keys have expired during each step, and none was repeated")
	})
}

// atTime is a node whose views show the keys as of a later time.
type atTime struct {
	*process
	time shard.Time
}

func (a atTime) Call(ctx context.Context, call strong.Call) strong.Reply {
	reply := a.process.Call(ctx, call)
	if reply.View != nil {
		reply.View = reply.View.AsOf(a.time)
	}
	return reply
}

func TestUniqueValueIsTakenExactlyUntilItsKeyExpires(t *testing.T) {
	t.Parallel()
	alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
		require.NoError(t, errors.Join(s.buildIndex(at, "x", true), setText(ctx, at, "old", `{"x":1}`, kv.WithTTL(time.Hour))))
		old, err := s.nodes[0].getLocally(ctx, firstUserTable.Key("old"))
		require.NoError(t, err)
		before, then := tables.New(atTime{s.nodes[0].process, old.Ends - 1}), tables.New(atTime{s.nodes[0].process, old.Ends})
		claim := func(tx *tables.Tx) error { return errors.Join(tx.Put("t", "new", []byte(`{"x":1}`)), errAborted) }

		require.Equal(t, []string{"old"}, s.keysBy(before, kv.IndexQuery{Field: "x", From: kv.Null{}}))
		require.ErrorIs(t, before.Transact(ctx, firstAttempt(), claim), kv.ErrDuplicate)
		require.Equal(t, 1, s.info(then).Indexes[0].Rows)
		require.Empty(t, s.keysBy(then, kv.IndexQuery{Field: "x", From: kv.Null{}}))
		require.EqualError(t, then.Transact(ctx, firstAttempt(), claim), errAborted.Error())
	})
}

func TestOneOfManyClientsGetsAUniqueValue(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		require.NoError(t, s.buildIndex(s.at(0), "x", true))
		var winners []string
		s.together(64, func(i int) {
			if err := setText(ctx, s.at(i), strconv.Itoa(i), `{"x":1}`); !errors.Is(err, kv.ErrDuplicate) {
				require.NoError(t, err)
				winners = append(winners, strconv.Itoa(i))
			}
		})
		require.Len(t, winners, 1)
		require.Equal(t, winners, s.keysBy(s.at(1), kv.IndexQuery{Field: "x", Equal: 1}))
	})
}

func TestDuplicateIsAnsweredAgainAfterTheValueHasBecomeFree(t *testing.T) {
	t.Parallel()
	alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
		require.NoError(t, errors.Join(setText(ctx, at, "a", `{"x":1}`), setText(ctx, at, "b", `{"x":1}`)))
		require.ErrorContains(t, s.buildIndex(at, "x", true), `keys "a" and "b" have the same x`)
		require.Empty(t, s.info(at).Indexes)

		require.NoError(t, errors.Join(setText(ctx, at, "b", `{"x":2}`), s.buildIndex(at, "x", true)))
		require.ErrorIs(t, setText(withKey(ctx, "first"), at, "c", `{"x":1}`), kv.ErrDuplicate)
		require.NoError(t, setText(ctx, at, "a", `{"x":3}`))
		require.ErrorIs(t, setText(withKey(ctx, "first"), at, "c", `{"x":1}`), kv.ErrDuplicate)
		require.NoError(t, setText(withKey(ctx, "second"), at, "c", `{"x":1}`))
	})
}

func TestWriterKeepsTheRowOfAnotherKeyDuringAUniqueBuild(t *testing.T) {
	t.Parallel()
	alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
		require.NoError(t, setText(ctx, at, "z", `{"x":1}`))
		fillers := make([]string, numFillers)
		for i := range fillers {
			fillers[i] = fmt.Sprint(fillerKeys, i)
		}
		s.fill("t", fillers...)
		j, err := at.AddIndex(ctx, "t", kv.Index{Field: "x", Unique: true})
		require.NoError(t, errors.Join(err, errOf(at.StepJobs(ctx, goPlugin{}))))
		require.NoError(t, setText(ctx, at, "a", `{"x":1}`), "the build has passed a, and has not reached z")
		require.NoError(t, errors.Join(setText(ctx, at, "z", `{"x":2}`), s.finishJob(at, goPlugin{}, j)))
		require.Equal(t, []string{"a", "z"}, s.keysBy(at, kv.IndexQuery{Field: "x", From: kv.Null{}}))
	})
}

func TestKeyWithTooManyIndexRowsCanBeDeletedBeforeTheBuildReachesIt(t *testing.T) {
	t.Parallel()
	alone(t, kv.Bag, func(ctx context.Context, s *scenario, at *tables.Store) {
		require.NoError(t, errOf(at.Put(ctx, "t", []kv.KV{{Key: "k", Values: numbered(0, shard.MaxKeys+1)}}, kv.WriteOptions{})))
		j, err := at.AddIndex(ctx, "t", kv.Index{Field: "x", Unique: true})
		require.NoError(t, err)
		require.NoError(t, errOf(at.Delete(ctx, "t", []string{"k"}, kv.WriteOptions{})))
		require.NoError(t, s.finishJob(at, goPlugin{}, j))
		require.Zero(t, s.info(at).Indexes[0].Rows)
	})
}

func TestBuildFinishesWhileKeysKeepBeingAppended(t *testing.T) {
	t.Parallel()
	for _, keysPerStep := range []int{1, 600} { // a step reads 500
		alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
			require.NoError(t, errOf(at.AddIndex(ctx, "t", kv.Index{Field: "x", Unique: true})))
			const steps = 3
			for step := range steps {
				var items []kv.KV
				for i, value := range numbered(step*keysPerStep, keysPerStep) {
					items = append(items, kv.KV{Key: fmt.Sprint(step, "/", i), Value: value})
				}
				require.NoError(t, errOf(at.Put(ctx, "t", items, kv.WriteOptions{})))
				require.NoError(t, errOf(at.StepJobs(ctx, goPlugin{})))
			}
			require.Len(t, s.keysBy(at, kv.IndexQuery{Field: "x", From: kv.Null{}}), steps*keysPerStep)
		})
	}
}

func TestMergeKeepsAnIndexThatWasRedefinedAfterTheBackup(t *testing.T) {
	t.Parallel()
	for _, isUnique := range []bool{false, true} {
		alone(t, kv.OrderedSet, func(ctx context.Context, s *scenario, at *tables.Store) {
			require.NoError(t, errors.Join(setText(ctx, at, "k", `{"x":1}`), s.buildIndex(at, "x", !isUnique)))
			file := s.backUp(at)
			require.NoError(t, errOf(at.Delete(ctx, "t", []string{"k"}, kv.WriteOptions{})))
			require.NoError(t, errors.Join(at.DropIndex(ctx, "t", "x"), s.buildIndex(at, "x", isUnique)))
			require.NoError(t, errOf(at.Restore(ctx, file, kv.RestoreOptions{Mode: kv.RestoreMerge})))
			require.Equal(t, isUnique, s.info(at).Indexes[0].Unique)
			require.Equal(t, []string{"k"}, s.keysBy(at, kv.IndexQuery{Field: "x", From: kv.Null{}}))
		})
	}
}
