package gauge

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/internal/plugintools/fixture"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/abi"
)

// workload holds the inputs that a benchmark runs in rotation.
type workload struct {
	conflicts []plugins.Input
	calls     []functions.Call
	writes    []writecheck.Write
}

// newWorkload returns the inputs of the cases. It runs each sequence once, to learn which values its
// calls find.
func newWorkload(ctx context.Context, m *plugins.Module, cases []fixture.Case, config string, isThreeWay bool) (*workload, error) {
	if err := m.CheckConfig(ctx, []byte(config)); err != nil {
		return nil, err
	}
	cases, err := fixture.Accepted(ctx, m, cases)
	if err != nil {
		return nil, err
	}
	if len(cases) == 0 {
		return defaultWorkload(m, config, isThreeWay), nil
	}
	w := &workload{}
	for _, c := range cases {
		if err := w.add(ctx, m, c, isThreeWay); err != nil {
			return nil, err
		}
	}
	if w.size() == 0 {
		return nil, fmt.Errorf("%w: Cases has only queries of absent keys, which run no function", ErrConfig)
	}
	return w, nil
}

// add adds the inputs of one case.
func (w *workload) add(ctx context.Context, m *plugins.Module, c fixture.Case, isThreeWay bool) error {
	switch write := c.Write(); {
	case write != nil && !m.ChecksWrites():
		return fmt.Errorf("%w: a case is a write, but the module does not export %s", ErrConfig, abi.ExportCheckWrite)
	case write != nil:
		w.writes = append(w.writes, *write)
		return nil
	case c.Sequence != nil:
		calls, err := c.Sequence.Calls(ctx, m)
		w.calls = append(w.calls, calls...)
		return err
	case isThreeWay:
		_, err := fixture.Run(ctx, fixture.ThreeWay(recorder{m, w}), []fixture.Case{c})
		return err
	default:
		w.conflicts = append(w.conflicts, c.Input())
		return nil
	}
}

// recorder adds each call of a handler to a workload.
type recorder struct {
	module   *plugins.Module
	workload *workload
}

// Resolve implements fixture.Resolver.
func (r recorder) Resolve(ctx context.Context, in plugins.Input) (plugins.Verdict, error) {
	r.workload.conflicts = append(r.workload.conflicts, in)
	return r.module.Resolve(ctx, in)
}

// defaultWorkload has a call of each function and of the check of writes, and a conflict if the module has no function or there
// is a handler configuration.
func defaultWorkload(m *plugins.Module, config string, isThreeWay bool) *workload {
	a, b := []byte(strings.Repeat("a", 64)), []byte(strings.Repeat("b", 64))
	if m.Rules() != nil { // json-merge would refuse those at once
		a, b = fmt.Appendf(nil, `{"a":"%.56s"}`, a), fmt.Appendf(nil, `{"b":"%.56s"}`, b)
	}
	w := &workload{}
	if m.ChecksWrites() {
		w.writes = []writecheck.Write{{Key: []byte("key"), Before: a, After: b, User: writecheck.User{Name: "ann", IsEndUser: true}, Config: []byte(config)}}
	}
	for _, kind := range []functions.Kind{functions.Command, functions.Query} {
		if m.Exports(kind) == nil {
			w.calls = append(w.calls, functions.Call{Kind: kind, Input: functions.Input{Records: []functions.Record{{Key: "key", Value: a}}}})
		}
	}
	if len(w.calls) == 0 || config != "" {
		versions := []plugins.Version{{Value: a, Time: 1, Origin: 1}, {Value: b, Time: 2, Origin: 2}}
		w.conflicts = []plugins.Input{{Key: []byte("key"), Versions: versions, New: isThreeWay, Config: []byte(config)}}
	}
	return w
}

func (w *workload) size() int { return len(w.conflicts) + len(w.calls) + len(w.writes) }

// maxFrameBytes returns the size of the largest conflict or of the values of the largest write, or 0 if there is none.
func (w *workload) maxFrameBytes() (size uint64) {
	for i := range w.conflicts {
		size = max(size, w.conflicts[i].Size())
	}
	for i := range w.writes {
		size = max(size, uint64(len(w.writes[i].Before)+len(w.writes[i].After)))
	}
	return size
}

// run runs the input with the number n in the rotation. It returns the fuel even with an error.
func (w *workload) run(ctx context.Context, m *plugins.Module, n int) (fuel uint64, err error) {
	n %= w.size()
	if at := n - len(w.conflicts) - len(w.calls); at >= 0 {
		result, err := m.CheckWrite(ctx, w.writes[at])
		if result.Refusal != "" {
			err = kv.ErrRefused
		}
		return result.Fuel, err
	}
	if n >= len(w.conflicts) {
		c := &w.calls[n-len(w.conflicts)]
		out, err := m.Call(ctx, c.Kind, c.Input)
		return out.Fuel, err
	}
	v, err := m.Resolve(ctx, w.conflicts[n])
	if trap, ok := errors.AsType[*plugins.Trap](err); ok {
		return trap.Fuel, err
	}
	return v.Fuel, err
}
