package feed

import (
	"encoding/binary"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// Limits of requests.
const (
	// MaxRequestBytes limits an encoded Request or Sync.
	MaxRequestBytes = 4 << 20
	// MaxPatterns limits the patterns of a feed, including those that syncs have added.
	MaxPatterns = 1024
	// MaxNameBytes limits a replica's name, a pattern and a table's name.
	MaxNameBytes = 256
)

// Request opens a feed.
type Request struct {
	// Replica is a label for operators. It need not be unique, and may be empty.
	Replica string
	// Started is when the replica started, by its own clock. It tells replicas of one name apart.
	Started time.Time
	// Tables selects the tables. It may be empty, because a Sync can select more.
	Tables Selection
	// Copies lists the selected tables that the replica has published.
	Copies []Copy
	// Strong is the position of all strong tables among Copies. If there are none it is the last
	// one that the replica has seen, or zero. No catch-up of a strong table is older.
	Strong Position
	// IsDevice asks for a device's feed.
	IsDevice bool
	// FetchesLarge says that a device accepts references to entries, and comparisons of strong tables. Encode leaves
	// it out, like the next five fields; the transport sends them separately.
	FetchesLarge bool
	// ReadsPatches says that the replica can decode what AppendPatched appends.
	ReadsPatches bool
	// ReadsDifferences says that a device can decode the blocks of a Window.
	ReadsDifferences bool
	// PausesSpaces says that a device understands Access.SpacesPaused.
	PausesSpaces bool
	// FollowsReports asks for Reports sections in a device's feed.
	FollowsReports bool
	// IsPolled asks the transport to carry a device's feed in responses that end; see package poll.
	IsPolled bool
	// Followed, unless it is nil, narrows a device's feed to these keys.
	Followed *access.Keys
	// Opening, unless it is nil, saves a device round trips. A core of version 0.4.0 refuses it with ErrVersion.
	Opening *Opening

	wantsSiblingHashes bool
}

// Copy describes a table that a replica has.
type Copy struct {
	Table string
	// ID is the Section.ID with which the table was announced.
	ID uint64
	// Token is the resume token of an eventual table. It is empty for a strong table.
	Token string
	// MustCompare asks for a comparison even if the token is still good. A device sets it after an
	// interrupted catch-up, because only a comparison keeps the progress of that.
	MustCompare bool
	// Keys is the Access.Read of the copy, if the feed may have other keys, as with another Request.Followed. Otherwise it is nil.
	Keys *access.Keys
}

// Position identifies a state of the strong tables.
type Position struct {
	// History is opaque. Versions can be compared only if it is equal.
	History uint64
	Version uint64
}

// Sync asks the core to answer in the feed once it has sent everything that it has now.
type Sync struct {
	// ID is returned in Frame.Answered. It must not be 0.
	ID uint64
	// IsUrgent asks for a frame at once, instead of the next regular one. It is for a client that
	// waits; periodic syncs must not set it.
	IsUrgent bool
	// Tables selects more tables. They are announced no later than in the frame with the answer.
	Tables Selection
	Report Report
	// Deliveries names writes of a device, for Frame.Confirmed.
	Deliveries []push.Delivery
	// Sums is a device's answer to a Compare section. It is ignored if that comparison has been cancelled.
	Sums *Sums
}

// Report is what a replica says about itself, for the list of replicas.
type Report struct {
	// Changes counts the entries in the Live sections that it has received from this feed.
	Changes uint64
	// IsCaughtUp says that it has published the catch-ups of all announced tables.
	IsCaughtUp bool
	// LastFullCopy may have come from another core. It is zero if there has been none.
	LastFullCopy kv.FullCopy
	// Bytes estimates the memory of its copies. Sync.Encode leaves it out; the transport sends it separately.
	Bytes int64
	// DeviceID is the push.DeviceID under which a device now writes, as text. It is empty before the
	// first write. Pending describes its queue, and is set in every sync of a device.
	DeviceID string
	Pending  *kv.PendingSummary
}

// Selection is a list of patterns of table names, in the syntax of [path.Match].
type Selection []string

// Has reports whether one of the patterns matches a table's name.
func (s Selection) Has(table string) bool {
	return slices.ContainsFunc(s, func(pattern string) bool {
		isMatch, _ := path.Match(pattern, table) // an invalid pattern matches nothing
		return isMatch
	})
}

// Names returns the patterns that have no wildcards.
func (s Selection) Names() []string {
	return slices.DeleteFunc(slices.Clone(s), func(pattern string) bool { return strings.ContainsAny(pattern, `*?[\`) })
}

// Validate returns an error that wraps ErrMalformed if a pattern is empty, repeated or invalid, or if
// there are too many.
func (s Selection) Validate() error {
	if len(s) > MaxPatterns {
		return fmt.Errorf("%w: %d table patterns: give at most %d", ErrMalformed, len(s), MaxPatterns)
	}
	for i, pattern := range s {
		if _, err := path.Match(pattern, ""); err != nil || !isName(pattern) {
			return fmt.Errorf("%w: table pattern %.64q: give a name, or a pattern such as routes*", ErrMalformed, pattern)
		}
		if slices.Contains(s[:i], pattern) {
			return fmt.Errorf("%w: table pattern %.64q is repeated: give it once", ErrMalformed, pattern)
		}
	}
	return nil
}

func isName(s string) bool { return s != "" && len(s) <= MaxNameBytes }

// Validate returns an error that wraps ErrMalformed unless a core accepts the request.
func (r Request) Validate() error {
	if len(r.Replica) > MaxNameBytes {
		return fmt.Errorf("%w: the replica's name is too long: use at most %d bytes", ErrMalformed, MaxNameBytes)
	}
	seen := map[string]bool{}
	for _, c := range r.Copies {
		if seen[c.Table] || !isName(c.Table) {
			return fmt.Errorf("%w: copy of table %.64q: name each table once", ErrMalformed, c.Table)
		}
		seen[c.Table] = true
	}
	if r.Followed != nil {
		if err := CheckPrefixes(r.Followed.Prefixes); err != nil {
			return fmt.Errorf("%w: %w", ErrMalformed, err)
		}
	}
	return r.Tables.Validate()
}

// Encode returns the bytes that [DecodeRequest] reads.
func (r Request) Encode() []byte {
	b := appendList(varfield.AppendText(startMessage(r.IsDevice), r.Replica), r.Tables, varfield.AppendText)
	b = appendList(b, r.Copies, func(b []byte, c Copy) []byte {
		if b = varfield.AppendText(binary.AppendUvarint(varfield.AppendText(b, c.Table), c.ID), c.Token); r.IsDevice {
			b = appendFlags(b, c.MustCompare)
		}
		return b
	})
	b = appendTime(r.Strong.append(b), r.Started)
	if r.Followed != nil {
		b[0] = PrefixesVersion
		b = r.appendPrefixes(b)
	}
	if r.Opening != nil {
		return r.Opening.encode(b, r.Copies)
	}
	return b
}

func startMessage(isOfDevice bool) []byte {
	if isOfDevice {
		return []byte{DeviceVersion}
	}
	return []byte{Version}
}

// DecodeRequest decodes and validates a request. Errors: ErrMalformed, ErrVersion.
func DecodeRequest(b []byte) (Request, error) {
	if len(b) > 0 && b[0] >= OpeningVersion {
		return decodeOpening(b)
	}
	return decodeRequest(b)
}

func decodeRequest(b []byte) (Request, error) {
	p := newParser(b, MaxRequestBytes, PrefixesVersion)
	r := Request{Replica: p.Text(), Tables: parseList(p, p.Text), IsDevice: p.isOfDevice}
	r.Copies = parseList(p, func() Copy {
		c := Copy{Table: p.Text(), ID: p.Number(), Token: p.Text()}
		if p.isOfDevice {
			p.flags(&c.MustCompare)
		}
		return c
	})
	r.Strong, r.Started = p.position(), p.reportedTime()
	if p.isOfDevice && b[0] == PrefixesVersion {
		p.prefixes(&r)
	}
	if err := p.End(); err != nil {
		return Request{}, err
	}
	return r, r.Validate()
}

// Validate returns an error that wraps ErrMalformed unless a core accepts the sync.
func (s Sync) Validate() error {
	if s.ID == 0 {
		return fmt.Errorf("%w: the ID of a sync is 0: count from 1", ErrMalformed)
	}
	if err := s.validateDevicePart(); err != nil {
		return err
	}
	return s.Tables.Validate()
}

// Encode returns the bytes that [DecodeSync] reads.
func (s Sync) Encode() []byte {
	b := appendList(appendFlags(binary.AppendUvarint(startMessage(s.isOfDevice()), s.ID), s.IsUrgent, s.Report.IsCaughtUp), s.Tables, varfield.AppendText)
	c := s.Report.LastFullCopy
	b = appendTime(varfield.AppendText(binary.AppendUvarint(b, s.Report.Changes), c.Table), c.Finished)
	b = binary.AppendUvarint(binary.AppendUvarint(binary.AppendVarint(b, int64(c.Duration)), c.Keys), c.Bytes)
	if s.isOfDevice() {
		b = s.appendDevicePart(b)
	}
	return b
}

// DecodeSync decodes and validates a sync. Errors: ErrMalformed, ErrVersion.
func DecodeSync(b []byte) (Sync, error) {
	p := newParser(b, MaxRequestBytes, DeviceVersion)
	s := Sync{ID: p.Number()}
	p.flags(&s.IsUrgent, &s.Report.IsCaughtUp)
	s.Tables, s.Report.Changes = parseList(p, p.Text), p.Number()
	s.Report.LastFullCopy = kv.FullCopy{
		Table: p.Text(), Finished: p.reportedTime(), Duration: time.Duration(p.Signed()), Keys: p.Number(), Bytes: p.Number(),
	}
	if p.Need(len(s.Report.LastFullCopy.Table) <= MaxNameBytes); p.isOfDevice {
		p.devicePart(&s)
	}
	if err := p.End(); err != nil {
		return Sync{}, err
	}
	return s, s.Validate()
}

func (at Position) append(b []byte) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, at.History), at.Version)
}

func (p *parser) position() Position { return Position{History: p.Number(), Version: p.Number()} }

// reportedTime parses a time for the list of replicas. One that JSON cannot represent would make the
// whole list fail.
func (p *parser) reportedTime() time.Time {
	t := p.time()
	_, err := t.MarshalJSON()
	p.Need(err == nil)
	return t
}
