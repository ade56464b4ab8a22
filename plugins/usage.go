package plugins

import (
	"errors"

	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/kv"
)

// NearLimits returns the loaded modules whose recent calls have come near a limit.
func (h *Host) NearLimits() map[*Module][]kv.NearLimit {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := map[*Module][]kv.NearLimit{}
	for m := range h.modules {
		if near := m.peaks.Recent(); len(near) > 0 {
			all[m] = near
		}
	}
	return all
}

// applyMaxValue returns the outcome of a call, in which an error verdict replaces a trap if the input is larger than
// the module has declared. No check has covered such input, so the trap is not the handler's fault.
func (m *Module) applyMaxValue(in *Input, v Verdict, err error) (Verdict, error) {
	largest, total := in.valueBytes()
	m.peaks.Note(pluginlimits.ValueSize, uint64(max(largest, len(v.Value))), uint64(m.maxValueBytes))
	trap, isTrap := errors.AsType[*Trap](err)
	if !isTrap {
		return v, err
	}
	reason := pluginlimits.Oversize(largest, total, m.maxValueBytes)
	if reason == "" {
		return v, err
	}
	return Verdict{Kind: Failed, Fuel: trap.Fuel, Message: message([]byte(reason + " (" + trap.Reason + ")"))}, nil
}

// valueBytes returns the largest and the total size of the versions and the base.
func (in *Input) valueBytes() (largest, total int) {
	if in.Base != nil {
		largest, total = len(in.Base.Value), len(in.Base.Value)
	}
	for i := range in.Versions {
		largest = max(largest, len(in.Versions[i].Value))
		total += len(in.Versions[i].Value)
	}
	return largest, total
}
