package plugins

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/meter"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/abi"
)

// functionState is what a module needs to run its functions. They share no instance with the
// handler, so they can neither make it wait nor change its verdicts. The pools are empty until the
// first call.
type functionState struct {
	// commandErr and queryErr say why the function cannot be called, or are nil.
	commandErr, queryErr error
	pool                 *pool
	// reused holds the instances that are not reset between calls. It is nil with ResetStrict.
	reused *reused
	// isImpure means that a function was found to depend on earlier calls, so reused is not used
	// any more.
	isImpure atomic.Bool
}

func newFunctionState(info *meter.Info, l Limits, c Config) *functionState {
	s := &functionState{
		commandErr: checkFunction(info, abi.ExportCommand, "i:i"),
		queryErr:   checkFunction(info, abi.ExportQuery, "i:i"),
		pool:       newPool(c.Workers),
	}
	if l.Reset == ResetNone {
		s.reused = &reused{pool: newPool(c.Workers), random: c.Random}
	}
	return s
}

// close waits for running calls and closes the instances.
func (s *functionState) close(ctx context.Context) error {
	var err error
	if s.reused != nil {
		err = s.reused.pool.close(ctx)
	}
	return errors.Join(err, s.pool.close(ctx))
}

// Exports returns nil if the module has the function, and otherwise ErrExport or ErrSignature. Load
// does not check this, because a handler may use the names "command" and "query" for anything.
func (m *Module) Exports(kind functions.Kind) error {
	switch kind {
	case functions.Command:
		return m.functions.commandErr
	case functions.Query:
		return m.functions.queryErr
	default:
		return fmt.Errorf("%w: %q is neither command nor query", ErrExport, kind)
	}
}

// Call runs a function once. ctx applies only to the wait for a free instance; a running call is
// bounded by fuel. The input, including its Seed, is passed as it is, and is not retained.
//
// Errors: a *kv.FunctionError if the function refused, a *Trap if it was aborted or its input or
// answer was invalid or too large, ErrHost if this node cannot run it now, and those of Exports.
// The output's Fuel is set after a refusal or a trap too.
func (m *Module) Call(ctx context.Context, kind functions.Kind, in functions.Input) (functions.Output, error) {
	if err := m.Exports(kind); err != nil {
		return functions.Output{}, err
	}
	var few [4]abi.Record // most calls need no allocation for their records
	frame := functionFrame(&in, few[:0])
	size := frame.Size()
	if size > m.limits.FrameBytes {
		return functions.Output{}, &Trap{Reason: fmt.Sprintf("the argument and values take %d bytes, at most %d are allowed", size, m.limits.FrameBytes)}
	}
	if s := m.functions; s.reused != nil && size <= abi.InitialFrameBytes && !s.isImpure.Load() {
		return m.callReused(ctx, kind, &frame)
	}
	return m.callPristine(ctx, kind, &frame)
}

// functionFrame converts an input. It appends the frame's records to records.
func functionFrame(in *functions.Input, records []abi.Record) abi.FunctionFrame {
	records = slices.Grow(records, len(in.Records))
	for _, r := range in.Records {
		record := abi.Record{Key: []byte(r.Key), IsAbsent: r.IsAbsent}
		if !r.IsAbsent {
			record.Value, record.TTL = r.Value, ttlMillis(r.TTL)
		}
		records = append(records, record)
	}
	return abi.FunctionFrame{Arg: in.Arg, Now: uint64(max(in.Now.UnixMilli(), 0)), Seed: in.Seed, Records: records}
}

// ttlMillis rounds the time left up, so that a key about to expire does not look permanent. The
// result is always a time to live that the function may write back.
func ttlMillis(left time.Duration) uint64 {
	if left == 0 {
		return 0
	}
	return uint64((min(max(left, kv.MinTTL), kv.MaxTTL) + time.Millisecond - 1) / time.Millisecond)
}

// FunctionDoubt returns an error if a function of a module with ResetNone has been found to depend
// on earlier calls, as Doubt does for the handler. The functions and the handler fall back to
// ResetStrict independently.
func (m *Module) FunctionDoubt() error {
	if m.functions.isImpure.Load() {
		return errImpureFunction
	}
	return nil
}

// callPristine runs a function in the state after initialisation.
func (m *Module) callPristine(ctx context.Context, kind functions.Kind, f *abi.FunctionFrame) (functions.Output, error) {
	i, err := m.take(ctx, m.functions.pool, 0)
	if err != nil {
		return functions.Output{}, err
	}
	out, err := m.run(i, kind, f)
	m.release(i, m.functions.pool, trapOnly(err))
	return out, err
}

// callReused is resolveReused for functions. It ignores differences in fuel, because no other node
// has to reach the same result.
func (m *Module) callReused(ctx context.Context, kind functions.Kind, f *abi.FunctionFrame) (functions.Output, error) {
	s := m.functions
	i, err := m.take(ctx, s.reused.pool, 0)
	if err != nil {
		return functions.Output{}, err
	}
	out, err := m.run(i, kind, f)
	if sample := m.releaseReused(i, s.reused, trapOnly(err)); (sample || err != nil) && !errors.Is(err, ErrHost) {
		got, gotErr := out, err
		out, err = m.callPristine(ctx, kind, f)
		if !errors.Is(err, ErrHost) && !sameAnswer(got, gotErr, out, err) && !s.isImpure.Swap(true) {
			m.throttle.logger.Warn("function depends on earlier calls, so its instances are reset from now on", "function", kind)
		}
	}
	if s.isImpure.Load() {
		m.dropReused(s.reused, s.pool)
	}
	return out, err
}

// trapOnly returns err, or nil if err is a function's refusal, which leaves the instance usable.
func trapOnly(err error) error {
	if _, isRefusal := errors.AsType[*kv.FunctionError](err); isRefusal {
		return nil
	}
	return err
}

// sameAnswer reports whether two runs ended alike, apart from their fuel.
func sameAnswer(a functions.Output, errA error, b functions.Output, errB error) bool {
	if errA != nil || errB != nil {
		return errA != nil && errB != nil && errA.Error() == errB.Error()
	}
	return bytes.Equal(a.Reply, b.Reply) && slices.EqualFunc(a.Writes, b.Writes, func(v, w functions.Write) bool {
		return v.Action == w.Action && v.TTL == w.TTL && bytes.Equal(v.Value, w.Value)
	})
}

// run calls a function on an instance. The output does not alias guest memory.
func (m *Module) run(i *instance, kind functions.Kind, f *abi.FunctionFrame) (functions.Output, error) {
	i.grant(&m.limits, 0) // functions have no limits per byte
	addr, status, err := i.callFunction(kind, f)
	out := functions.Output{Fuel: i.used()}
	if err != nil {
		return out, err
	}
	reply, err := abi.DecodeReply(i.bytes(), addr, status)
	switch {
	case err != nil:
		return out, &Trap{Reason: "malformed answer: " + err.Error(), Fuel: out.Fuel}
	case status < abi.StatusDone:
		return out, &kv.FunctionError{Reason: message(reply), SHA256: m.info.SHA256}
	case len(reply) > kv.MaxCallBytes:
		return out, &Trap{Reason: fmt.Sprintf("the reply has %d bytes, at most %d are allowed", len(reply), kv.MaxCallBytes), Fuel: out.Fuel}
	}
	writes, reason := m.limits.readWrites(i.bytes(), addr, kind, len(f.Records))
	if reason != "" {
		return out, &Trap{Reason: reason, Fuel: out.Fuel}
	}
	out.Reply, out.Writes = bytes.Clone(reply), writes
	return out, nil
}

// callFunction writes the frame into the instance's memory and calls the export. Its error is a
// *Trap or ErrHost.
func (i *instance) callFunction(kind functions.Kind, f *abi.FunctionFrame) (addr uint32, status abi.Status, err error) {
	size := f.Size()
	if addr, err = i.frameBuffer(size); err != nil {
		return 0, 0, err
	}
	if addr == 0 {
		reason := fmt.Sprintf("the argument and values take %d bytes, which do not fit in the plugin's memory: install it with a larger --memory-bytes", size)
		return 0, 0, &Trap{Reason: reason, Fuel: i.used()}
	}
	f.Encode(i.bytes()[addr:], addr)
	export := &i.command
	if kind == functions.Query {
		export = &i.query
	}
	if *export == nil {
		*export = i.module.ExportedFunction(string(kind))
	}
	i.now = f.Now
	i.random = i.pristine.random + f.Seed
	result, err := i.call(*export, addr)
	return addr, abi.Status(result), err
}

// readWrites copies the writes of n records out of guest memory, or says why they are invalid. The
// limit applies to the sum of the values, because all records may point to the same bytes.
func (l *Limits) readWrites(memory []byte, frame uint32, kind functions.Kind, n int) (writes []functions.Write, reason string) {
	writes = make([]functions.Write, n)
	total, limit := uint64(0), min(l.OutputBytes, kv.MaxValueBytes)
	for index := range writes {
		w, err := abi.DecodeWrite(memory, frame, index)
		total += uint64(len(w.Value))
		switch {
		case err != nil:
			return nil, fmt.Sprintf("malformed answer for the key at index %d: %v", index, err)
		case w.Action != abi.ActionKeep && kind == functions.Query:
			return nil, fmt.Sprintf("a query changed the key at index %d, which only a command may do", index)
		case total > limit:
			return nil, fmt.Sprintf("the written values have %d bytes or more, at most %d are allowed", total, limit)
		}
		writes[index] = functions.Write{Action: functions.Action(w.Action), TTL: time.Duration(w.TTL) * time.Millisecond}
		if w.Action == abi.ActionSet || w.Action == abi.ActionSetWithTTL {
			writes[index].Value = append([]byte{}, w.Value...)
		}
	}
	return writes, ""
}
