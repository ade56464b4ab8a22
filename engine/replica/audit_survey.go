package replica

import "slices"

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
