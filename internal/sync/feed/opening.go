package feed

// The request with which a device that returns becomes current in one round trip; see the package's overview.

import (
	"encoding/binary"
	"math/bits"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
)

const (
	// OpeningSync is the ID of the sync that is part of an Opening.
	OpeningSync = 1
	// OfferedComparison is the ID of a comparison that uses the sums of an Opening.
	OfferedComparison = 0
	// maxOfferedBuckets limits those sums, for all tables together.
	maxOfferedBuckets = 4096
)

// Opening is what a device would otherwise send in further requests.
type Opening struct {
	// User is the name that the device expects its login to have, or empty if it knows none.
	User string
	// Report is that of the sync OpeningSync. A core ignores it if the login has another name than User.
	Report Report
	// Sums may have, for the tables of some Copies, the sums of all their buckets, whose number is a power of two.
	Sums map[string][]uint64
	// Identity is for the section of that name. It is not encoded; the transport sets it.
	Identity string
}

// encode returns a request of OpeningVersion, which contains one of an earlier version.
func (o *Opening) encode(request []byte, copies []Copy) []byte {
	b := varfield.AppendText(varfield.AppendText([]byte{OpeningVersion}, request), o.User)
	b = varfield.AppendText(b, Sync{ID: OpeningSync, IsUrgent: true, Report: o.Report}.Encode())
	for _, c := range copies {
		b = appendList(b, o.Sums[c.Table], binary.BigEndian.AppendUint64)
	}
	return b
}

func decodeOpening(b []byte) (Request, error) {
	p := newParser(b, MaxRequestBytes, OpeningVersion)
	request, user, encodedSync := p.Take(p.Number()), p.Text(), p.Take(p.Number())
	if p.Err() != nil {
		return Request{}, p.Err()
	}
	r, err := decodeRequest(request)
	if err != nil {
		return Request{}, err
	}
	sync, err := DecodeSync(encodedSync)
	if err != nil {
		return Request{}, err
	}
	hasOnlyReport := len(sync.Tables)+len(sync.Deliveries) == 0 && sync.Sums == nil
	p.Need(r.IsDevice && sync.ID == OpeningSync && hasOnlyReport)
	r.Opening = &Opening{User: user, Report: sync.Report, Sums: p.offeredSums(r.Copies)}
	if err := p.End(); err != nil {
		return Request{}, err
	}
	return r, nil
}

func (p *parser) offeredSums(copies []Copy) map[string][]uint64 {
	all, room := map[string][]uint64{}, int64(maxOfferedBuckets)
	for _, c := range copies {
		buckets := p.UpTo(room)
		if !p.Need(bits.OnesCount64(uint64(buckets)) <= 1) {
			break
		}
		room -= buckets
		for range buckets {
			all[c.Table] = append(all[c.Table], p.sum())
		}
	}
	return all
}
