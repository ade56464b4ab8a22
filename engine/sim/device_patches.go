package sim

import (
	"bytes"
	"slices"

	"github.com/kvnode/kvnode/internal/model/push"
)

// The counters of pushes with patches. The oracle follows the whole writes, so it notices a core that expands a
// write to anything else, or applies it once for each encoding.
const (
	countExpanded     = "write that is delivered in the encoding"
	countUnexpanded   = "write that a core cannot expand"
	countDamagedPatch = "patch of a device that is damaged"
)

// encode returns a request as the device sends it. Some go whole, and some have damaged patches.
func (d *device) encode(r push.Request) []byte {
	const whole, damage = 0.1, 0.1
	hasFault := func(p float64) bool { return !d.w.faultsStopped && d.w.chance(p) }
	if !d.s.usesPatches || hasFault(whole) {
		d.patcher = push.Patcher{}
		return r.Encode()
	}
	d.patcher.MinBytes = 1 // the values here are small
	sent := slices.Clone(d.patcher.Encode(r.Writes))
	for i := range sent {
		w := &sent[i]
		if w.Encoding == push.Whole || !hasFault(damage) {
			continue
		}
		damaged := &w.Base
		if w.Encoding == push.PatchedValue {
			damaged = &w.Value
		}
		*damaged = bytes.Clone(*damaged)
		(*damaged)[d.w.rand.IntN(len(*damaged))] ^= 1 << d.w.rand.IntN(8)
		d.w.counts[countDamagedPatch]++
	}
	return push.Request{Writes: sent}.Encode()
}

// onPatchedAnswers handles the answers to a push, and at once repeats the writes that the core could not expand.
func (d *device) onPatchedAnswers(request push.Request, answers []push.Answer) {
	for i, a := range answers {
		if a.Outcome == push.Unexpanded {
			d.store(d.queue.NotApplied(request.Writes[i]))
		}
	}
	answered, answers := d.patcher.Answer(request, answers)
	if len(answered.Writes) > 0 {
		d.onAnswers(answered, answers)
	}
	if len(answered.Writes) < len(request.Writes) {
		d.push()
	}
}
