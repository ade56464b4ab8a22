package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

// Loading spilled values for reads and writes; see the overview in spill.go.

const (
	// loadAttempts is how often a read loads without the lock. It fails if a write frees the place meanwhile.
	loadAttempts = 3
	// batchDivisor gives the part of the limit that the spilled values of one batch may take.
	batchDivisor = 12
	// A write waits up to maxSpillWait for values to leave, and looks again after each spillPoll.
	maxSpillWait = 2 * time.Second
	spillPoll    = 10 * time.Millisecond
)

// spilled returns the version of a key if its value is out of memory.
func (p *partition) spilled(key string) (s replica.Spilled, ok bool) {
	if p.spill.isOn.Load() {
		p.view(func(r *replica.Replica) { s, ok = r.Spilled(key) })
	}
	return s, ok
}

// isSpilled reports whether the value of a key is out of memory. It is then the only version.
func (p *partition) isSpilled(key string) bool {
	_, is := p.spilled(key)
	return is
}

// load returns the versions of a key, and reads a spilled value without the lock. Unless it is nil, also runs under the
// lock under which the versions were current. It may run several times.
func (p *partition) load(key string, also func(*replica.Replica)) (versions []replica.Version) {
	for attempt := 0; ; attempt++ {
		var s replica.Spilled
		var isSpilled bool
		p.view(func(r *replica.Replica) {
			if attempt < loadAttempts {
				s, isSpilled = r.Spilled(key)
			}
			if !isSpilled {
				versions = r.Get(key)
			}
			if also != nil {
				also(r)
			}
		})
		if !isSpilled {
			return versions
		}
		if v, err := p.spill.values.load(&s); err == nil {
			return []replica.Version{v}
		}
	}
}

func (p *partition) loadDots(key string, before []clock.Dot) (versions []replica.Version, _ []clock.Dot) {
	var seen []clock.Dot
	versions = p.load(key, func(r *replica.Replica) { seen = r.AppendContext(nil, key) })
	return versions, append(before, seen...)
}

func (p *partition) loadSole(key string) (replica.Version, bool) {
	if versions := p.load(key, nil); len(versions) == 1 {
		return versions[0], true
	}
	return replica.Version{}, false
}

// loadValueOf is ValueOf, and leaves a spilled value in its file.
func (p *partition) loadValueOf(key string, d clock.Dot) []byte {
	var value merge.Value
	var isSpilled bool
	versions := p.load(key, func(r *replica.Replica) {
		_, isSpilled = r.Spilled(key)
		if !isSpilled {
			value, _ = r.ValueOf(key, d)
		}
	})
	if isSpilled {
		p.view(func(r *replica.Replica) {
			value, _ = r.Edits().ValueOf(key, []merge.Version{versions[0].ForMerge()}, d)
		})
	}
	return value.Bytes
}

// use takes the value of a key back into memory if there is room, and keeps it there for a few seconds.
func (p *partition) use(key string) {
	if !p.spill.isOn.Load() {
		return
	}
	p.update(func(r *replica.Replica) {
		if r.IsStored(key) { // a new key may leave as soon as it can
			p.spill.markInUse(key)
		}
	})
	p.unspill(key)
}

// unspill takes the value of a key back into memory, if there is room. After a failure the value stays in the file, and
// whoever needs it reads it under the lock.
func (p *partition) unspill(key string) {
	s, isSpilled := p.spilled(key)
	if !isSpilled || !p.spill.values.hasRoomFor(s.Size()) {
		return
	}
	if v, err := p.spill.values.load(&s); err == nil {
		p.update(func(r *replica.Replica) { r.Unspill(&s, v) })
		p.spill.values.unprunedBytes.Add(int64(s.Size())) // a small delete is about to add it to the overwritten values
	}
}

// hasRoomFor reports whether a value may come back. It may use half of the reserve, like a write that keeps the old value.
func (sv *spilledValues) hasRoomFor(bytes int) bool {
	limit := sv.state.folder.Load().Memory
	return sv.memory.dataBytes()+int64(bytes) <= limit.DataShare()/2+limit.DataShareWithReserve()/2
}

// spilledBytesOf returns the size of the spilled values among n keys. It refuses more than a node can load at once,
// unless the table would fit into the room for data if no value had left.
func (sh *sharedState) spilledBytesOf(t *table, n int, keyAt func(int) string) (bytes int64, _ error) {
	for i := range n {
		if s, ok := t.partition(keyAt(i)).spilled(keyAt(i)); ok {
			bytes += int64(s.Size())
		}
	}
	most := max(sh.cfg.Memory.Bytes(), memlimit.MinBytes) / batchDivisor
	if bytes > most && t.spillCounts().SpilledBytes > sh.cfg.Memory.DataShare()-sh.dataBytes() {
		return 0, &backend.BatchTooLargeError{Size: int(bytes), Limit: int(most), Unit: "bytes of stored values"}
	}
	return bytes, nil
}

// reserveForReads reserves the memory into which the spilled values of some keys are loaded.
func (e *Engine) reserveForReads(ctx context.Context, t *table, keys ...string) (reserved int64, _ error) {
	bytes, err := e.shared.spilledBytesOf(t, len(keys), func(i int) string { return keys[i] })
	if err != nil || bytes < minReservedBytes {
		return 0, err
	}
	reserved = min(bytes, max(e.shared.cfg.Memory.Bytes(), memlimit.MinBytes)/batchDivisor) // the room for data has the rest
	if err := e.shared.cfg.Memory.ReserveAfterOwn(ctx, reserved); err != nil {
		return 0, fmt.Errorf("load the values: %w", err)
	}
	return reserved, nil
}

// maxStreamWait is how long a watch or scan waits for the memory of its next value.
const maxStreamWait = 10 * time.Second

// reserveForStream is reserveForReads for the next key of a watch or scan, which waits longer than a single request. A hundred
// clients that have stopped reading would otherwise each have a copy of a large value loaded.
func (e *Engine) reserveForStream(ctx context.Context, t *table, key string) (reserved int64, err error) {
	if !t.hasSpilled() {
		return 0, nil
	}
	for began := time.Now(); ; {
		reserved, err = e.reserveForReads(ctx, t, key)
		mayGetRoom := errors.Is(err, kv.ErrOverloaded) && time.Since(began) < maxStreamWait
		if !mayGetRoom || !wait.Sleep(ctx, spillPoll) {
			return reserved, err
		}
	}
}

// getSpilled is Get, and first waits until there is memory for a large spilled value. The server reserves that only once it has the
// value, so many slow clients would otherwise all have theirs loaded while they wait.
func (e *Engine) getSpilled(ctx context.Context, t *table, key string, out *kv.Entry) error {
	reserved, err := e.reserveForReads(ctx, t, key)
	if err != nil {
		return err
	}
	defer e.release(reserved)
	if e.readInto(ctx, out, t, key, true); !out.Exists() {
		return kv.ErrNotFound
	}
	return nil
}

// loadForWrites takes the values that writes will replace back into memory. It first waits while spilling is behind.
func (e *Engine) loadForWrites(ctx context.Context, t *table, ws []replica.Write) error {
	if !t.hasSpilled() {
		return nil
	}
	bytes, err := e.shared.spilledBytesOf(t, len(ws), func(i int) string { return ws[i].Key })
	if err != nil {
		return err
	}
	e.awaitSpilling(ctx, bytes)
	if err := e.shared.checkRoomForOutage(t, bytes); err != nil {
		return err
	}
	for i := range ws {
		t.partition(ws[i].Key).use(ws[i].Key)
	}
	return nil
}

// awaitSpilling waits for a while if values must leave to make room for so many bytes.
func (e *Engine) awaitSpilling(ctx context.Context, bytes int64) {
	for waited := time.Duration(0); waited < maxSpillWait && e.shared.isSpillingBehind(bytes); waited += spillPoll {
		if !wait.Sleep(ctx, spillPoll) {
			return
		}
	}
}

// isSpillingBehind reports whether there is little room for so many bytes, here or at a peer, but will soon be more.
func (sh *sharedState) isSpillingBehind(bytes int64) bool {
	return sh.isSpillingEffective() && sh.isAboveCeiling(bytes)
}

func (sh *sharedState) isAboveCeiling(bytes int64) bool {
	return sh.isAboveOwnCeiling(bytes) || len(sh.published.Load().fullPeers) > 0
}

func (sh *sharedState) isAboveOwnCeiling(bytes int64) bool {
	return sh.dataBytes()-sh.evictableBytes()+bytes > sh.store.spill.ceiling.Load()
}

// isSpillingEffective reports whether the worker has lately kept up, or at least freed memory.
func (sh *sharedState) isSpillingEffective() bool {
	until := sh.store.spill.waitUntil.Load()
	return until != 0 && sh.cfg.Now().UnixNano() < until
}

// lastingBytes returns the size of the data without the caches, and without the values that leave when room is needed.
func (sh *sharedState) lastingBytes() int64 {
	data := sh.dataBytes() - sh.evictableBytes()
	canLeave := sh.isSpillingEffective() && !sh.published.Load().hasAbsentMembers() && !sh.isAboveCeiling(-sh.cfg.Memory.DataShare()/16)
	if canLeave {
		return min(data, sh.store.spill.fixed.Load()+sh.store.memory.history.Load())
	}
	return data
}

// transferLoad is the effect that loads the values for the next chunk of a transfer, and then the input with its result.
type transferLoad struct {
	values *spilledValues
	wanted []replica.Spilled
	loaded []replica.LoadedValue
}

func (*transferLoad) effect() {}

func (l *transferLoad) perform() Input {
	for _, s := range l.wanted {
		v, _ := l.values.load(&s) // the key has changed, or is read again under the lock
		l.loaded = append(l.loaded, replica.LoadedValue{Spilled: s, Version: v})
	}
	return l
}

func (l *transferLoad) apply(c *Core) {
	r := &c.repair
	if s := r.loading; r.serving[s.id] == s {
		s.plan.Provide(l.loaded)
		r.due = append([]*servedTransfer{s}, r.due...)
	}
	r.loading = nil
}

// startLoad reports whether a transfer has to wait for spilled values. Only one does at a time, which bounds their memory.
func (r *repairs) startLoad(s *servedTransfer) bool {
	wanted := s.plan.TakeWanted()
	if len(wanted) > 0 {
		r.loading = s
		r.do(&transferLoad{values: s.p.spill.values, wanted: wanted})
	}
	return len(wanted) > 0
}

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
