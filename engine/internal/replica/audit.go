package replica

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// The self-audit finds and repairs data that has been corrupted in memory. This file has the
// replica's part; package engine schedules it and talks to the peers.
//
// Every key is stored with a fingerprint of its versions, and the replica keeps the sum of all
// fingerprints. That allows two checks:
//
//   - Scrub recomputes the fingerprints locally. A key whose fingerprint has changed is corrupt,
//     and Mend repairs it from a peer's copy.
//   - Replicas with equal clocks must have equal sums. If they do not, Survey and Differences
//     narrow the difference down to single keys, as with a Merkle tree. Correct then adopts the
//     majority's version, or Reissue keeps all variants as siblings if there is no majority.
//
// The second check relies on one invariant: a dot identifies one mutation, and therefore one
// timestamp and one value, on every replica and forever. Two versions with the same dot can be
// compared regardless of what else their replicas know, and if they differ, one of them is wrong.

// Fingerprint is a hash of a key and the dots, timestamps and values of its versions, high word
// first. It is the key's contribution to [Replica.Sum], and zero for a key without versions.
type Fingerprint [2]uint64

// Fingerprint returns the fingerprint that was stored with the key and the one computed from its
// versions now. They differ only if memory is corrupt.
func (r *Replica) Fingerprint(key string) (stored, actual Fingerprint) {
	e, _ := r.objects.get(key)
	sum := fingerprint(key, e.Versions)
	return Fingerprint(e.sum), Fingerprint(sum)
}

// Pack returns the objects of the keys in the form that Receive and Mend accept. It stops at about
// maxBytes but always includes the first key. An unknown key gets an empty object. Each object
// carries the latest dots of its key; otherwise the receiver would see the effect of mutations that
// its clock lacks. Pack is read-only.
func (r *Replica) Pack(keys []string, maxBytes int) Delta {
	out := r.packer(&Buffer{}, maxBytes)
	for _, key := range keys {
		packed := pack(r.objects.lookup(key, out.version()), r.log.latest(key))
		r.attachRecords(out.Buffer, &packed, merge.Selection{})
		if r.attachReceipts(&packed, nil); !out.add(packed) {
			break
		}
	}
	return out.delta()
}

// Mend repairs a corrupt key from a peer's versions and reports whether it succeeded. It accepts a
// result only if that has exactly the stored fingerprint. If the peer has the same data as this
// replica, the fingerprint itself was corrupted and is recomputed.
func (r *Replica) Mend(key string, theirs []Version) bool {
	e, _ := r.objects.get(key)
	actual := fingerprint(key, e.Versions)
	if actual == e.sum {
		return false
	}
	for _, vs := range [][]Version{corrected(e.Versions, theirs), copyFromPeer(theirs, e.Versions)} {
		if fingerprint(key, vs) == e.sum {
			r.swap(e, Object{Versions: vs, Context: e.Context})
			r.notifier.repaired(key)
			return true
		}
	}
	if fingerprint(key, theirs) != actual {
		return false
	}
	next := e
	next.sum = actual
	r.store(&e, &next)
	return true
}

// Correct overwrites the timestamps and values of the key's versions with those that right has
// under the same dots, and reports whether anything changed. This is not a mutation and is not
// replicated, so the caller must be sure that right is correct. The values are copied.
func (r *Replica) Correct(key string, right []Version) bool {
	old, _ := r.objects.get(key)
	next := entry{Versions: corrected(old.Versions, right), Context: old.Context}
	next.sum = fingerprint(key, next.Versions)
	r.store(&old, &next)
	if next.sum != old.sum {
		r.notifier.repaired(key)
	}
	return next.sum != old.sum
}

// Reissue writes the values of vs again, in order, as siblings with new dots that together
// supersede everything known about the key. It settles a disagreement about the value behind a dot:
// whatever other replicas hold under the old dots, all of them converge on the new siblings. The
// values are copied.
func (r *Replica) Reissue(key string, vs []Version, now clock.Timestamp) []clock.Dot {
	old, _ := r.objects.get(key)
	next := Object{Context: r.stripped(old.Context)}
	floor := max(latestTimestamp(old.Versions), latestTimestamp(vs))
	var dots []clock.Dot
	for _, v := range vs {
		dot := r.newDot(key)
		again := Version{Dot: dot, Stamp: r.nextStamp(now, floor, 0), Value: bytes.Clone(v.Value), Deleted: v.Deleted, Ends: v.Ends}
		next.Versions = withVersion(next.Versions, again.withOnlyMetadata(v.metadata()))
		r.outbox.add(old.at, dot, false)
		dots = append(dots, dot)
	}
	r.swap(old, next)
	return dots
}

// latestTimestamp returns the greatest timestamp among the versions.
func latestTimestamp(vs []Version) (t clock.Timestamp) {
	for _, v := range vs {
		t = max(t, v.Stamp)
	}
	return t
}

// copyFromPeer returns a copy of a peer's versions. Each gets the ancestry that is known locally,
// or else the peer's; ancestry is fixed by the writer, so either is valid.
func copyFromPeer(theirs, here []Version) []Version {
	out := corrected(theirs, theirs)
	for i, v := range out {
		out[i].Past = ancestryOfDot(here, v.Dot)
	}
	mergeAncestries(out, here, theirs)
	return out
}

// corrected returns a copy of vs in which each version that also occurs in right is replaced by
// that one, keeping its ancestry.
func corrected(vs, right []Version) []Version {
	out := slices.Clone(vs)
	for i, v := range out {
		if at := slices.IndexFunc(right, func(w Version) bool { return w.Dot == v.Dot }); at >= 0 {
			out[i] = right[at]
			out[i].Value = bytes.Clone(right[at].Value)
			out[i].Past = v.Past
		}
	}
	return out
}

// Scrub is the cursor of one incremental scan of a replica's keys. The zero Scrub starts a new
// pass. It must be used with only one replica.
type Scrub struct {
	next uint64 // hash of the first key not yet visited
}

// Scrubbed is the result of one call of [Replica.Scrub].
type Scrubbed struct {
	// Broken lists the corrupt keys, in hash order.
	Broken []string
	// Keys and Bytes say how much was checked.
	Keys  int
	Bytes int64
	// Done is set when the pass is complete.
	Done bool
}

// Scrub continues the pass s: it recomputes fingerprints and compares them with the stored ones. It
// stops after maxKeys keys or maxBytes bytes of keys and values, but checks at least one key. Keys
// written during the pass may or may not be checked. It is read-only, so it may run concurrently
// with other read-only calls, each with its own Scrub.
func (r *Replica) Scrub(s *Scrub, maxKeys int, maxBytes int64) Scrubbed {
	var out Scrubbed
	var buf [1]Version
	out.Done = r.objects.trie.ascend(s.next, func(k slot) bool {
		s.next = k.keyHash
		isBudgetUsed := out.Keys >= maxKeys || out.Bytes >= maxBytes
		if out.Keys > 0 && isBudgetUsed {
			return false
		}
		var actual sum128
		if k.isSpilled() { // its value is checked whenever it is read
			spilled := r.objects.spilled(k.cell)
			actual = spilled.fingerprint()
		} else {
			vs := r.objects.versions(k.cell, &buf)
			actual = fingerprint(k.key(), vs)
			out.Bytes += size(k.key(), vs)
		}
		if actual != k.sum {
			out.Broken = append(out.Broken, strings.Clone(k.key()))
		}
		out.Keys++
		return true
	})
	return out
}

const (
	// surveyKeys is the largest number of keys that a survey lists. For a larger span it reports
	// the sums of the subspans instead.
	surveyKeys = 16
	// maxListed limits the keys listed for a span that cannot be divided further.
	maxListed = 64
)

// SurveyFan is the number of subspans into which a span is divided.
const SurveyFan = trieFanout

// Span is a range of key hashes: those that share their first Bits bits with First. The zero Span
// covers all keys.
type Span struct {
	First uint64
	Bits  int
}

// IsValid reports whether the span is well formed. The methods of Replica accept only valid spans.
func (s Span) IsValid() bool {
	return s.Bits >= 0 && s.Bits <= 64 && s.Bits%trieBits == 0 && s.First&^s.mask() == 0
}

// mask selects the bits that all hashes in the span share.
func (s Span) mask() uint64 {
	return ^uint64(0) << (64 - s.Bits)
}

func (s Span) span() span {
	return span{lo: s.First, bits: s.Bits}
}

// Survey summarizes the keys of a span: either the sums of its SurveyFan subspans or, if there are
// few keys, the keys themselves. Sums and fingerprints are truncated to their low 64 bits.
type Survey struct {
	Sums []uint64
	Keys []SurveyedKey
}

// SurveyedKey is a key with the low 64 bits of its fingerprint.
type SurveyedKey struct {
	Key string
	Sum uint64
}

// Survey summarizes a span for comparison with a peer. It is read-only.
func (r *Replica) Survey(s Span) Survey {
	var out Survey
	if count, _ := r.objects.trie.total(s.span()); count > surveyKeys && s.Bits < 64 {
		sums := r.objects.trie.parts(s.span())
		out.Sums = sums[:]
		return out
	}
	out.Keys = r.listSpan(s)
	return out
}

// listSpan returns up to maxListed keys of the span.
func (r *Replica) listSpan(s Span) (keys []SurveyedKey) {
	for k := range r.objects.trie.within(s.span()) {
		if keys = append(keys, SurveyedKey{k.key(), k.sum[1]}); len(keys) == maxListed {
			break
		}
	}
	return keys
}

// Differences compares a peer's survey of a span with the local data. It returns either the
// subspans whose sums differ or, sorted, some of the keys whose versions differ. Replicas with
// different clocks may differ legitimately. It is read-only and tolerates a malformed survey.
func (r *Replica) Differences(s Span, theirs Survey) (parts []Span, keys []string) {
	if len(theirs.Sums) == SurveyFan && s.Bits < 64 {
		for i, sum := range r.objects.trie.parts(s.span()) {
			if part := s.span().part(i); sum != theirs.Sums[i] {
				parts = append(parts, Span{First: part.lo, Bits: part.bits})
			}
		}
		return parts, nil
	}
	held := map[string]uint64{}
	for _, k := range theirs.Keys {
		held[k.Key] = k.Sum
	}
	for _, k := range r.listSpan(s) {
		sum, there := held[k.Key]
		delete(held, k.Key)
		if !there || sum != k.Sum {
			keys = append(keys, k.Key)
		}
	}
	for key := range held {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return nil, keys
}

// sum128 is a number modulo 2^128, high word first.
type sum128 [2]uint64

// fingerprint hashes a key and its versions. It returns 0 for a key without versions.
func fingerprint(key string, vs []Version) sum128 {
	if len(vs) == 0 {
		return sum128{}
	}
	var buf [256]byte
	b := binary.AppendUvarint(buf[:0], uint64(len(key)))
	b = append(b, key...)
	for i := range vs {
		b = vs[i].appendFingerprint(b, xxh3.Hash128(vs[i].Value))
	}
	h := xxh3.Hash128(b)
	return sum128{h.Hi, h.Lo}
}

// appendFingerprint appends what a fingerprint covers of a version, given the hash of its value.
func (v *Version) appendFingerprint(b []byte, value xxh3.Uint128) []byte {
	id := v.Dot.Actor.Bytes()
	b = append(b, id[:]...)
	b = binary.BigEndian.AppendUint64(b, v.Dot.Counter)
	b = binary.BigEndian.AppendUint64(b, uint64(v.Stamp))
	b = binary.BigEndian.AppendUint64(b, value.Hi)
	b = binary.BigEndian.AppendUint64(b, value.Lo)
	if v.Deleted {
		b = append(b, 1)
	}
	if !v.Ends.IsNever() {
		b = append(append(b, 2), v.Ends[:]...)
	}
	if !v.EditTime.IsNever() {
		b = append(append(b, 3), v.EditTime[:]...)
	}
	return b
}

func (s sum128) plus(t sum128) sum128 {
	lo, carry := bits.Add64(s[1], t[1], 0)
	hi, _ := bits.Add64(s[0], t[0], carry)
	return sum128{hi, lo}
}

func (s sum128) minus(t sum128) sum128 {
	lo, borrow := bits.Sub64(s[1], t[1], 0)
	hi, _ := bits.Sub64(s[0], t[0], borrow)
	return sum128{hi, lo}
}
