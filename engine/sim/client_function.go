package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/kv"
)

// claims is the table on which clients call functions. Like seats, it stores a list of names at
// each key. It has no handler, so calls fail on siblings until an update has merged them.
const claims = "claims"

// callers are clients that call commands and queries. They work alongside the updaters, whose
// oracle also checks that each command's name is stored if and only if it should be.
type callers struct{ *updaters }

// hasCallers reports whether a history with updaters has callers too. It has its own random source,
// so that the other histories stay as they are.
func hasCallers(o Options) bool {
	return o.Functions || !o.Updates && rand.New(rand.NewPCG(o.Seed, 0x63616c6c)).Float64() >= 0.5
}

// call makes one random call.
func (c callers) call(n *node) {
	d := &update{tableKey: tableKey{claims, pick(c.w, keys())}, name: strconv.Itoa(len(c.updates))}
	_, isThere := n.driver.TableEpoch(claims)
	switch x := c.w.rand.Float64(); {
	case !n.driver.Ready() || n.paused:
	case !isThere:
		_ = n.create(claims, kv.TableOptions{Storage: c.w.storage()})
	case x < 0.04:
		c.do(n, d)
	case x < 0.25:
		c.query(n, d.tableKey)
	default:
		c.command(n, d, pick(c.w, []behavior{appends, appends, appends, keeps, refuses, traps}))
	}
}

// command calls a command and checks its answer. While there are no faults, even an answer that
// writes nothing must be based on every write that had been acknowledged when the call began.
func (c callers) command(n *node, d *update, b behavior) {
	isPerSite := n.isPerSite(d.table)
	earlier := slices.DeleteFunc(slices.Clone(c.updates), func(e *update) bool {
		return e.tableKey != d.tableKey || !e.isAcknowledged || e.site != n.site && isPerSite
	})
	c.updates = append(c.updates, d)
	r := c.homeCallOf(d)
	r.what = fmt.Sprint("command ", d.name, " that ", b, " ", d.tableKey)
	var seen string
	var isAnswered bool
	level, wereApart := pick(c.w, kv.AckLevels()), c.areApart()
	n.run(r, []string{d.key}, func(ctx context.Context, e *engine.Engine) error {
		result, err := e.CallCommand(ctx, b, d.table, kv.FunctionCall{Keys: []string{d.key}, Arg: []byte(d.name)}, kv.WriteOptions{Ack: level})
		seen, isAnswered = answerOf(result, err)
		return err
	}, func(err error) {
		names := strings.Fields(seen)
		missed := slices.IndexFunc(earlier, func(e *update) bool { return !slices.Contains(names, e.name) })
		switch {
		case !isAnswered:
			c.failed(n, d, err)
		case slices.Contains(names, d.name):
			c.w.fail("%s has run again on its own write", r.what)
		case missed >= 0 && c.isQuiet() && !wereApart && !c.areApart():
			c.w.fail("%s has seen %q, without the earlier %s", r.what, seen, earlier[missed].name)
		case d.isApplied != (b == appends) || !errors.Is(err, b.err()):
			c.w.fail("%s is applied: %v, and its client is told: %w", r.what, d.isApplied, err)
		case b == appends:
			c.w.counts[CountCommand]++
			c.told(n, d, seen, nil)
		default:
			c.w.counts[CountCommandWithoutWrite]++
		}
	})
}

// failed checks the error of a command whose function has not answered.
func (c callers) failed(n *node, d *update, err error) {
	if errors.Is(err, kv.ErrConflict) {
		if c.w.counts[CountCallOnSiblings]++; n.isPerSite(d.table) {
			return // two homes make siblings without any fault
		}
	}
	c.told(n, d, "", err)
}

// query calls a query, which must agree with a read at the same node.
func (c callers) query(n *node, at tableKey) {
	var result kv.FunctionResult
	_, err := n.driver.Call(func(ctx context.Context, e *engine.Engine) (err error) {
		result, err = e.CallQuery(ctx, keeps, at.table, kv.FunctionCall{Keys: []string{at.key}})
		return err
	}, nil)
	c.w.note("%s: query %v -> %q, %v", n.name, at, result.Reply, err)
	var want error
	entry := n.get(at)
	switch {
	case entry.Key == "":
		return // the node serves no reads now
	case !entry.Exists():
		want = kv.ErrNotFound
	case entry.State == kv.Kept:
		want = kv.ErrConflict
	}
	if c.w.counts[CountQuery]++; !errors.Is(err, want) || err == nil && string(result.Reply) != string(entry.Value) {
		c.w.fail("%s reads %s at %v, and a query answers %q: %w", n.name, describe(entry), at, result.Reply, err)
	}
}

// answerOf returns the value that a function has seen, if the call's result comes from it.
func answerOf(result kv.FunctionResult, err error) (seen string, isAnswered bool) {
	if failed, ok := errors.AsType[*kv.FunctionError](err); ok {
		return failed.Reason, true
	}
	return string(result.Reply), err == nil
}

// behavior is a function written in Go, and a source that has only that function. Its reply or
// reason is the value that it has seen.
type behavior string

// The behaviors.
const (
	appends behavior = "appends to"
	keeps   behavior = "keeps"
	refuses behavior = "refuses"
	traps   behavior = "traps on"
)

// Find implements functions.Source.
func (b behavior) Find(context.Context, string, functions.Kind) (functions.Function, error) {
	return b, nil
}

// SHA256 implements functions.Function.
func (b behavior) SHA256() string { return string(b) }

// Run implements functions.Function. The argument is the name to append.
func (b behavior) Run(_ context.Context, in functions.Input) (functions.Output, error) {
	seen := in.Records[0].Value
	out := functions.Output{Reply: seen, Writes: make([]functions.Write, 1)}
	switch b {
	case appends:
		out.Writes[0] = functions.Write{Action: functions.Set, Value: fmt.Appendf(nil, "%s %s", seen, in.Arg)}
	case refuses, traps:
		return functions.Output{}, &kv.FunctionError{Trapped: b == traps, Reason: string(seen)}
	case keeps:
	}
	return out, nil
}

// err returns the error that the function's callers get.
func (b behavior) err() error {
	return map[behavior]error{refuses: kv.ErrRefused, traps: kv.ErrTrapped}[b]
}
