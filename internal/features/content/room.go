package content

// Room for a restore.
//
// A restore fills a new table beside the old one, so it must know beforehand whether the chunks fit. The
// restoring node asks each member for its free space and for the chunks that it has, and then places the
// others on paper, as a put would. If they do not fit, it does so again with the space that collections
// would free: first that of the garbage, and then that of each table that is replaced.
//
// Nothing is reserved, so other writes can still take the room. A chunk that is there already needs no
// protection: a collection that deletes it frees just the room that it needs.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

const (
	// roomTimeout is how long AwaitRoom waits while no member frees any space.
	roomTimeout = 2 * time.Minute
	// The pause between two of its looks doubles from firstRoomPause to lastRoomPause.
	firstRoomPause, lastRoomPause = 50 * time.Millisecond, time.Second
)

// errQuota ends the error for a member that has reached its limit for chunks.
var errQuota = errors.New("raise --content-max-bytes")

// Room is the space of one member.
type Room struct {
	Used chunkstore.Space `cbor:"1,keyasint"`
	Free chunkstore.Space `cbor:"2,keyasint"`
}

// Incoming is a table that a restore is about to write.
type Incoming struct {
	source.Table

	// Chunks has each of its chunks once.
	Chunks []ref.Chunk
	// Replaces says that the present table of this name is dropped, before or afterwards.
	Replaces bool
}

// serveRoom serves the fields of a status request that are about room.
func (n *Node) serveRoom(r Request) *Room {
	if r.Collects {
		select {
		case n.needsRoom <- struct{}{}:
		default: // a request is waiting already
		}
	}
	if !r.WantsRoom {
		return nil
	}
	used, free := n.store.Space()
	if limit := n.cfg.Memory; limit.Bytes() > 0 && n.store.IsInMemory() {
		free.Memory = n.shareOfPuts() - limit.Refresh() + n.cfg.EvictableBytes()
	}
	return &Room{Used: used, Free: free}
}

// PlanRoom finds out whether the tables fit with all their copies, if they are written in order. It
// returns the names of those that fit only once the table that they replace is gone. It changes nothing.
// If a table does not fit at all, the error wraps kv.ErrDiskFull or kv.ErrMemoryFull.
func (n *Node) PlanRoom(ctx context.Context, tables []Incoming) (dropsFirst []string, _ error) {
	p, err := n.survey(ctx, tables, false)
	if err != nil {
		return nil, err
	}
	noRoom := p.placeAll(tables)
	if noRoom == nil {
		return nil, nil
	}
	if err := n.checkCollectable(ctx, p); err != nil {
		return nil, fmt.Errorf("%w; no space can be freed now (%s)", noRoom, err.Error())
	}
	if p, err = n.survey(ctx, tables, false); err != nil {
		return nil, err
	}
	if err := n.measureFreed(ctx, p, tables); err != nil {
		return nil, err
	}
	p.release(0)
	for i, t := range tables {
		fitsBeside := p.place(t) == nil
		if p.release(i + 1); fitsBeside {
			continue
		}
		if err := p.place(t); err != nil {
			return nil, err
		}
		dropsFirst = append(dropsFirst, t.Name)
	}
	return dropsFirst, nil
}

// ReplanRoom is PlanRoom after other tables have been restored. The disk space and memory of those that
// they replaced come back late, so it accepts a plan that is worse than the earlier one only after two minutes.
func (n *Node) ReplanRoom(ctx context.Context, tables []Incoming, earlier []string) (dropsFirst []string, err error) {
	const longestPause = 15 * time.Second // each plan scans all references
	clock := n.cfg.Scheduler
	deadline := clock.Now().Add(roomTimeout)
	for pause := lastRoomPause; ; pause = wait.NextPause(pause, lastRoomPause, longestPause) {
		dropsFirst, err = n.PlanRoom(ctx, tables)
		mayFitLater := (errors.Is(err, kv.ErrDiskFull) || errors.Is(err, kv.ErrMemoryFull)) && !errors.Is(err, errQuota)
		dropsMore := slices.ContainsFunc(dropsFirst, func(name string) bool { return !slices.Contains(earlier, name) })
		if !mayFitLater && !dropsMore || !clock.Now().Before(deadline) {
			return dropsFirst, err
		}
		if err := clock.Sleep(ctx, pause); err != nil {
			return nil, fmt.Errorf("wait for room: %w", err)
		}
	}
}

// AwaitRoom returns once a table fits beside what is stored. Until then it has all members collect their
// garbage with a short grace period. It fails as PlanRoom does if they free nothing for two minutes.
func (n *Node) AwaitRoom(ctx context.Context, t Incoming) error {
	clock, leastUsed := n.cfg.Scheduler, int64(chunkstore.Unlimited)
	var deadline time.Time
	for pause := firstRoomPause; ; pause = wait.NextPause(pause, firstRoomPause, lastRoomPause) {
		p, err := n.survey(ctx, []Incoming{t}, pause > firstRoomPause)
		if err != nil {
			return err
		}
		noRoom := p.place(t)
		switch used := p.usedBytes(); {
		case noRoom == nil:
			return nil
		case used < leastUsed:
			leastUsed, deadline = used, clock.Now().Add(roomTimeout)
		case !clock.Now().Before(deadline):
			return fmt.Errorf("%w; no garbage was collected for %v: see 'kvnode content status'", noRoom, roomTimeout)
		}
		if err := clock.Sleep(ctx, pause); err != nil {
			return fmt.Errorf("wait for room: %w", err)
		}
	}
}

// roomPlan is the members' space while tables are placed on paper.
type roomPlan struct {
	layout layout
	// rooms has the members that can store chunks now.
	rooms map[*member]*plannedRoom
}

type plannedRoom struct {
	Room

	// isOld is set for a member of a release that does not collect on request.
	isOld bool
	// has says which incoming chunks the member has, or will have.
	has map[ref.Hash]bool
	// freed is the space of the member's garbage, and then that which goes with each replaced table.
	freed []chunkstore.Space
}

// survey asks the members for their room. It leaves out those that a put would skip.
func (n *Node) survey(ctx context.Context, tables []Incoming, collects bool) (roomPlan, error) {
	p := roomPlan{layout: n.layout(), rooms: map[*member]*plannedRoom{}}
	var chunks []ref.Chunk
	for _, t := range tables {
		chunks = append(chunks, t.Chunks...)
	}
	rooms := make([]*plannedRoom, len(p.layout))
	n.cfg.Scheduler.Each(len(rooms), func(i int) { rooms[i] = n.roomAt(ctx, p.layout[i].Member, chunks, collects) })
	for i, r := range rooms {
		if r != nil {
			p.rooms[&p.layout[i]] = r
		}
	}
	return p, ctx.Err()
}

// roomAt returns nil if the member cannot store chunks now.
func (n *Node) roomAt(ctx context.Context, m source.Member, chunks []ref.Chunk, collects bool) *plannedRoom {
	out, err := n.call(ctx, m, Request{Op: OpStatus, WantsRoom: true, Collects: collects})
	if err != nil || !m.IsReady || out.Status == nil || out.Status.Error != "" {
		return nil
	}
	r := &plannedRoom{isOld: out.Room == nil}
	if r.has, err = n.copiesAt(ctx, m, chunks); err != nil {
		return nil
	}
	if !r.isOld {
		r.Room = *out.Room
		return r
	}
	r.Free = chunkstore.Space{Quota: chunkstore.Unlimited, Disk: chunkstore.Unlimited, Memory: chunkstore.Unlimited}
	if s := out.Status; s.MaxBytes > 0 {
		r.Free.Quota = s.MaxBytes - s.Bytes
	}
	return r
}

// checkCollectable returns the reason why the members cannot collect on request.
func (n *Node) checkCollectable(ctx context.Context, p roomPlan) error {
	for i := range p.layout {
		m := &p.layout[i]
		if _, err := n.call(ctx, m.Member, Request{Op: OpOpenPuts}); err != nil {
			return err
		}
		if r := p.rooms[m]; r != nil && r.isOld {
			return fmt.Errorf("node %s: it must be upgraded first", m.Name)
		}
	}
	return nil
}

// measureFreed fills in what each member frees, and when.
func (n *Node) measureFreed(ctx context.Context, p roomPlan, tables []Incoming) error {
	steps, err := n.chunksByStep(ctx, tables)
	if err != nil {
		return err
	}
	for i := range p.layout {
		m := &p.layout[i]
		r := p.rooms[m]
		if r == nil {
			continue
		}
		r.freed = make([]chunkstore.Space, len(steps))
		r.freed[0] = r.Used
		for step := 1; step < len(steps); step++ {
			if r.freed[step], err = n.spaceAt(ctx, m.Member, steps[step]); err != nil {
				return fmt.Errorf("%w (%s)", kv.ErrNotReady, err.Error())
			}
			r.freed[0] = r.freed[0].Minus(r.freed[step])
		}
	}
	return nil
}

// chunksByStep groups the chunks that are in use by when they become garbage. Those at the index i+1 go
// with the table that tables[i] replaces, and those at the last index stay.
func (n *Node) chunksByStep(ctx context.Context, tables []Incoming) ([][]ref.Chunk, error) {
	type lastUse struct{ size, step int32 }
	never := int32(len(tables) + 1)
	uses, stepOf := map[ref.Hash]lastUse{}, map[string]int32{}
	for i, t := range tables {
		if t.Replaces {
			stepOf[t.Name] = int32(i + 1)
		}
		for _, c := range t.Chunks {
			uses[c.Hash] = lastUse{size: c.Size, step: never}
		}
	}
	err := n.eachChunkWith(ctx, "", anyMarker, func(t source.Table, _ string, c ref.Chunk) {
		uses[c.Hash] = lastUse{size: c.Size, step: max(uses[c.Hash].step, cmp.Or(stepOf[t.Name], never))}
	})
	if errors.Is(err, source.ErrMoving) {
		err = fmt.Errorf("%w (%w)", kv.ErrNotReady, err)
	}
	steps := make([][]ref.Chunk, never+1)
	for h, u := range uses {
		steps[u.step] = append(steps[u.step], ref.Chunk{Hash: h, Size: u.size})
	}
	return steps, err
}

// spaceAt returns the space that a member's copies of the chunks take.
func (n *Node) spaceAt(ctx context.Context, m source.Member, chunks []ref.Chunk) (sum chunkstore.Space, _ error) {
	has, err := n.copiesAt(ctx, m, chunks)
	for _, c := range chunks {
		if has[c.Hash] {
			sum = sum.Plus(chunkstore.SpaceFor(c.Size))
		}
	}
	return sum, err
}

func (p roomPlan) release(step int) {
	for _, r := range p.rooms {
		r.Free = r.Free.Plus(r.freed[step])
	}
}

func (p roomPlan) usedBytes() (sum int64) {
	for _, r := range p.rooms {
		sum += r.Used.Quota
	}
	return sum
}

func (p roomPlan) placeAll(tables []Incoming) error {
	for _, t := range tables {
		if err := p.place(t); err != nil {
			return err
		}
	}
	return nil
}

// place takes the room for a table. If it does not fit, the plan is unchanged.
func (p roomPlan) place(t Incoming) error {
	before := map[*member]plannedRoom{}
	for m, r := range p.rooms {
		before[m] = *r
		r.has = maps.Clone(r.has)
	}
	for _, c := range t.Chunks {
		if err := p.placeChunk(c, t.Copies); err != nil {
			for m, r := range before {
				*p.rooms[m] = r
			}
			return fmt.Errorf("table %.128s: %w", t.Name, err)
		}
	}
	return nil
}

func (p roomPlan) placeChunk(c ref.Chunk, copies int) error {
	order := p.layout.orderWithout(nil, c, func(m *member) bool { return p.rooms[m] == nil })
	if len(order) == 0 {
		return fmt.Errorf("%w: no member that holds slot %d is up: see 'kvnode content status'", kv.ErrNoQuorum, c.Slot)
	}
	numWanted, space := numHolders(order, copies), chunkstore.SpaceFor(c.Size)
	var full *member
	withCopy := make([]*member, 0, numWanted)
	for i := range order {
		m := order[i]
		r := p.rooms[m]
		if !r.has[c.Hash] && !r.Free.Covers(space) {
			full = cmp.Or(full, m)
			spread(order[i+1:], withCopy)
			continue
		}
		if !r.has[c.Hash] {
			r.has[c.Hash], r.Free = true, r.Free.Minus(space)
		}
		if withCopy = append(withCopy, m); len(withCopy) == numWanted {
			return nil
		}
	}
	return noRoomAt(full.Name, p.rooms[full].Free.Minus(space), copies)
}

// noRoomAt names the resource that a member has run out of.
func noRoomAt(name string, free chunkstore.Space, copies int) error {
	const text = "%w (its chunks do not fit at node %s with --copies %d): delete other values, add a node, or "
	switch {
	case free.Quota < 0:
		return fmt.Errorf(text+"%w", kv.ErrDiskFull, name, copies, errQuota)
	case free.Disk < 0:
		return fmt.Errorf(text+"free disk space there", kv.ErrDiskFull, name, copies)
	}
	return fmt.Errorf(text+"raise --max-memory", kv.ErrMemoryFull, name, copies)
}
