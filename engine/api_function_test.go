package engine_test

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/kv"
)

// goFunction is a function of one key, and a source that has only that function. It replies with
// the value that it has seen.
type goFunction func(functions.Record) (functions.Write, error)

func (f goFunction) Find(context.Context, string, functions.Kind) (functions.Function, error) {
	return f, nil
}

func (goFunction) SHA256() string { return "go" }

func (f goFunction) Run(_ context.Context, in functions.Input) (functions.Output, error) {
	w, err := f(in.Records[0])
	return functions.Output{Reply: in.Records[0].Value, Writes: []functions.Write{w}}, err
}

func writing(w functions.Write) goFunction {
	return func(functions.Record) (functions.Write, error) { return w, nil }
}

func setting(value string) goFunction {
	return writing(functions.Write{Action: functions.Set, Value: []byte(value)})
}

func command(t *testing.T, n *enginetest.Node, key string, f goFunction) (reply string, err error) {
	t.Helper()
	result, err := n.CallCommand(t.Context(), f, "carts", kv.FunctionCall{Keys: []string{key}}, kv.WriteOptions{})
	return string(result.Reply), err
}

func query(t *testing.T, n *enginetest.Node, key string) (reply string, err error) {
	t.Helper()
	result, err := n.CallQuery(t.Context(), writing(functions.Write{}), "carts", kv.FunctionCall{Keys: []string{key}})
	return string(result.Reply), err
}

func TestCommandsAtAllNodesSellExactlyTheStock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		put(t, c.Node("a"), "carts", "k", "40")
		c.Net().SetFaults(bus.Faults{Delay: time.Millisecond, Jitter: time.Millisecond})
		var runs, sold atomic.Int64
		takeOne := func(r functions.Record) (functions.Write, error) {
			runs.Add(1)
			left, err := strconv.Atoi(string(r.Value))
			if left == 0 {
				return functions.Write{}, &kv.FunctionError{Reason: "sold out"}
			}
			return functions.Write{Action: functions.Set, Value: []byte(strconv.Itoa(left - 1))}, err
		}
		require.NoError(t, errors.Join(together(c, 64, func(_ int, n *enginetest.Node) error {
			_, err := command(t, n, "k", takeOne)
			if errors.Is(err, kv.ErrRefused) {
				return nil
			}
			sold.Add(1)
			return err
		})...))
		everywhere(t, c, "k", "0")
		require.EqualValues(t, 40, sold.Load())
		require.EqualValues(t, 64, runs.Load(), "no function has to run twice")
	})
}

func TestCommandSeesTheHomesValueAndQueryTheLocalOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		key, b := homedAt(t, c, "a"), c.Node("b")
		put(t, b, "carts", key, "old")
		c.Net().SetFaults(bus.Faults{Delay: 100 * time.Millisecond})
		put(t, c.Node("a"), "carts", key, "new", kv.WithAck(kv.AckLocal))
		reply, err := query(t, b, key)
		require.NoError(t, err)
		require.Equal(t, "old", reply)
		_, err = command(t, b, key, func(r functions.Record) (functions.Write, error) {
			return functions.Write{}, &kv.FunctionError{Reason: string(r.Value)}
		})
		require.Equal(t, &kv.FunctionError{Reason: "new"}, err)
	})
}

func TestCommandDecidesTheExpiryOfItsKey(t *testing.T) {
	for _, local := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			a := openWith(t, kv.TableOptions{TTL: "1h", Local: local}).Node("a")
			for i, step := range []struct {
				write functions.Write
				seen  functions.Record
			}{
				{functions.Write{Action: functions.Set}, functions.Record{IsAbsent: true}},
				{functions.Write{Action: functions.Set}, functions.Record{TTL: time.Hour - time.Second}},
				{functions.Write{Action: functions.SetWithTTL, TTL: time.Minute}, functions.Record{TTL: time.Hour - 2*time.Second}},
				{functions.Write{Action: functions.Keep}, functions.Record{TTL: time.Minute - time.Second}},
				{functions.Write{Action: functions.SetWithTTL}, functions.Record{TTL: time.Minute - 2*time.Second}},
				{functions.Write{Action: functions.Set}, functions.Record{}},
				{functions.Write{Action: functions.Delete}, functions.Record{}},
				{functions.Write{Action: functions.SetWithTTL, TTL: time.Millisecond}, functions.Record{IsAbsent: true}},
				{functions.Write{Action: functions.Keep}, functions.Record{IsAbsent: true}},
			} {
				_, err := command(t, a, "k", func(r functions.Record) (functions.Write, error) {
					require.Equal(t, step.seen.IsAbsent, r.IsAbsent, "step %d", i)
					require.Equal(t, step.seen.TTL, r.TTL, "step %d", i)
					return step.write, nil
				})
				require.NoError(t, err)
				<-time.After(time.Second)
			}
		})
	}
}

func TestCallsFailOnSiblingsUntilTheyAreResolved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{})
		part(t, c, "v")
		for _, name := range []string{"a", "b"} {
			_, err := command(t, c.Node(name), "k", setting(name))
			require.NoError(t, err)
			c.Pass(time.Second)
		}
		c.Converge()
		a := c.Node("a")
		_, commandErr := command(t, a, "k", setting("lost"))
		_, queryErr := query(t, a, "k")
		for _, err := range []error{commandErr, queryErr} {
			require.ErrorIs(t, err, kv.ErrConflict)
			require.ErrorContains(t, err, "kvnode conflict resolve "+get(t, a, "k").Conflict)
		}
		require.Len(t, get(t, a, "k").Siblings, 2)

		_, err := a.AlterTable(t.Context(), "carts", kv.TableOptions{Unresolved: kv.LWW})
		require.NoError(t, err)
		reply, err := command(t, a, "k", setting("c"))
		require.NoError(t, err)
		require.Equal(t, "b", reply)
		require.Len(t, get(t, c.Node("c"), "k").Siblings, 1)
	})
}

func TestCallsThatAreRefusedBeforeTheFunctionRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openWith(t, kv.TableOptions{}).Node("a")
		before := digest(t, a)
		for _, c := range []struct {
			table string
			keys  []string
			want  error
		}{
			{"carts", []string{"absent"}, kv.ErrNotFound},
			{"carts", []string{"k", "l"}, kv.ErrUnsupported},
			{"none", []string{"k", "l"}, kv.ErrNoTable},
		} {
			_, err := a.CallCommand(t.Context(), setting("v"), c.table, kv.FunctionCall{Keys: c.keys, IfExists: true}, kv.WriteOptions{})
			require.ErrorIs(t, err, c.want)
			_, err = a.CallQuery(t.Context(), setting("v"), c.table, kv.FunctionCall{Keys: c.keys})
			require.ErrorIs(t, err, c.want)
		}
		require.Equal(t, before, digest(t, a))
	})
}

func TestQueryFailsOnSiblingsEvenIfTheLatestIsADelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openWith(t, kv.TableOptions{Deletes: kv.VisibleDeletes})
		part(t, c, "v")
		_, err := command(t, c.Node("a"), "k", setting("a"))
		require.NoError(t, err)
		c.Pass(time.Second)
		_, err = command(t, c.Node("b"), "k", writing(functions.Write{Action: functions.Delete}))
		require.NoError(t, err)
		c.Converge()
		_, err = query(t, c.Node("a"), "k")
		require.ErrorIs(t, err, kv.ErrConflict)
	})
}
