package follower

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

const (
	// TickInterval is how often Machine.Tick should be called.
	TickInterval = 50 * time.Millisecond
	// syncInterval is the time between periodic syncs.
	syncInterval = time.Second
	// maxSilence is how long a core may send nothing.
	maxSilence = 3 * time.Second
)

var errSearching = errors.New("no node has been reached yet")

// Machine is the state machine of a replica. After each input, call Drain; for a device, call Unsaved
// first. It is not safe for concurrent use.
type Machine struct {
	cfg    *Config
	random *rand.Rand
	out    Output
	timing timing
	device *device // nil for another replica

	// state is the next snapshot. It shares its map of tables with the last, unless ownsTables is set.
	state                 Snapshot
	ownsTables, isChanged bool

	lastStream, lastSync uint64
	conn                 *connection // nil if there is none

	search   *search // nil unless cores are being probed
	searchAt time.Duration
	// failures counts the lost connections of each core, and numFailures the failed searches too.
	// Both start again when a core is followed.
	failures    map[string]int
	numFailures int
	// mayMoveAt is when requests to move are heeded again.
	mayMoveAt time.Duration
	// followedAt is when a core was last followed; see assessCore. followedTime is the same by that core's
	// wall clock, so that the replica's own may be wrong.
	followedAt   time.Duration
	followedTime time.Time
	// unfollowedSince is since when cores have been reached but none could be followed, or never.
	unfollowedSince time.Duration

	lastFullCopy  kv.FullCopy
	patchFailures patchFailures
}

// Output is what the caller of a Machine has to do, in the order of the fields.
type Output struct {
	// Snapshot replaces the last one, unless it is nil.
	Snapshot *Snapshot
	// Changes goes with the Snapshot of a device.
	Changes []Change
	Opens   []Open
	Syncs   []Sync
	Fetches []Fetch
	// Closes lists the streams to close. Further input for them is ignored.
	Closes []uint64
	Events []Event
}

// Open asks to open a feed. Its frames go to Machine.Receive, and its error to Machine.Fail.
type Open struct {
	Core
	Request feed.Request
}

// Sync asks to send a sync. An error goes to Machine.Fail.
type Sync struct {
	Core
	Feed    string
	Request feed.Sync
	// Timeout is how long the core may take to accept it.
	Timeout time.Duration
}

// connection is the feed that the replica follows, or is trying to.
type connection struct {
	Core
	name              string
	openedAt, heardAt time.Duration
	// cluster is set by the first frame, like Core.Feed.
	cluster *feed.Cluster
	// time is the last feed.Frame.Time.
	time time.Time
	// minoritySince is when the core ceased to be a majority core, or never if it is one.
	minoritySince             time.Duration
	isFollowed, isAskedToMove bool
	// origin is set while the replica is moving to this core, until the core has resumed all copies.
	origin *origin

	drafts map[string]*draft
	// changes counts the entries of all Live sections so far.
	changes uint64
	// strong is the state in the last frame that had one, and strongClock follows its time.
	strong      feed.StrongState
	strongClock coreClock

	// sent is outstanding unless it has been answered.
	sent, answered syncRequest
	// strongFreshAt is when the strong drafts were last known to be up to date.
	strongFreshAt          time.Duration
	wantsSync, wantsUrgent bool

	// Only a device has these. hasOurTables says that the core has announced a table of which there is a
	// copy, and sums go with the next sync.
	hasOurTables bool
	sums         *feed.Sums
	// followed is that of its request.
	followed *access.Keys
}

// syncRequest is a sync that has been sent.
type syncRequest struct {
	id     uint64
	sentAt time.Duration
	// numSelected is the number of patterns that the core knows with this sync.
	numSelected int
	// extra is how much longer than usual it may take to send.
	extra time.Duration
	// isCaughtUp is as in its report.
	isCaughtUp bool
}

// NewMachine returns a machine whose clock reads 0.
func NewMachine(cfg Config, random *rand.Rand) *Machine {
	m := &Machine{cfg: &cfg, random: random, timing: timingOf(&cfg), failures: map[string]int{}, unfollowedSince: never, isChanged: true}
	m.state = Snapshot{cfg: m.cfg, selection: slices.Clone(cfg.Tables), answered: syncRequest{sentAt: never}, problem: errSearching}
	if cfg.Device != nil {
		m.device = newDevice()
		_ = m.setPrefixes(nil) // the configuration is valid
	}
	m.scheduleSearch(0)
	return m
}

// Drain returns the output of the inputs since the last call.
func (m *Machine) Drain() Output {
	out := m.out
	if m.isChanged {
		if out.Snapshot = new(m.state); m.device != nil && !m.state.isClosed {
			out.Changes = m.device.present(out.Snapshot)
		}
	}
	m.out, m.ownsTables, m.isChanged = Output{}, false, false
	return out
}

// Tick handles the timeouts.
func (m *Machine) Tick(now time.Duration) {
	if m.state.isClosed {
		return
	}
	if m.conn != nil {
		if err := m.checkSilence(now); err != nil {
			m.disconnect(now, err)
		}
	}
	m.advanceDownloads(now)
	m.maybeSync(now)
	m.tickSearch(now)
}

// Hear notes that bytes of a stream have arrived, so that a large frame is not taken for silence.
func (m *Machine) Hear(now time.Duration, stream uint64) {
	if m.isConnection(stream) {
		m.conn.heardAt = now
	}
	if dl := m.downloadOf(stream); dl != nil {
		dl.request.heardAt = now
	}
}

// Receive handles the next frame of a stream. The machine keeps parts of it.
func (m *Machine) Receive(now time.Duration, stream uint64, f *feed.Frame) {
	switch {
	case f.Refusal != nil:
		m.Fail(now, stream, f.Refusal)
	case m.isConnection(stream):
		m.conn.heardAt, m.isChanged = now, true
		switch err := m.applyFrame(now, f); {
		case errors.Is(err, errMoreSpaces):
			m.reopen(now, err)
		case err != nil:
			m.disconnect(now, err)
		}
		m.advanceDownloads(now)
		m.maybeSync(now)
	default:
		m.endProbe(now, stream, f, checkFirstFrame(f))
	}
}

// Fail handles the end of a stream, or the failure of one of its syncs.
func (m *Machine) Fail(now time.Duration, stream uint64, err error) {
	if m.isConnection(stream) {
		m.disconnect(now, err)
		return
	}
	if dl := m.downloadOf(stream); dl != nil {
		m.failRequest(now, dl, err)
		m.maybeSync(now)
		return
	}
	m.endProbe(now, stream, nil, err)
}

// RequestSync returns the ID of a sync that is sent as soon as possible, but not before this call.
// Concurrent callers share it.
func (m *Machine) RequestSync(now time.Duration) uint64 {
	id := m.lastSync + 1
	if m.conn != nil { // otherwise the next connection starts with a sync
		m.conn.wantsSync, m.conn.wantsUrgent = true, true
		m.maybeSync(now)
	}
	return id
}

// Select adds tables to the selection. The core learns of them with the next sync.
func (m *Machine) Select(names []string) error {
	selection := slices.Clip(m.state.selection)
	for _, name := range names {
		if selection.Has(name) {
			continue
		}
		if selection = append(selection, name); len(selection) > feed.MaxPatterns {
			return fmt.Errorf("%w: a replica selects at most %d names: use patterns such as routes*", kv.ErrBadPattern, feed.MaxPatterns)
		}
	}
	m.state.selection, m.isChanged = selection, true
	return nil
}

// Stop releases the copies. The caller closes all streams.
func (m *Machine) Stop() {
	if m.state.isClosed {
		return
	}
	m.conn, m.search, m.isChanged = nil, nil, true
	m.state = Snapshot{cfg: m.cfg, answered: syncRequest{sentAt: never}, isClosed: true}
	if m.device != nil {
		m.device = newDevice()
	}
	m.emit(Event{Kind: Stopped})
}

func (m *Machine) isConnection(stream uint64) bool { return m.conn != nil && m.conn.Stream == stream }

func (m *Machine) emit(e Event) { m.out.Events = append(m.out.Events, e) }

func (m *Machine) open(addr string, r feed.Request) Core {
	m.lastStream++
	core := Core{Addr: addr, Stream: m.lastStream}
	m.out.Opens = append(m.out.Opens, Open{Core: core, Request: r})
	return core
}

// connect opens a feed that resumes from the published copies.
func (m *Machine) connect(now time.Duration, name, addr string) {
	r := feed.Request{Replica: m.cfg.Name, Started: m.cfg.Started, Tables: m.state.selection, Strong: m.state.position}
	for _, name := range slices.Sorted(maps.Keys(m.state.tables)) {
		if t := m.state.tables[name]; t.hasCopy() {
			r.Copies = append(r.Copies, feed.Copy{Table: name, ID: t.id, Token: t.token})
		}
	}
	if m.device != nil {
		m.completeRequest(&r)
	}
	r.ReadsPatches = now >= m.patchFailures.pausedUntil
	m.conn = &connection{
		Core: m.open(addr, r), name: name, openedAt: now, heardAt: now, minoritySince: never, drafts: map[string]*draft{},
		strongClock: m.state.strongClock, sent: syncRequest{numSelected: len(r.Tables)}, wantsSync: true,
		followed: m.state.followed,
	}
}

// disconnect ends a connection that has failed, and prepares the next.
func (m *Machine) disconnect(now time.Duration, cause error) {
	c := m.conn
	if m.device != nil {
		m.noteLoss(cause)
	}
	m.closeConnection(Disconnected, cause)
	m.scheduleSearch(now)
	m.failures[c.name]++
	m.numFailures++
	if !c.isFollowed {
		m.noteUnfollowed(now)
	}
	if c.origin != nil {
		m.connect(now, c.origin.name, c.origin.addr)
		m.mayMoveAt = now + failedMoveBackoff
	}
}

// closeConnection is dropConnection with an event.
func (m *Machine) closeConnection(kind EventKind, cause error) {
	c := m.conn
	problem := fmt.Errorf("node %s: %w", c.name, cause)
	// A device that is offline fails in the same way for days.
	if m.device == nil || m.state.problem == nil || m.state.problem.Error() != problem.Error() {
		m.emit(Event{Kind: kind, Core: c.name, Err: problem})
	}
	m.dropConnection(problem)
}

// dropConnection ends the connection and discards its drafts.
func (m *Machine) dropConnection(problem error) {
	m.out.Closes = append(m.out.Closes, m.conn.Stream)
	m.conn, m.isChanged = nil, true
	if m.device != nil {
		m.interruptDownloads()
	}
	m.state.Core, m.state.coreName, m.state.problem = Core{}, "", problem
}

// maybeSync sends a sync if one is due and none is outstanding.
func (m *Machine) maybeSync(now time.Duration) {
	c := m.conn
	if c == nil || c.Feed == "" || c.sent.id != c.answered.id {
		return
	}
	hasDeliveries := m.device != nil && m.device.deliveries.areDue(now, c.canConfirm)
	if !c.wantsSync && !hasDeliveries && !m.isSyncDue(now-c.sent.sentAt) {
		return
	}
	m.lastSync++
	r := feed.Sync{ID: m.lastSync, IsUrgent: c.wantsUrgent, Tables: m.state.selection[c.sent.numSelected:]}
	r.Report = feed.Report{Changes: c.changes, IsCaughtUp: c.isCaughtUp(), LastFullCopy: m.lastFullCopy, Bytes: m.state.copiedBytes()}
	c.sent = syncRequest{id: r.ID, sentAt: now, numSelected: len(m.state.selection), isCaughtUp: r.Report.IsCaughtUp}
	if m.device != nil {
		c.sent.extra = m.completeSync(&r)
	}
	m.out.Syncs = append(m.out.Syncs, Sync{Core: c.Core, Feed: c.Feed, Request: r, Timeout: m.timing.syncTimeout + c.sent.extra})
	c.wantsSync, c.wantsUrgent = false, false
}

// isCaughtUp reports whether the tables have been announced, and none is catching up.
func (c *connection) isCaughtUp() bool {
	for _, d := range c.drafts {
		if d.phase < live || d.rows.awaited.numRequired > 0 {
			return false
		}
	}
	return c.answered.id != 0
}
