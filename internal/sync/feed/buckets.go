package feed

// The hashes by which a device and a core compare a table. They are part of the protocol, and must not
// change.

import (
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/kv"
)

const (
	// MaxBuckets limits the buckets of a comparison, so that their sums fit into a sync.
	MaxBuckets = 1 << 18
	// maxKeysPerBucket is the mean that BucketsFor does not exceed. Smaller buckets need more sums, and
	// larger ones send more unchanged keys.
	maxKeysPerBucket = 16
	sumBytes         = 8
)

// BucketsFor returns the number of buckets for a number of keys: a power of two that leaves 8 to 16 keys
// in each, up to MaxBuckets.
func BucketsFor(keys int) int {
	n := 1
	for n < MaxBuckets && n*maxKeysPerBucket < keys {
		n *= 2
	}
	return n
}

// BucketOf returns the bucket of a key, from 0 to buckets-1.
func BucketOf(key string, buckets int) int {
	bucket, _ := bits.Mul64(xxh3.HashString(key), uint64(buckets))
	return int(bucket)
}

// HashOf returns what an entry adds to the sum of its bucket. It covers what the entry's ETag does, the
// key, the value and the expiry time to the microsecond. It ignores the rest of the context, which
// differs between cores and changes with writes to other keys; an older one still covers these versions.
func HashOf(e *kv.Entry) uint64 {
	b := appendHashed(make([]byte, 0, 256), e.Key, []byte(kv.Tag(e.Context)), e.Persistent, xxh3.Hash(e.Value))
	for _, value := range e.Values {
		b = binary.BigEndian.AppendUint64(b, xxh3.Hash(value))
	}
	if len(e.Siblings) > 1 {
		b = varfield.AppendText(b, string(e.State))
	}
	if !e.Expires.IsZero() {
		b = binary.AppendVarint(b, e.Expires.UnixMicro())
	}
	return xxh3.Hash(b)
}

// HashOfSingle is HashOf for an entry that has one version and does not expire.
func HashOfSingle(key string, tag []byte, isPersistent bool, valueHash uint64) uint64 {
	return xxh3.Hash(appendHashed(make([]byte, 0, 256), key, tag, isPersistent, valueHash))
}

// appendHashed appends the fields that the hash of every entry covers.
func appendHashed(b []byte, key string, tag []byte, isPersistent bool, valueHash uint64) []byte {
	b = varfield.AppendText(varfield.AppendText(b, key), tag)
	return binary.BigEndian.AppendUint64(appendFlags(b, isPersistent), valueHash)
}

// Sums is a device's answer to a Compare section. It describes the device's private copy of the table.
type Sums struct {
	Table string
	// Comparison is that of the Compare section.
	Comparison uint64
	// Buckets has, for each bucket, the sum of the HashOf of its entries, modulo 2^64. Zeros at its end
	// may be left out, and are not sent.
	Buckets []uint64
}

// NewSums returns the answer to a Compare section for an empty copy.
func NewSums(compare *Section) *Sums {
	return &Sums{Table: compare.Table, Comparison: compare.Comparison, Buckets: make([]uint64, compare.Buckets)}
}

// Add adds an entry to the result of NewSums, and returns its bucket.
func (s *Sums) Add(e *kv.Entry) (bucket int) {
	bucket = BucketOf(e.Key, len(s.Buckets))
	s.Buckets[bucket] += HashOf(e)
	return bucket
}

// Of returns the sum of a bucket.
func (s *Sums) Of(bucket int) uint64 {
	if bucket >= len(s.Buckets) {
		return 0
	}
	return s.Buckets[bucket]
}

func (s *Sums) validate() error {
	if len(s.Buckets) > MaxBuckets || !isName(s.Table) {
		return fmt.Errorf("%w: %d sums for table %.64q: send one for each bucket that the feed has named", ErrMalformed, len(s.Buckets), s.Table)
	}
	return nil
}

func (s *Sums) append(b []byte) []byte {
	sums := s.Buckets
	for len(sums) > 0 && sums[len(sums)-1] == 0 {
		sums = sums[:len(sums)-1]
	}
	return appendList(binary.AppendUvarint(varfield.AppendText(b, s.Table), s.Comparison), sums, binary.BigEndian.AppendUint64)
}

func (p *parser) sums() *Sums {
	s := &Sums{Table: p.Text(), Comparison: p.Number()}
	b := p.Take(sumBytes * uint64(p.UpTo(MaxBuckets)))
	s.Buckets = make([]uint64, len(b)/sumBytes)
	for i := range s.Buckets {
		s.Buckets[i] = binary.BigEndian.Uint64(b[i*sumBytes:])
	}
	p.Need(len(b) == 0 || s.Buckets[len(s.Buckets)-1] != 0)
	return s
}

// StartBucket appends the start of a Bucket section. Continue as after [StartSection].
func StartBucket(b []byte, table string, bucket int) []byte {
	return binary.AppendUvarint(StartSection(b, Bucket, table), uint64(bucket))
}
