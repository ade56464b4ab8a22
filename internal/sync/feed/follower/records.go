package follower

// The records of a device's copy. The first byte of a key says what it is:
//
//	a TABLE 0 KEY HASH                an entry that is set aside: lost.Entry as JSON
//	c TABLE 0 ID LENGTH KEY CONTEXT   a confirmed delivery; the numbers are varints
//	d TABLE                           an unfinished catch-up: draftRecord as JSON
//	h                                 headRecord as JSON
//	p TABLE                           an announced table: tableRecord as JSON
//	r SEGMENT KEY                     a row: an entry of the feed with an empty key; SEGMENT has 8 bytes
//
// A row that awaits a large entry starts with awaitsEntry, and with three varints: 1 if the entry is required, its
// size, and its sum. The entry that is shown, or a delete, follows.
//
// Later releases must read these, or their devices would start without a copy.

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

const (
	recordsFormat = 1

	asidePrefix     = 'a'
	confirmedPrefix = 'c'
	draftPrefix     = 'd'
	headPrefix      = 'h'
	tablePrefix     = 'p'
	rowPrefix       = 'r'

	segmentBytes = 8
	// awaitsEntry is a byte with which no entry of the feed starts.
	awaitsEntry = 'a'
)

var errBadRecord = errors.New("a record is malformed")

// headRecord is what does not belong to one table. Every commit writes it.
type headRecord struct {
	Format int `json:"format"`
	// Omitted counts the entries that could not be set aside.
	Omitted int `json:"omitted,omitempty"`
	// Age is a clock that continues across restarts, and never goes back. A start advances it by the
	// wall-clock time since Wall, which is in Unix microseconds.
	Age  time.Duration `json:"age_ns"`
	Wall int64         `json:"wall_us"`
	// ClusterTime and StrongTime are the readings of the clocks by which keys expire, or 0.
	ClusterTime int64 `json:"cluster_time_us,omitempty"`
	StrongTime  int64 `json:"strong_time_us,omitempty"`
	// History and Version are the position of the strong tables.
	History uint64 `json:"history,omitempty"`
	Version uint64 `json:"version,omitempty"`
	// SyncedAt is the Age at which the last answered sync was sent.
	SyncedAt   *time.Duration `json:"synced_at_ns,omitempty"`
	HasStarted bool           `json:"started,omitempty"`
	// Added has the names that were selected beyond Config.Tables, and Announced the patterns whose tables
	// are all known.
	Added     []string `json:"added,omitempty"`
	Announced []string `json:"announced,omitempty"`
	// Prefixes are those of Follower.Follow.
	Prefixes []string `json:"prefixes,omitempty"`
	// Cluster is the view of the core that was last followed.
	Cluster *clusterRecord `json:"cluster,omitempty"`
}

type clusterRecord struct {
	Name       string   `json:"name"`
	Self       string   `json:"self"`
	Members    []string `json:"members"`
	Origins    []uint64 `json:"origins,omitempty"`
	RestoredAt uint64   `json:"restored_at_ms,omitempty"`
	Ancestors  []uint64 `json:"ancestors,omitempty"`
	AcceptedAt uint64   `json:"accepted_at_ms,omitempty"`
}

type tableRecord struct {
	Status  status          `json:"status"`
	ID      uint64          `json:"id"`
	Options kv.TableOptions `json:"options"`
	Indexes []kv.Index      `json:"indexes,omitempty"`
	Access  feed.FullAccess `json:"access,omitzero"`
	Segment uint64          `json:"segment,omitempty"`
	Token   []byte          `json:"token,omitempty"`
	Origin  uint64          `json:"origin,omitempty"`
	// FreshAt is the headRecord.Age at which the copy was last known to be up to date.
	FreshAt *time.Duration `json:"fresh_at_ns,omitempty"`
	// Followed is absent if the copy has all readable keys.
	Followed *access.Keys `json:"followed,omitempty"`
}

type draftRecord struct {
	ID      uint64 `json:"id"`
	Segment uint64 `json:"segment"`
	// IsDelta says that the segment has the differences from the published copy, including deletes.
	IsDelta  bool `json:"delta,omitempty"`
	IsStrong bool `json:"strong,omitempty"`
}

func encodeRecord(record any) []byte {
	b, _ := json.Marshal(record) //nolint:errchkjson // the records have only strings, integers and booleans
	return b
}

func (m *Machine) head(now time.Duration, wall time.Time) headRecord {
	s, origin := &m.state, m.device.saver.origin
	h := headRecord{
		Format: recordsFormat, Omitted: s.numOmitted, Age: origin + now, Wall: wall.UnixMicro(),
		ClusterTime: s.eventualClock.readIfSet(now), StrongTime: s.strongClock.readIfSet(now),
		History: s.position.History, Version: s.position.Version, SyncedAt: ageAt(s.answered.sentAt, origin),
		HasStarted: s.hasStarted, Added: s.selection[len(m.cfg.Tables):], Announced: s.selection[:s.numAnnounced], Prefixes: s.prefixes,
	}
	if c := s.Cluster; c != nil {
		h.Cluster = &clusterRecord{Name: c.Name, Self: c.Self, Origins: c.Lineage.Origins, RestoredAt: c.Lineage.RestoredAt}
		h.Cluster.Ancestors, h.Cluster.AcceptedAt = c.Lineage.Ancestors, c.Lineage.AcceptedAt
		for _, core := range c.Cores {
			h.Cluster.Members = append(h.Cluster.Members, core.Name)
		}
	}
	return h
}

func (c coreClock) readIfSet(now time.Duration) int64 {
	if c == (coreClock{}) {
		return 0
	}
	return c.read(now)
}

// ageAt converts a reading of the machine's clock to a headRecord.Age, and timeAt converts it back.
func ageAt(t, origin time.Duration) *time.Duration {
	if t == never {
		return nil
	}
	return new(origin + t)
}

func timeAt(age *time.Duration, origin time.Duration) time.Duration {
	if age == nil {
		return never
	}
	return *age - origin
}

func recordOf(t *table, origin time.Duration) tableRecord {
	r := tableRecord{Status: t.status, ID: t.id, Options: t.options, Indexes: t.indexes, Access: feed.FullAccessOf(t.access)}
	if t.hasCopy() {
		r.Segment, r.Token, r.FreshAt = t.segment.id, []byte(t.token), ageAt(t.freshAt, origin)
		r.Origin = t.origin
		r.Followed = t.followed
	}
	return r
}

func rowKey(segment uint64, key string) []byte {
	b := append(make([]byte, 0, 1+segmentBytes+len(key)), rowPrefix)
	return append(binary.BigEndian.AppendUint64(b, segment), key...)
}

func encodeRow(r *row) (b []byte) {
	if a := r.note(); a != nil {
		b = binary.AppendUvarint(binary.AppendUvarint([]byte{awaitsEntry, varfield.FlagIf(a.isRequired, 1)}, uint64(a.Bytes)), a.Sum)
	}
	var e kv.Entry
	if r.hasValue() {
		e = r.entry("")
		e.Key = ""
	}
	return feed.AppendOverlaps(feed.AppendEntry(b, &e), &e)
}

// decodeRow is the inverse of encodeRow.
func decodeRow(key string, b []byte) (*row, error) {
	var a *awaited
	p := varfield.NewParser(b, errBadRecord)
	if len(b) > 0 && b[0] == awaitsEntry {
		p.Take(1)
		a = &awaited{key: key, shown: coverage{freshAt: never}, isRequired: p.UpTo(1) == 1}
		a.Bytes, a.Sum = int(p.UpTo(feed.MaxFrameBytes)), p.Number()
	}
	e, err := feed.DecodeEntry(p.Left())
	if err != nil || p.Err() != nil {
		return nil, errBadRecord
	}
	e.Key = key
	if a != nil {
		return newRow(&e).awaiting(a), nil
	}
	return newRow(&e), nil
}

func confirmedKey(d push.Delivery) []byte {
	b := append(append([]byte{confirmedPrefix}, d.Table...), 0)
	b = binary.AppendUvarint(binary.AppendUvarint(b, d.TableID), uint64(len(d.Key)))
	return append(append(b, d.Key...), d.Context...)
}

// parseConfirmed is the inverse of confirmedKey, after its first byte.
func parseConfirmed(b []byte) (push.Delivery, error) {
	table, b, _ := bytes.Cut(b, []byte{0})
	id, n := binary.Uvarint(b)
	if n <= 0 {
		return push.Delivery{}, errBadRecord
	}
	b = b[n:]
	keyBytes, n := binary.Uvarint(b)
	if n <= 0 || keyBytes > uint64(len(b)-n) {
		return push.Delivery{}, errBadRecord
	}
	b = b[n:]
	return push.Delivery{Table: string(table), TableID: id, Key: string(b[:keyBytes]), Context: string(b[keyBytes:])}, nil
}
