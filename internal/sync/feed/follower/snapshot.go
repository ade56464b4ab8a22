package follower

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// never is the time of something that has not happened.
const never time.Duration = math.MinInt64

// NoSync is the sync ID of a caller that has not requested a sync. No answer covers it.
const NoSync uint64 = math.MaxUint64

var errClosed = reword.As("the replica is closed: open a new one", kv.ErrClosed)

// Snapshot is the state of a replica as readers see it. It is immutable.
type Snapshot struct {
	// Core is where requests are forwarded to. It is zero while there is none.
	Core Core
	// Cluster is the view of the core that was last followed, or nil.
	Cluster *feed.Cluster

	cfg      *Config
	coreName string
	tables   map[string]*table
	// selection only grows. A core has announced all tables that its first numAnnounced patterns select.
	selection    feed.Selection
	numAnnounced int
	// answered is the last sync that a core has answered.
	answered syncRequest
	// position is that of all copies of strong tables. It outlasts them, so that a lagging core cannot
	// bring back a dropped table.
	position                   feed.Position
	eventualClock, strongClock coreClock
	// problem says why there is no Core.
	problem              error
	hasStarted, isClosed bool
	// cannotFollow says that cores are reached, but none could be followed for maxUnfollowed.
	cannotFollow bool

	// Only a device has these.
	confirmed []push.Delivery
	aside     []*lost.Entry
	// numOmitted counts the entries that did not fit into aside. lostProblem is what the last check has left open.
	numOmitted   int
	lostProblem  error
	storageError error
	// copies has the tables without the pending writes.
	copies map[string]*table
	// sendTimes has the highest feed.Access.SendTime of each table in this run, even if its catch-up is not complete.
	sendTimes map[string]int64
	// attempts has the start of the oldest last attempt at any address, and the first refusal.
	attempts failedAttempt
	// prefixes are those of Follower.Follow. followed includes the configured ones; see device_prefixes.go.
	prefixes []string
	followed *access.Keys
}

// Core identifies a connection to a core.
type Core struct {
	Addr string
	// Stream differs for each connection.
	Stream uint64
	// Feed and AcceptsPatches are as in the connection's first frame.
	Feed           string
	AcceptsPatches bool
}

// status says whether a replica has a copy of a table, or why not. Devices store the numbers.
type status int

const (
	published status = iota
	copying          // the first copy is not complete
	forbidden
	local
	tooLarge
	forwarded // a content table or a sharded one
)

// table is a selected or local table that a core has announced. It is immutable.
type table struct {
	name    string
	status  status
	id      uint64
	options kv.TableOptions
	traits  kinds.Traits // of the options
	// indexes is set for a local table and for a published copy.
	indexes []kv.Index

	// The other fields describe a published copy.
	rows  rows
	token string
	// sync is the ID of the last sync that the copy covers.
	sync uint64
	// freshAt is the last time at which the copy is known to have been up to date.
	freshAt time.Duration

	// Only a device has these. pending is nil unless rows has pending writes over the copy.
	access  feed.Access
	segment *segment
	pending ordered.Map[string, *pendingRow]
	// exported is then the table with only the delivered ones.
	exported *table
	// origin is one of those of the cluster that the copy is from, or 0.
	origin uint64
	// fed is what sync and freshAt would be if no key awaited a large entry.
	fed coverage
	// heldFor is how long the table has had held deletes while it was followed.
	heldFor time.Duration
	// followed is what the device followed of the table when the copy was published.
	followed *access.Keys
}

func (t *table) hasCopy() bool     { return t != nil && t.status == published }
func (t *table) isForwarded() bool { return t != nil && t.status == forwarded }
func (t *table) isStrong() bool    { return t != nil && t.traits.Has(kinds.Linearizable) }

// Route decides how a read of a table is served. It returns a Reader of the copy, or the zero Reader
// if the read must be forwarded. If waits is true the caller should request a sync, and ask later
// snapshots with its ID instead of NoSync. The error is then the one to return on a timeout.
func (s *Snapshot) Route(now time.Duration, name string, o kv.CallOptions, sync uint64) (_ Reader, waits bool, _ error) {
	t := s.tables[name]
	switch {
	case s.isClosed:
		return Reader{}, false, errClosed
	case t == nil && !s.selection.Has(name), t.isForwarded(), t.isStrong() && !o.Local && !s.cfg.ReadLocal:
		return Reader{}, false, nil
	case !t.hasCopy():
		// Forwarding the read could return a newer value than the next, local one.
		waits, err := s.whyMissing(name, sync)
		return Reader{}, waits, err
	case o.AtLeast > 0 && !t.isStrong():
		return Reader{}, false, fmt.Errorf("%w: %s is an eventual table, which has no versions: omit AtLeast", kv.ErrUnsupported, name)
	case o.AtLeast > s.position.Version:
		return Reader{}, true, s.behind(o.AtLeast)
	}
	r, err := s.reader(now, t)
	return r, false, err
}

// Strong returns a Reader of a strong table. All that are taken from one snapshot at one time agree.
func (s *Snapshot) Strong(now time.Duration, name string) (Reader, error) {
	switch t := s.tables[name]; {
	case !s.selection.Has(name):
		return Reader{}, fmt.Errorf("%w: a view reads only selected tables: select %.128q with AwaitTables", kv.ErrUnsupported, name)
	case !t.hasCopy():
		_, err := s.whyMissing(name, 0)
		return Reader{}, err
	case !t.isStrong():
		return Reader{}, fmt.Errorf("%w: a view reads only strong tables: read %s outside it", kv.ErrUnsupported, name)
	default:
		return s.reader(now, t)
	}
}

// Table describes a table that a core has announced, unless the replica's user may not read it.
func (s *Snapshot) Table(name string) (feed.Table, bool) {
	t := s.tables[name]
	if t == nil || t.status == forbidden {
		return feed.Table{}, false
	}
	return feed.Table{Name: t.name, ID: t.id, Options: t.options, Indexes: t.indexes, Access: t.access}, true
}

// IsClosed reports whether the replica has stopped.
func (s *Snapshot) IsClosed() bool { return s.isClosed }

// Version returns the version of the strong tables.
func (s *Snapshot) Version() uint64 { return s.position.Version }

func (s *Snapshot) reader(now time.Duration, t *table) (Reader, error) {
	if s.isTooStale(now, t.freshAt) {
		return Reader{}, s.stale("table " + t.name)
	}
	r := s.readerOf(now, t)
	r.scope = s.scopeOf(t)
	return r, nil
}

func (s *Snapshot) readerOf(now time.Duration, t *table) Reader {
	r := Reader{Staleness: since(now, t.freshAt), table: t, time: s.eventualClock.read(now)}
	if t.access.AllowsOfflineWrites && s.cfg.Device != nil {
		r.contextSuffix = s.cfg.Device.ContextSuffix
	}
	if t.isStrong() {
		r.time, r.Version = s.strongClock.read(now), kv.VersionInfo{Version: s.position.Version, Staleness: r.Staleness}
	}
	return r
}

// whyMissing returns the error for a selected table without a copy, and whether to wait for another.
func (s *Snapshot) whyMissing(name string, sync uint64) (waits bool, _ error) {
	t := s.tables[name]
	switch {
	case t == nil && !s.selection[:s.numAnnounced].Has(name):
		return true, s.unannounced(name)
	case t != nil && t.status == copying:
		return true, s.notReady("the first copy of table %s is not complete", name)
	case s.Core != Core{} && s.answered.id < sync:
		return true, s.notReady("the node has not confirmed that table %.128q is still missing", name)
	case t == nil:
		return false, fmt.Errorf("table %.128q, among those that the replica may read: %w", name, kv.ErrNoTable)
	default:
		return false, s.refusal(t)
	}
}

// refusal returns the error for a table that the replica does not copy, or else nil.
func (s *Snapshot) refusal(t *table) error {
	switch t.status {
	case forbidden:
		return fmt.Errorf("%w: the replica's user may not read table %s: grant it that right", access.ErrForbidden, t.name)
	case local:
		return fmt.Errorf("%w: %s is a local table, which a replica cannot use: connect to a node", kv.ErrUnsupported, t.name)
	case forwarded:
		return fmt.Errorf("%w: %s is a content table or a sharded one, of which a replica has no copy: read it outside a view", kv.ErrUnsupported, t.name)
	case tooLarge:
		return fmt.Errorf("%w: with %s the copies would exceed %d bytes: raise --max-bytes (MaxBytes), or select fewer tables", ErrTooLarge, t.name, s.cfg.MaxBytes)
	case published, copying:
	}
	return nil
}

// CheckWrite returns an error if the table is known to be local. A write would change it at whichever
// core the replica happens to follow.
func (s *Snapshot) CheckWrite(name string) error {
	if t := s.tables[name]; t != nil && t.status == local {
		return s.refusal(t)
	}
	return nil
}

// Covers reports whether reads show everything that the core had when a sync was sent. It considers
// one table or, for the empty name, all.
func (s *Snapshot) Covers(sync uint64, name string) bool {
	// An unfinished first copy lags too: it may be discarded, and the next core may lack the table.
	lags := func(t *table) bool { return t != nil && (t.status == copying || t.hasCopy() && t.sync < sync) }
	if name != "" {
		return s.answered.id >= sync && !lags(s.tables[name])
	}
	return s.answered.id >= sync && !s.hasTable(lags)
}

func (s *Snapshot) hasTable(test func(*table) bool) bool {
	for _, t := range s.tables {
		if test(t) {
			return true
		}
	}
	return false
}

// Staleness returns that of the oldest copy, or kv.Forever if it is unknown.
func (s *Snapshot) Staleness(now time.Duration) time.Duration { return since(now, s.freshAt()) }

func (s *Snapshot) freshAt() time.Duration {
	at := s.answered.sentAt
	for _, t := range s.tables {
		if t.hasCopy() {
			at = min(at, t.freshAt)
		}
	}
	return at
}

func (s *Snapshot) isTooStale(now, freshAt time.Duration) bool {
	return s.cfg.MaxStaleness > 0 && since(now, freshAt) > s.cfg.MaxStaleness
}

// CheckReady returns nil if the replica has started, can serve reads of all its tables, and is not
// failing to follow the cores that it reaches. Otherwise it also reports whether waiting can help.
func (s *Snapshot) CheckReady(now time.Duration) (waits bool, _ error) {
	if waits, err := s.checkStarted(); err != nil {
		return waits, err
	}
	for _, name := range slices.Sorted(maps.Keys(s.tables)) {
		if t := s.tables[name]; t.status == tooLarge {
			return false, s.refusal(t)
		}
	}
	if s.isTooStale(now, s.freshAt()) {
		return true, s.stale("the replica")
	}
	if s.cannotFollow && s.cfg.Device == nil {
		return true, s.notReady("it reaches nodes, but cannot follow any")
	}
	return false, nil
}

func (s *Snapshot) checkStarted() (waits bool, _ error) {
	switch {
	case s.isClosed:
		return false, errClosed
	case !s.hasStarted:
		return true, s.notReady("the first copies are not complete")
	}
	return false, nil
}

func (s *Snapshot) behind(version uint64) error {
	return s.notReady("the copy is at version %d, and has not reached %d", s.position.Version, version)
}

// unannounced returns the error for a table of which no core has said anything.
func (s *Snapshot) unannounced(name string) error {
	if d := s.cfg.Device; d != nil && d.WhyNoCopy != nil && !s.hasStarted {
		if why := d.WhyNoCopy(); why != "" {
			return s.notReady("%s", why)
		}
	}
	return s.notReady("no node has said whether table %.128q exists", name)
}

func (s *Snapshot) notReady(format string, args ...any) error {
	return s.withProblem(reword.As("replica not ready: "+fmt.Sprintf(format, args...), kv.ErrNotReady))
}

func (s *Snapshot) stale(what string) error {
	return s.withProblem(fmt.Errorf("%w: %s has not been up to date within %s", kv.ErrStale, what, s.cfg.MaxStaleness))
}

func (s *Snapshot) withProblem(err error) error {
	if s.problem == nil {
		return fmt.Errorf("%w: try again", err)
	}
	return fmt.Errorf("%w: %w", err, s.problem)
}

func since(now, then time.Duration) time.Duration {
	if then == never {
		return kv.Forever
	}
	return now - then
}

// maxClockJitter is how far a core's time may seem to go back because a frame was delayed.
const maxClockJitter = time.Second

// coreClock estimates the time by which a core's keys expire, in microseconds: it is the last
// reported time plus the time since.
type coreClock struct{ offset, floor int64 }

func (c coreClock) read(now time.Duration) int64 { return max(c.floor, c.offset+now.Microseconds()) }

// adjusted returns the clock after a report. It pauses instead of taking a small step back, so that an
// expired key does not return. It does take a large one: the time of strong tables may stand still
// during an outage, and new keys would otherwise be hidden early for as long as that lasted.
func (c coreClock) adjusted(now time.Duration, reported time.Time) coreClock {
	next := coreClock{offset: reported.UnixMicro() - now.Microseconds(), floor: c.read(now)}
	if next.floor-reported.UnixMicro() > maxClockJitter.Microseconds() {
		next.floor = reported.UnixMicro()
	}
	return next
}
