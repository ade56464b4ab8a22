package sim

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// goPlugin is a plugin that is written in Go, and the source of its functions. Without run, it is
// not installed.
type goPlugin struct {
	hash string
	run  func(functions.Input) (functions.Output, error)
}

func (p goPlugin) SHA256() string { return p.hash }

func (p goPlugin) Find(context.Context, string, functions.Kind) (functions.Function, error) {
	if p.run == nil {
		return nil, kv.ErrNoPlugin
	}
	return p, nil
}

func (p goPlugin) Run(_ context.Context, in functions.Input) (functions.Output, error) {
	return p.run(in)
}

// stock adds its argument to the first key, and replies with the sum. It refuses to go below zero,
// and traps if the argument is not a number.
func stock() goPlugin {
	return goPlugin{"stock", func(in functions.Input) (functions.Output, error) {
		n, _ := strconv.Atoi(string(in.Records[0].Value))
		by, err := strconv.Atoi(string(in.Arg))
		switch {
		case err != nil:
			return functions.Output{}, &kv.FunctionError{Trapped: true, Reason: "unreachable", SHA256: "stock"}
		case n+by < 0:
			return functions.Output{}, &kv.FunctionError{Reason: "only " + strconv.Itoa(n), SHA256: "stock"}
		}
		out := functions.Output{Reply: []byte(strconv.Itoa(n + by)), Writes: make([]functions.Write, len(in.Records))}
		out.Writes[0] = functions.Write{Action: functions.Set, Value: out.Reply}
		return out, nil
	}}
}

// answering returns a plugin that always has the same output, and stores its input in seen.
func answering(seen *functions.Input, reply []byte, writes ...functions.Write) goPlugin {
	return goPlugin{"fixed", func(in functions.Input) (functions.Output, error) {
		*seen = in
		return functions.Output{Reply: reply, Writes: writes}, nil
	}}
}

func callOf(arg string, keys ...string) kv.FunctionCall {
	return kv.FunctionCall{Plugin: "p", Keys: keys, Arg: []byte(arg)}
}

// command calls a command on the table t, and returns its reply or the text of its error.
func command(ctx context.Context, at *tables.Store, p goPlugin, c kv.FunctionCall) string {
	result, err := at.CallCommand(ctx, p, "t", c, kv.WriteOptions{})
	if err != nil {
		return err.Error()
	}
	return string(result.Reply)
}

func refusalText(reason string) string { return (&kv.FunctionError{Reason: reason}).Error() }

func withKey(ctx context.Context, key string) context.Context {
	return kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: key})
}

func TestCommandsOfASeriesBuildOnEachOtherAndFailIndependently(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		node := &commits{process: s.leader().process}
		at, args := tables.New(node), []string{"1", "2", "-4", "x", "-3", "5"}
		answers, versions := make([]string, len(args)), make([]uint64, len(args))
		s.together(len(args), func(i int) {
			reported := kv.WithCallOptions(ctx, kv.CallOptions{Report: func(v kv.VersionInfo) { versions[i] = v.Version }})
			answers[i] = command(reported, at, stock(), callOf(args[i], "k"))
		})
		trap := &kv.FunctionError{Trapped: true, Reason: "unreachable"}
		require.Equal(t, []string{"1", "3", refusalText("only 3"), trap.Error(), "0", "5"}, answers)
		require.Equal(t, []int{1, 5}, node.sizes)
		require.IsIncreasing(t, versions)
		require.EqualValues(t, 5, s.count("k"))
	})
}

func TestCommandsShareACommitOnlyIfTheyNameTheSameKeys(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		node := &commits{process: s.leader().process}
		at, lists := tables.New(node), []string{"a,b", "a,b", "b,a", "c,d", "c,e", "c d"}
		s.together(len(lists), func(i int) {
			require.NoError(t, errOf(at.CallCommand(ctx, stock(), "t", callOf("1", strings.Split(lists[i], ",")...), kv.WriteOptions{})))
		})
		require.Equal(t, []int{1, 2}, slices.Compact(slices.Sorted(slices.Values(node.sizes))))
		require.Equal(t, []int64{2, 1, 2}, []int64{s.count("a"), s.count("b"), s.count("c")})
	})
}

func TestActionsOfACommandSetTheExpiry(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		require.NoError(t, s.at(0).AlterTable(ctx, "t", kv.TableOptions{TTL: "1h"}))
		keys := []string{"kept", "set", "deleted", "shortened", "persistent", "new"}
		for _, key := range keys[:5] {
			require.NoError(t, s.at(0).Set(ctx, "t", key, []byte("old"), kv.WriteOptions{TTL: new(10 * time.Minute)}))
		}
		var in functions.Input
		v := []byte("new")
		require.Equal(t, "done", command(ctx, s.at(1), answering(&in, []byte("done"),
			functions.Write{}, functions.Write{Action: functions.Set, Value: v}, functions.Write{Action: functions.Delete},
			functions.Write{Action: functions.SetWithTTL, Value: v, TTL: time.Minute},
			functions.Write{Action: functions.SetWithTTL, Value: v}, functions.Write{Action: functions.Set, Value: v},
		), callOf("", keys...)))
		require.Equal(t, functions.Record{Key: "new", IsAbsent: true}, in.Records[5])
		require.WithinDuration(t, time.Unix(0, int64(startTime)).Add(s.now), in.Now, time.Second)

		require.NoError(t, errOf(s.at(2).CallQuery(ctx, answering(&in, nil), "t", callOf("", keys...))))
		var found []string
		for _, r := range in.Records {
			found = append(found, string(r.Value)+" "+r.TTL.Round(time.Minute).String())
		}
		require.Equal(t, []string{"old 10m0s", "new 10m0s", " 0s", "new 1m0s", "new 0s", "new 1h0m0s"}, found)
	})
}

func TestAbsentKeysAreNotFoundOnlyOnceConfirmed(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		require.ErrorIs(t, errOf(s.at(0).CallQuery(ctx, stock(), "t", callOf("0", "k", "l"))), kv.ErrNotFound)
		at := tables.New(s.behind(func(leader *tables.Store) { require.NoError(t, errOf(putOne(ctx, leader, "10"))) }).process)
		local := kv.WithCallOptions(ctx, kv.CallOptions{Local: true})
		require.ErrorIs(t, errOf(at.CallQuery(local, stock(), "t", callOf("0", "k"))), kv.ErrNotFound)
		one, both := callOf("-1", "k"), callOf("-1", "k", "l")
		one.IfExists, both.IfExists = true, true
		require.Equal(t, "9", command(ctx, at, stock(), one))
		require.Equal(t, kv.ErrNotFound.Error(), command(ctx, at, stock(), both))
		result, err := at.CallQuery(ctx, stock(), "t", callOf("0", "k", "l"))
		require.NoError(t, err)
		require.Equal(t, kv.FunctionResult{Reply: []byte("9"), SHA256: "stock"}, result)
	})
}

func TestReceiptRepeatsTheAnswerAfterThePluginIsReplacedOrRemoved(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		for _, arg := range []string{"-1", "x", "1"} {
			call := func(p goPlugin, c kv.FunctionCall) (kv.FunctionResult, error) {
				return s.at(s.rand.IntN(3)).CallCommand(withKey(ctx, arg), p, "t", c, kv.WriteOptions{})
			}
			first, failure := call(stock(), callOf(arg, "k"))
			for _, p := range []goPlugin{answering(new(functions.Input), nil), {}} {
				result, err := call(p, callOf(arg, "k"))
				require.Equal(t, []any{first, failure}, []any{result, err})
			}
			pinned := callOf(arg, "k")
			pinned.Plugin = "p@1"
			for _, other := range []kv.FunctionCall{pinned, callOf("2", "k"), callOf(arg, "k", "l")} {
				require.ErrorIs(t, errOf(call(stock(), other)), kv.ErrBadTxn)
			}
			require.ErrorIs(t, errOf(s.at(0).Incr(withKey(ctx, arg), "t", "k", 1, kv.WriteOptions{})), kv.ErrBadTxn)
		}
		require.EqualValues(t, 1, s.count("k"))
		require.Equal(t, kv.ErrNoPlugin.Error(), command(withKey(ctx, "new"), s.at(0), goPlugin{}, callOf("1", "k")))
		require.Equal(t, "2", command(withKey(ctx, "new"), s.at(0), stock(), callOf("1", "k")))
	})
}

func TestCommandThatWritesTooMuchFailsAlone(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		large := functions.Write{Action: functions.Set, Value: make([]byte, 5<<20)}
		at, answers := s.at(0), make([]string, 4)
		plugins := []goPlugin{stock(), stock(), answering(new(functions.Input), nil, large, large), stock()}
		s.together(4, func(i int) { answers[i] = command(ctx, at, plugins[i], callOf("1", "k", "l")) })
		require.Equal(t, []string{"1", "2", kv.ErrTxnTooLarge.Error(), "3"}, answers)
	})
}

func TestWaitingArgumentsAreBoundedInBytes(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		at, c, p := s.at(0), callOf("", "k"), answering(new(functions.Input), nil)
		c.Arg = make([]byte, kv.MaxCallBytes-1024)
		for range 2 { // the second round finds the space free again
			overloaded := 0
			s.together(70, func(int) {
				if _, err := at.CallCommand(ctx, p, "t", c, kv.WriteOptions{}); err != nil {
					require.ErrorIs(t, err, kv.ErrOverloaded)
					overloaded++
				}
			})
			require.Equal(t, 6, overloaded)
		}
	})
}

// fullDisk is a node that admits requests as one with a full disk does.
type fullDisk struct{ *process }

func (f fullDisk) Call(ctx context.Context, call strong.Call) strong.Reply {
	if call.Request != nil && tables.AddsValues(call.Request) {
		return strong.Reply{Err: kv.ErrDiskFull}
	}
	return f.process.Call(ctx, call)
}

func TestFullDiskAdmitsOnlyCommandsThatStoreLittle(t *testing.T) {
	t.Parallel()
	withTable(t, 1, shard.Rules{}, func(ctx context.Context, s *scenario) {
		call := func(key string, replyBytes int, action functions.Action) error {
			p := answering(new(functions.Input), make([]byte, replyBytes), functions.Write{Action: action})
			return errOf(tables.New(fullDisk{s.nodes[0].process}).CallCommand(withKey(ctx, key), p, "t", callOf("", "k"), kv.WriteOptions{}))
		}
		require.ErrorIs(t, call("", 0, functions.Set), kv.ErrDiskFull)
		require.ErrorIs(t, call("a", kv.MaxCallBytes, functions.Keep), kv.ErrDiskFull)
		require.NoError(t, errors.Join(call("b", 100, functions.Delete), call("", kv.MaxCallBytes, functions.Delete)))
	})
}

func TestFullDiskRefusesOnlyThoseCallsOfASeriesThatStoreValues(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		require.NoError(t, errOf(putOne(ctx, s.at(0), "10")))
		s.converge()
		deletes := answering(new(functions.Input), []byte("deleted"), functions.Write{Action: functions.Delete})
		at, answers := tables.New(fullDisk{s.leader().process}), make([]string, 6)
		plugins, args := []goPlugin{deletes, stock(), stock(), deletes, stock(), stock()}, []string{"", "5", "-1", "", "5", "-1"}
		s.together(len(args), func(i int) { answers[i] = command(ctx, at, plugins[i], callOf(args[i], "k")) })
		full, refusal := kv.ErrDiskFull.Error(), refusalText("only 0")
		require.Equal(t, []string{"deleted", full, refusal, "deleted", full, refusal}, answers)
	})
}

// slowNode is a node whose functions take time. They cannot sleep, because they run with a mutex
// held, so they advance the clock that the tables see.
type slowNode struct {
	*commits
	spent time.Duration
}

func (n *slowNode) Now() time.Duration { return n.commits.Now() + n.spent }

func TestSeriesEndsAfterTenMillisecondsOfRunning(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		node := &slowNode{commits: &commits{process: s.leader().process}}
		at, slow := tables.New(node), goPlugin{run: func(in functions.Input) (functions.Output, error) {
			node.spent += 4 * ms
			return stock().run(in)
		}}
		s.together(8, func(i int) { require.Equal(t, strconv.Itoa(i+1), command(ctx, at, slow, callOf("1", "k"))) })
		require.Equal(t, []int{1, 3, 3, 1}, node.sizes)
	})
}

func TestCallThatTimesOutBehindSlowFunctionsIsOverloaded(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		node := &slowNode{commits: &commits{process: s.leader().process}}
		at, slow := tables.New(node), goPlugin{run: func(in functions.Input) (functions.Output, error) {
			node.spent += strong.DefaultTimeout / 10
			return stock().run(in)
		}}
		errs := make([]error, 12)
		s.together(len(errs), func(i int) {
			if i == 0 { // let the others arrive before the clock advances
				_, errs[i] = at.CallCommand(ctx, stock(), "t", callOf("1", "k"), kv.WriteOptions{})
			} else {
				_, errs[i] = at.CallCommand(ctx, slow, "t", callOf("1", "k"), kv.WriteOptions{})
			}
		})
		require.NoError(t, errs[1])
		require.ErrorIs(t, errs[len(errs)-1], kv.ErrOverloaded)
	})
}

func TestCallThatTimesOutWaitingToRunIsOverloaded(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		node := &slowNode{commits: &commits{process: s.leader().process}}
		waiting := goPlugin{run: func(functions.Input) (functions.Output, error) {
			node.spent += strong.DefaultTimeout
			return functions.Output{}, kv.ErrOverloaded
		}}
		_, err := tables.New(node).CallCommand(ctx, waiting, "t", callOf("1", "k"), kv.WriteOptions{})
		require.ErrorIs(t, err, kv.ErrOverloaded)
	})
}

func TestCallThatGivesUpAfterItCouldNotRunIsOverloaded(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		impatient, giveUp := context.WithCancel(ctx)
		defer giveUp()
		waiting := goPlugin{run: func(functions.Input) (functions.Output, error) {
			giveUp()
			return functions.Output{}, kv.ErrOverloaded
		}}
		at, errs := s.at(s.leader().index), make([]error, 3)
		plugins, contexts := []goPlugin{stock(), waiting, stock()}, []context.Context{ctx, impatient, ctx}
		s.together(len(errs), func(i int) {
			_, errs[i] = at.CallCommand(contexts[i], plugins[i], "t", callOf("1", "k"), kv.WriteOptions{})
		})
		require.ErrorIs(t, errs[1], kv.ErrOverloaded)
		require.ErrorIs(t, errs[1], context.Canceled)
		require.EqualValues(t, 2, s.count("k"))
	})
}

func TestCommandWhoseReplyIsTooLargeToKeepRunsOnce(t *testing.T) {
	t.Parallel()
	withSeries(t, 1, func(ctx context.Context, s *scenario) {
		call := func(key string, replyBytes int) error {
			p := answering(new(functions.Input), make([]byte, replyBytes), functions.Write{Action: functions.Set, Value: []byte("7")})
			return errOf(s.at(0).CallCommand(withKey(ctx, key), p, "t", callOf("", "k"), kv.WriteOptions{}))
		}
		const tooLarge = 65 << 20 // no module can reply this much, but it exceeds the budget in one call
		require.NoError(t, errors.Join(call("kept", kv.MaxCallBytes), call("large", tooLarge)))
		require.Equal(t, "8", command(ctx, s.at(0), stock(), callOf("1", "k")))
		require.NoError(t, call("kept", 0))
		require.ErrorIs(t, call("large", 0), kv.ErrNotAcknowledged)
		require.EqualValues(t, 8, s.count("k"))
	})
}
