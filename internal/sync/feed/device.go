package feed

// What the messages of a device's feed have beyond those of any replica.

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// Limits of a device's sync.
const (
	// MaxDeliveries limits Sync.Deliveries.
	MaxDeliveries = 1024
	// maxDeviceIDBytes limits Report.DeviceID.
	maxDeviceIDBytes = 64
)

// DeviceSyncInterval is the longest time that a device lets pass between two syncs.
const DeviceSyncInterval = 30 * time.Second

// Access says what a device's user may do with a table.
type Access struct {
	// Read is what the feed has of the table. It and Write lie within Request.Followed, without which it is never empty.
	Read  access.Keys `json:"read,omitzero"`
	Write access.Keys `json:"write,omitzero"`
	// AllowsOfflineWrites says that the table is of a kind that accepts pushes.
	AllowsOfflineWrites bool `json:"offline,omitempty"`
	// IsRestored says that the table has come from one of Lineage.Ancestors, and was not merely created again.
	IsRestored bool `json:"restored,omitempty"`
	// SendTime is for push.Write.SendTime, in Unix milliseconds. It is about the cluster's time, but may be far ahead
	// of it. It rises in steps, each of which an Alter section announces. It is zero unless AllowsOfflineWrites is set
	// and all members know send times.
	SendTime int64 `json:"send_time,omitempty"`
	// Handler and HandlerConfig are the active ones, with which a browser merges what it shows. They are set only with
	// AllowsOfflineWrites.
	Handler       string `json:"handler,omitempty"`
	HandlerConfig string `json:"handler_config,omitempty"`
	// HandlerSHA256 identifies the handler's module, in hex. A browser sends the result of its own merge only if it has
	// that module. It is empty while the handler is disabled.
	HandlerSHA256 string `json:"handler_sha256,omitempty"`
	// Spaces is the version of the user's memberships, in decimal. It is set only for the tables of the user's spaces.
	Spaces string `json:"spaces,omitempty"`
	// SpacesEpoch changes when the table of members is restored or created again, which ends rights without a removal.
	SpacesEpoch string `json:"spaces_epoch,omitempty"`
	// SpacesProofs has a proof of membership for each space in Read, by its prefix; see EpochOf.
	SpacesProofs map[string]string `json:"spaces_proofs,omitempty"`
	// SpacesPaused says that the core does not know the user's memberships. Read and Write then have no spaces, and the
	// device keeps those of its copy; see WithSpacesOf. It does not change within a feed.
	SpacesPaused bool `json:"spaces_paused,omitempty"`

	handlerHasRules, removalsWin, isIncomplete bool
	runRules                                   string
	handlerLimits                              kv.Limits
}

// FullAccess is an Access as it is sent and stored. Users' programs can reach Access, so its newer fields are exported
// only here.
type FullAccess struct {
	Access

	// HandlerHasRules says that the module HandlerSHA256 has rules of its own, and that the device may download it.
	HandlerHasRules bool `json:"handler_has_rules,omitempty"`
	// RemovalsWin is that of the active handler.
	RemovalsWin bool `json:"removals_win,omitempty"`
	// RunRules is the configuration of json-merge, including that of a plugin. It is set only if pages may write the runs
	// of typed text, which all members and the handler must know.
	RunRules string `json:"run_rules,omitempty"`
	// HandlerLimits are those of the active handler, if it is not built in. A core that sends them also serves metered modules.
	HandlerLimits kv.Limits `json:"handler_limits,omitzero"`
	// IsIncomplete says that the core is still getting or compiling the handler, so that HandlerHasRules and RunRules may
	// be missing. It is for the publisher, and is not sent.
	IsIncomplete bool `json:"-"`
}

// FullAccessOf returns all fields of an Access.
func FullAccessOf(a Access) FullAccess {
	return FullAccess{a, a.handlerHasRules, a.removalsWin, a.runRules, a.handlerLimits, a.isIncomplete}
}

// AsAccess is the inverse of FullAccessOf.
func (f FullAccess) AsAccess() Access {
	f.handlerHasRules = f.HandlerHasRules
	f.removalsWin = f.RemovalsWin
	f.runRules = f.RunRules
	f.handlerLimits = f.HandlerLimits
	f.isIncomplete = f.IsIncomplete
	return f.Access
}

// Equal reports whether all fields are equal, apart from SpacesProofs, which follow from the others.
func (a Access) Equal(other Access) bool {
	return a.Read.Equal(other.Read) && a.Write.Equal(other.Write) && a.AllowsOfflineWrites == other.AllowsOfflineWrites &&
		a.IsRestored == other.IsRestored && a.SendTime == other.SendTime && a.Spaces == other.Spaces && a.SpacesEpoch == other.SpacesEpoch &&
		a.Handler == other.Handler && a.HandlerConfig == other.HandlerConfig && a.HandlerSHA256 == other.HandlerSHA256 &&
		a.handlerHasRules == other.handlerHasRules && a.removalsWin == other.removalsWin && a.SpacesPaused == other.SpacesPaused &&
		a.runRules == other.runRules && a.handlerLimits == other.handlerLimits && a.isIncomplete == other.isIncomplete
}

// isOfDevice reports whether the sync needs DeviceVersion.
func (s Sync) isOfDevice() bool {
	return len(s.Deliveries) > 0 || s.Sums != nil || s.Report.DeviceID != "" || s.Report.Pending != nil
}

func (s Sync) validateDevicePart() error {
	switch {
	case len(s.Deliveries) > MaxDeliveries:
		return fmt.Errorf("%w: a sync names %d writes: name at most %d", ErrMalformed, len(s.Deliveries), MaxDeliveries)
	case len(s.Report.DeviceID) > maxDeviceIDBytes:
		return fmt.Errorf("%w: the device's ID has over %d bytes: send the one of its pushes", ErrMalformed, maxDeviceIDBytes)
	case s.Sums != nil:
		return s.Sums.validate()
	}
	return nil
}

func (s Sync) appendDevicePart(b []byte) []byte {
	b = varfield.AppendText(appendFlags(b, s.Report.Pending != nil, s.Sums != nil), s.Report.DeviceID)
	b = binary.AppendUvarint(b, uint64(max(0, s.Report.Bytes)))
	if p := s.Report.Pending; p != nil {
		for _, n := range []int64{int64(p.Writes), int64(p.Blocked), p.Bytes, p.MaxBytes, int64(p.Age)} {
			b = binary.AppendUvarint(b, uint64(max(0, n)))
		}
	}
	b = appendList(b, s.Deliveries, func(b []byte, d push.Delivery) []byte {
		return varfield.AppendText(varfield.AppendText(binary.AppendUvarint(varfield.AppendText(b, d.Table), d.TableID), d.Key), d.Context)
	})
	if s.Sums != nil {
		b = s.Sums.append(b)
	}
	return b
}

func (p *parser) devicePart(s *Sync) {
	var hasPending, hasSums bool
	p.flags(&hasPending, &hasSums)
	s.Report.DeviceID, s.Report.Bytes = p.Text(), p.UpTo(math.MaxInt64)
	if hasPending {
		s.Report.Pending = &kv.PendingSummary{
			Writes: int(p.UpTo(math.MaxInt32)), Blocked: int(p.UpTo(math.MaxInt32)),
			Bytes: p.UpTo(math.MaxInt64), MaxBytes: p.UpTo(math.MaxInt64), Age: time.Duration(p.UpTo(math.MaxInt64)),
		}
	}
	for n := p.UpTo(MaxDeliveries); n > 0 && p.Err() == nil; n-- {
		s.Deliveries = append(s.Deliveries, push.Delivery{Table: p.Text(), TableID: p.Number(), Key: p.Text(), Context: p.Text()})
	}
	if hasSums {
		s.Sums = p.sums()
	}
	p.Need(s.isOfDevice())
}

// appendBits appends a number of booleans, eight to a byte.
func appendBits(b []byte, bits []bool) []byte {
	b = binary.AppendUvarint(b, uint64(len(bits)))
	for eight := range slices.Chunk(bits, 8) {
		b = appendFlags(b, eight...)
	}
	return b
}

func (p *parser) bits(limit int64) []bool {
	bits := make([]bool, p.UpTo(limit))
	for eight := range slices.Chunk(bits, 8) {
		packed := p.Byte()
		for i := range eight {
			eight[i] = packed&(1<<i) != 0
		}
	}
	return bits
}
