package sim

// The workload for function calls.
//
// Calls go through package tables, whose internal tables have the numbers that the other workloads
// use for their keys. So each history has a second part for them, with a new cluster and the same
// kinds of fault. Only the plugin is simulated: its functions are written in Go.
//
// Every value is a list of call IDs. A command appends its ID to all of its keys, or refuses, traps
// or only replies, depending on what it finds. Each answer repeats the values that the function
// saw, so the final lists show where every call belongs (functions_check.go). Commands come in
// bursts, so that they share commits, and compete with conditional puts and with transactions that
// lock their keys.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

const (
	listTable = "lists"
	// minAnswers is the number of calls that get an answer in a history.
	minAnswers = 200
	// callsPerKeySet is how many calls use the same keys. New keys keep the lists short, and give
	// calls a chance to find them absent.
	callsPerKeySet = 40
	numCallers     = 6
	// callCounts is the prefix of this workload's counters in a Report.
	callCounts = "function calls"
)

// callers is the clients of the workload.
type callers struct {
	*history
	log callLog
}

// playCalls bootstraps a cluster, calls functions while faults are injected, and checks the answers.
func (h *history) playCalls(ctx context.Context) {
	w, cs := h.w, &callers{history: h}
	h.injector.setFaultRates()
	actors := []*actor{w.spawn(h.injector.run)}
	h.operator.bootstrap(ctx, shard.Rules{SessionLife: pick(w, 1500*ms, 0)}, pick(w, w.nodes...))
	w.within(timeLimit, func() bool { return cs.host().store.CreateTable(ctx, listTable, kv.TableOptions{}) == nil })
	actors = append(actors, w.spawn(func() { h.operator.work(ctx, &h.injector) }))
	for range numCallers {
		actors = append(actors, h.repeat(func() { cs.burst(ctx) }))
	}
	w.within(timeLimit, func() bool { return w.counts[callCounts] >= minAnswers })
	h.injector.end()
	w.join(actors...)
	var final []kv.Entry
	var err error
	if !w.within(2*convergeTimeout, func() bool {
		final, err = cs.host().store.GetMany(ctx, listTable, cs.log.keys())
		return err == nil
	}) {
		w.fail("read the lists after all faults: %w", err)
	}
	if err := cs.log.check(final); err != nil {
		w.fail("%w", err)
	}
}

// host returns the host of a random member.
func (h *history) host() *host {
	p := h.operator.member().process
	if h.hosts[p] == nil {
		at := &host{impatient: impatient{p}, timeout: pick(h.w, 100*ms, 500*ms, time.Second)}
		at.store, h.hosts[p] = tables.New(at), at
	}
	return h.hosts[p]
}

// burst makes a few concurrent calls on the same keys, on one node.
func (cs *callers) burst(ctx context.Context) {
	w, at := cs.w, cs.host()
	var keys []string
	for _, name := range pick(w, "a", "a", "ab", "ba", "bc") {
		keys = append(keys, fmt.Sprintf("%c%d", name, len(cs.log.calls)/callsPerKeySet))
	}
	var actors []*actor
	for range 1 + w.rand.IntN(6) {
		do := pick(w, cs.command, cs.command, cs.command, cs.command, cs.commandAndPut, cs.retry, cs.retry, pick(w, cs.query, cs.query, cs.lock))
		actors = append(actors, w.spawn(func() { do(ctx, at, keys) }))
	}
	w.join(actors...)
	w.sleep(w.upTo(100 * ms))
}

func (cs *callers) command(ctx context.Context, at *host, keys []string) {
	c := cs.log.begin(keys, cs.w.nextSeq())
	c.isIdempotent, c.ifExists = cs.w.chance(0.5), cs.w.chance(0.2)
	cs.send(ctx, at, c)
}

// retry sends one of the latest commands with an idempotency key again. It may still be in flight.
func (cs *callers) retry(ctx context.Context, at *host, _ []string) {
	calls := cs.log.calls
	if i := len(calls) - 1 - cs.w.rand.IntN(pick(cs.w, 2, 10, 30)); i >= 0 && calls[i].isIdempotent {
		cs.send(ctx, at, calls[i])
	}
}

func (cs *callers) send(ctx context.Context, at *host, c *listCall) {
	var a answer
	hadAnswer := c.ended != 0
	result, err := at.store.CallCommand(c.context(ctx, &a), at, listTable, c.request(), kv.WriteOptions{})
	if hadAnswer && errors.Is(err, kv.ErrNoPlugin) {
		cs.w.fail("the retry of call %d got, instead of its receipt: %w", c.id, err)
	}
	cs.end(c, &a, a.parse(result, err))
}

func (cs *callers) query(ctx context.Context, at *host, keys []string) {
	var a answer
	c := cs.log.begin(keys, cs.w.nextSeq())
	result, err := at.store.CallQuery(c.context(ctx, &a), at, listTable, c.request())
	cs.end(c, &a, a.parse(result, err))
}

// commandAndPut uses the version of a command as the condition of a put, which appends to the value
// that the command wrote.
func (cs *callers) commandAndPut(ctx context.Context, at *host, keys []string) {
	first := cs.log.begin(keys, cs.w.nextSeq())
	if cs.send(ctx, at, first); first.kind != appended {
		return
	}
	c := cs.log.begin(keys[:1], cs.w.nextSeq())
	a := answer{kind: appended, caller: c.id, saw: []string{appendID(first.saw[0], first.id)}}
	condition := kv.WriteOptions{Context: strconv.FormatUint(first.version, 10)}
	cs.end(c, &a, at.store.Set(c.context(ctx, &a), listTable, keys[0], []byte(appendID(a.saw[0], c.id)), condition))
}

// lock appends to a key in a transaction that keeps it locked for a while.
func (cs *callers) lock(ctx context.Context, at *host, keys []string) {
	c := cs.log.begin(keys[:1], cs.w.nextSeq())
	a := answer{kind: appended, caller: c.id}
	cs.end(c, &a, at.store.Transact(c.context(ctx, &a), strong.TxOptions{}, func(tx *tables.Tx) error {
		if err := tx.Lock(listTable, keys[0]); err != nil {
			return err
		}
		cs.w.sleep(cs.w.upTo(50 * ms))
		e, _ := tx.Get(listTable, keys[0]) // any error but ErrNotFound aborts the transaction
		a.saw = []string{string(e.Value)}
		return tx.Put(listTable, keys[0], []byte(appendID(a.saw[0], c.id)))
	}))
}

// end records the result of one attempt of a call.
func (cs *callers) end(c *listCall, a *answer, err error) {
	w := cs.w
	w.tracef("call %d on %v: %+v, error %v", c.id, c.keys, *a, err)
	switch {
	case errors.Is(err, kv.ErrOutcomeUnknown):
		c.isUnknown = true
		w.counts[callCounts+" of unknown outcome"]++
	case errors.Is(err, kv.ErrNoPlugin), errors.Is(err, kv.ErrOverloaded):
	case err != nil:
		cs.expect(err)
	case c.ended == 0:
		c.answer, c.ended = *a, w.nextSeq()
		w.counts[callCounts]++
		w.counts[callCounts+" that "+string(a.kind)]++
	case !c.equals(a):
		w.fail("call %d has an idempotency key, and was answered with %+v and with %+v", c.id, c.answer, *a)
	default:
		w.counts[callCounts+" answered again"]++
	}
}

// context returns the context for one attempt of a call. The attempt's version is stored in the
// given answer.
func (c *listCall) context(ctx context.Context, a *answer) context.Context {
	o := kv.CallOptions{Report: func(v kv.VersionInfo) { a.version = v.Version }}
	if c.isIdempotent {
		o.IdempotencyKey = strconv.Itoa(c.id)
	}
	return kv.WithCallOptions(ctx, o)
}

func (c *listCall) request() kv.FunctionCall {
	return kv.FunctionCall{Plugin: "lists", Keys: c.keys, Arg: []byte(strconv.Itoa(c.id)), IfExists: c.ifExists}
}

// parse fills in the answer from the result of a call. A refusal, a trap and an absent key count as
// answers. Any other error is returned.
func (a *answer) parse(result kv.FunctionResult, err error) error {
	text := string(result.Reply)
	a.module = result.SHA256
	failure, isFailure := errors.AsType[*kv.FunctionError](err)
	switch {
	case isFailure:
		text, a.module = failure.Reason, failure.SHA256
	case errors.Is(err, kv.ErrNotFound):
		a.kind = foundNothing
		return nil
	case err != nil:
		return err
	}
	fields := strings.Split(text, "|")
	if len(fields) < 3 || isFailure != (fields[0] == string(refused) || fields[0] == string(trapped)) ||
		errors.Is(err, kv.ErrTrapped) != (fields[0] == string(trapped)) {
		return fmt.Errorf("%q (an error: %t), which no function has answered", text, isFailure)
	}
	a.kind, a.saw = answerKind(fields[0]), fields[2:]
	a.caller, err = strconv.Atoi(fields[1])
	return err
}

// host is a process as package tables sees it, and the source of its functions.
type host struct {
	impatient
	store   *tables.Store
	timeout time.Duration
	// spent is how long functions have run. They cannot sleep, because they run with a mutex held,
	// so they advance the clock instead.
	spent time.Duration
}

// Now implements strong.Caller.
func (h *host) Now() time.Duration { return h.process.Now() + h.spent }

// Call implements strong.Caller.
func (h *host) Call(ctx context.Context, call strong.Call) strong.Reply {
	return timeoutCaller{h.process, h.timeout}.Call(ctx, call)
}

// Find implements functions.Source. The plugin is constantly being replaced and removed.
func (h *host) Find(_ context.Context, _ string, kind functions.Kind) (functions.Function, error) {
	if h.n.w.chance(0.05) {
		return nil, kv.ErrNoPlugin
	}
	return listFunction{h, kind, pick(h.n.w, "old", "new")}, nil
}

// listFunction is the command or the query of the workload's plugin.
type listFunction struct {
	host   *host
	kind   functions.Kind
	module string
}

// SHA256 implements functions.Function.
func (f listFunction) SHA256() string { return f.module }

// Run implements functions.Function. It returns its writes even with an error, which must discard
// them.
func (f listFunction) Run(_ context.Context, in functions.Input) (functions.Output, error) {
	w := f.host.n.w
	f.host.spent += pick(w, 0, 0, 0, ms, 9*ms)
	id, _ := strconv.Atoi(string(in.Arg)) // see request
	kind := replied
	if f.kind == functions.Command {
		kinds := append(slices.Repeat([]answerKind{appended}, 5), refused, trapped, replied)
		kind = kinds[(id+strings.Count(string(in.Records[0].Value), ","))%len(kinds)]
	}
	out := functions.Output{Reply: fmt.Appendf(nil, "%s|%d", kind, id), Writes: make([]functions.Write, len(in.Records))}
	for i, r := range in.Records {
		if out.Reply = fmt.Appendf(out.Reply, "|%s", r.Value); kind != replied {
			out.Writes[i] = functions.Write{Action: functions.Set, Value: []byte(appendID(string(r.Value), id))}
		}
	}
	switch {
	case w.chance(0.02):
		return out, kv.ErrOverloaded
	case kind == refused || kind == trapped:
		return out, &kv.FunctionError{Trapped: kind == trapped, Reason: string(out.Reply), SHA256: f.module}
	}
	return out, nil
}
