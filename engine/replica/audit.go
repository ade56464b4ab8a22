package replica

import (
	"bytes"
	"slices"

	"github.com/kvnode/kvnode/clock"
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
		if !out.add(pack(r.objects.load(hashed(key), out.version()), r.log.latest(key))) {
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
	next := entry{Object: Object{Versions: corrected(old.Versions, right), Context: old.Context}}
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
		next.Versions = withVersion(next.Versions, Version{Dot: dot, Stamp: r.hybrid.Next(now, floor), Value: bytes.Clone(v.Value), Deleted: v.Deleted, Ends: v.Ends})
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
