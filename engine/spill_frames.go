package engine

import (
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Loading the spilled values that the step will need for a frame; see the overview in spill.go. The frame is decoded
// twice then. Errors are left for the step to report.

// loadForFrame runs on the network's goroutine, before the frame is queued.
func (sh *sharedState) loadForFrame(payload []byte) {
	if !sh.store.spill.isOn.Load() {
		return
	}
	if kind, body, err := sh.codec.open(payload); err == nil {
		if kind == frameUserRequest {
			f := decodeOrZero[userRequestFrame](sh.codec, body)
			kind, body = f.Kind, f.Body
		}
		sh.store.loadForBody(sh.codec, kind, body)
	}
}

func decodeOrZero[T any](c codec, body []byte) T {
	f, _ := decode[T](c, body)
	return f
}

func (s *store) loadForBody(c codec, kind frameKind, body []byte) {
	switch kind { //nolint:exhaustive // the others name no keys, or only those that are in use already
	case frameMutations:
		f, _ := readMutations(body)
		s.loadForGroups(f.Groups)
	case frameChunk:
		f, _ := readChunk(body)
		s.loadForChunk(f)
	case frameRequest:
		s.loadForRequest(decodeOrZero[requestFrame](c, body))
	case frameEditRequest:
		s.loadForRequest(decodeOrZero[editRequestFrame](c, body).Request)
	case frameNotedRequest:
		s.loadForRequest(decodeOrZero[notedRequestFrame](c, body).Request)
	case frameHandoff:
		f := decodeOrZero[handoffFrame](c, body)
		s.useKeys(f.Table, f.Epoch, f.Keys...)
	case frameAskObjects:
		f := decodeOrZero[askObjectsFrame](c, body)
		s.useKeys(f.ID.Table, f.ID.Epoch, f.Keys...)
	case frameAskHistory, frameAskPatches:
		f := decodeOrZero[askHistoryFrame](c, body)
		s.useKeys(f.ID.Table, f.ID.Epoch, f.Key)
	case frameAskAttempt:
		f := decodeOrZero[askAttemptFrame](c, body).History
		s.useKeys(f.ID.Table, f.ID.Epoch, f.Key)
	}
}

// findSpilling is find for a partition that may have spilled values.
func (s *store) findSpilling(id catalogue.PartitionID) *partition {
	if p := s.find(id); p != nil && p.spill.isOn.Load() {
		return p
	}
	return nil
}

func (s *store) loadForGroups(groups []mutationGroup) {
	var buffer replica.Buffer
	for _, g := range groups {
		if p := s.findSpilling(g.ID); p != nil {
			delta, _, _ := s.parseGroup(&buffer, p, g.Delta)
			p.useAll(delta)
		}
	}
}

func (s *store) loadForChunk(f chunkFrame) {
	if p := s.findSpilling(f.ID); p != nil {
		if answer, err := replica.ParseAnswerTo(new(replica.Buffer), f.Answer); err == nil {
			p.useAll(answer.Delta)
		}
	}
}

func (p *partition) useAll(d replica.Delta) {
	for i := range d.Objects {
		p.use(d.Objects[i].Key)
	}
}

func (s *store) loadForRequest(f requestFrame) {
	for _, w := range f.Writes {
		s.useKeys(f.Operation.Table, f.Operation.Epoch, w.Key)
	}
}

func (s *store) useKeys(table string, epoch uint64, keys ...[]byte) {
	if t, err := s.tableAt(table, epoch); err == nil {
		for _, key := range keys {
			t.partition(string(key)).use(string(key))
		}
	}
}
