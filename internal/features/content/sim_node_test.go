package content_test

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
)

var errSimulated = errors.New("simulated failure")

// machine is what remains of a simulated node when it crashes.
type machine struct {
	index, side  int
	name, site   string
	ignoresSites bool
	// seen and synced are the writes that it has in memory and on disk.
	seen, synced writeSet
	files        *chunkstore.Memory
	disk         diskState
	// forgot and placements are its view of the members, by index.
	forgot     []bool
	placements []source.Placement
	process    *process
}

func newMachine(index, numMachines int) *machine {
	return &machine{
		index: index, name: string(rune('a' + index)), files: chunkstore.NewMemory(),
		forgot: make([]bool, numMachines), placements: make([]source.Placement, numMachines),
	}
}

// process is one run of a machine: a real content.Node and all that it depends on. After a crash
// its tasks run to their end, but nothing that they do has an effect.
type process struct {
	*content.Node

	w            *world
	m            *machine
	id           string
	store        *chunkstore.Store
	cfg          content.Config
	alarms       []error
	isCollecting bool
	isRepairing  bool
}

func (w *world) start(m *machine) {
	w.numStarts++
	p := &process{w: w, m: m, id: m.name + strconv.Itoa(w.numStarts)}
	p.store, _ = chunkstore.Open(simulatedDisk{Memory: m.files, state: &m.disk}, 0, func(error) {})
	p.cfg = content.Config{
		Name: m.name, Store: p.store, Cluster: p, Network: p, Scheduler: p, Counters: w.counters,
		HasLostKeys: func() bool { return false }, BytesPerSecond: math.MaxInt64, ReplaceAfter: w.replaceAfter,
		HasMarker: func(ref.Marker) bool { return true }, Alarm: func(err error) { p.alarms = append(p.alarms, err) },
	}
	p.Node = content.NewNode(p.cfg)
	m.process = p
}

// crash restarts a machine with what it has synced.
func (w *world) crash(m *machine) {
	files := chunkstore.NewMemory()
	for _, data := range w.chunks {
		if stored, err := m.files.Read(ref.Sum(data)); err == nil {
			_ = files.Write(ref.Sum(data), stored)
		}
	}
	m.seen, m.files = m.synced, files
	w.start(m)
}

// pause may suspend the running task, unless this process is serving another's request. It returns
// an error if the process has crashed.
func (p *process) pause() error {
	if t := p.w.running; t != nil && t.process == p {
		t.maybeSuspend()
	}
	if p.m.process != p {
		return errSimulated
	}
	return nil
}

// reach returns the process with an ID if this one is connected to it.
func (p *process) reach(id string) *process {
	for _, m := range p.w.machines {
		if m.process.id == id && m.side == p.m.side {
			return m.process
		}
	}
	return nil
}

func (p *process) Call(ctx context.Context, id string, r content.Request) (content.Response, error) {
	if p.pause() != nil || p.reach(id) == nil {
		return content.Response{}, content.ErrDown
	}
	out := p.reach(id).Serve(ctx, r)
	if p.w.calls != nil {
		encoded, _ := json.Marshal([]any{r, out}) // unlike fmt, it follows pointers
		_, _ = fmt.Fprintf(p.w.calls, "%s calls %s: %s\n", p.id, id, encoded)
	}
	if r.IsHandoff && slices.Contains(out.Answers, true) {
		p.w.numHandoffs++
		p.w.running.callsLeft *= p.w.IntN(2) // the time between a handoff and its deletion is critical
	}
	if p.pause() != nil || p.reach(id) == nil {
		return content.Response{}, content.ErrDown
	}
	return out, nil
}

func (p *process) Now() time.Time { return time.Unix(1, 0) }

// Sleep may return at once, so no rule can rely on the grace period.
func (p *process) Sleep(context.Context, time.Duration) error { return p.pause() }

func (p *process) Each(n int, do func(int)) {
	p.w.orderMu.Lock()
	order := p.w.Perm(n)
	p.w.orderMu.Unlock()
	for _, i := range order {
		do(i)
	}
}

func (p *process) Ready() bool { return true }

func (p *process) Tables() []source.Table { return p.w.tables }

func (p *process) Members() []source.Member {
	all := make([]source.Member, 0, len(p.w.machines))
	for i, m := range p.w.machines {
		if !p.m.forgot[i] {
			all = append(all, source.Member{
				Placement: p.m.placements[i], Name: m.name, Site: p.m.siteOf(m), ID: m.process.id, IsConnected: m.side == p.m.side, IsReady: true,
			})
		}
	}
	return all
}

func (p *process) Scan(_ context.Context, table string, visit func(source.Table, string, []byte)) error {
	for _, t := range p.w.tables {
		if table != "" && t.Name != table {
			continue
		}
		for write := range p.w.current(p.m.seen, p.m.seen) {
			if write.table == t {
				visit(t, "key", write.ref.Encode())
			}
		}
		if err := p.pause(); err != nil {
			return err
		}
	}
	return nil
}

func (p *process) CatchUp(_ context.Context, members []source.Member) error {
	for _, m := range members {
		if p.pause() != nil || p.reach(m.ID) == nil {
			return errSimulated
		}
		p.m.seen |= p.reach(m.ID).m.seen
	}
	return nil
}

func (p *process) Sync(context.Context) error {
	if p.m.process == p {
		p.m.synced = p.m.seen
	}
	return p.pause()
}

func (p *process) Position(string, []string) []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(p.m.seen))
}

// Await usually finds that replication has delivered the writes in time.
func (p *process) Await(_ context.Context, position []byte) error {
	wanted := writeSet(binary.BigEndian.Uint64(position))
	if p.m.process != p || wanted&^p.m.seen != 0 && p.w.hasFaults && p.w.IntN(8) == 0 {
		return errSimulated
	}
	p.m.seen |= wanted
	return nil
}
