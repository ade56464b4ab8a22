package engine

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/partial"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

// A read of one value, or of a key without versions, has an ordinary token also in a three-way table,
// because its tag says what was read. Any other read gets an edit token. That begins with
// partial.FullToken, and has these fields between the binding and the causal context:
//
//	form       one of the constants below, with the flags and fields of package readinfo
//	ID         only for formMerged: a hash of the value
//	parents    their number, then for each the index of its actor among the listed entries, and its counter

// The forms of an edit token say what the client has got.
const (
	// formMerged is a value that the siblings were merged to.
	formMerged byte = iota
	// formAbsent is no value.
	formAbsent
	// formUnresolved is the siblings. The first parent is the one that was shown as the value.
	formUnresolved
	// formOwnValue and formOwnDelete are the client's own write, which has left siblings. Such a token
	// is always partial.
	formOwnValue
	formOwnDelete
)

// seenKey is the state of a key that a reader has seen.
type seenKey struct {
	// versions are sorted by dot, and include hidden deletes and expired values.
	versions []replica.Version
	seen     []clock.Dot
}

// edit returns the edit of a write that is based on the read, which has shown the entry.
func (r seenKey) edit(shown *kv.Entry) merge.Edit {
	e := merge.Edit{Read: merge.FullRead, IsMerged: true, Base: merge.Value{Bytes: shown.Value}}
	e.Parents = slices.Grow(e.Parents, len(r.versions))
	for _, v := range r.versions {
		e.Parents = append(e.Parents, v.Dot)
	}
	switch {
	case !isDecided(*shown):
		e.Base = merge.Value{Kind: merge.Unknown}
	case !shown.Exists():
		e.Base = merge.Value{Kind: merge.Absent}
	}
	return e
}

// editOfRead is seenKey.edit, and keeps a merged value for the writes that may be based on it. Even if
// no client has asked here, one may have got the same value from a read replica.
func (sh *sharedState) editOfRead(t *table, r seenKey, shown *kv.Entry) merge.Edit {
	e := r.edit(shown)
	if e.Base.Kind == merge.Present && !t.hasTypedValues() {
		e.MergedID = mergedID(t, shown.Key, shown.Value)
		sh.keepMerged(t, shown.Key, e.MergedID, shown.Value, r.versions)
	}
	return e
}

// tokenOfRead returns the token of a read that has shown the entry.
func (sh *sharedState) tokenOfRead(t *table, r seenKey, shown *kv.Entry) string {
	e, form := sh.editOfRead(t, r, shown), formAbsent
	var value *[]byte
	switch e.Base.Kind {
	case merge.Present:
		form = formMerged
	case merge.Unknown:
		// A client that reads only the value of an unresolved key gets the newest sibling. That becomes the first
		// parent, so that a narrowed token replaces only this sibling.
		values := slices.DeleteFunc(replica.Canonical(r.versions), func(v replica.Version) bool { return v.Deleted })
		at := slices.Index(e.Parents, values[len(values)-1].Dot)
		e.Parents[0], e.Parents[at], form = e.Parents[at], e.Parents[0], formUnresolved
		value = &values[len(values)-1].Value
	case merge.Absent, merge.Missing, merge.Expired:
	}
	info := sh.infoOfRead(t, shown.Key, r.versions, value)
	token := sh.editToken(t, shown.Key, form, info, e, r.seen, sh.unexpired(t, r.versions))
	if shown.State == kv.Unavailable { // the node is about to merge these siblings, so nobody should replace them
		return partial.Narrow(token)
	}
	return token
}

// tokenOfWrite returns the token of a write. In a three-way table it covers only what the client has
// written, and not the siblings that it has not seen.
func (sh *sharedState) tokenOfWrite(t *table, w *replica.Write, d replica.Written) string {
	isOwn := len(d.Versions) == 1 && (d.Versions[0].Dot == d.Dot || d.Dot.IsZero()) // a home tells the dot only if it may differ
	hasEditTokens := t.isThreeWay() && !t.hasTypedValues() && w.Fork == nil
	wasRebased := hasEditTokens && isOwn && w.Context != nil && differsFromSent(d.Versions[0].Dot, d.Versions, w.Value, w.Delete)
	leavesOnlyOwnValue, leavesNothing := isOwn && !w.Delete && !wasRebased, w.Delete && len(d.Versions) == 0
	info := sh.infoOfWrite(t, w, &d)
	// Only an edit token says that its hash is that of a deleted value.
	isOrdinaryEnough := leavesOnlyOwnValue || leavesNothing && info.Hash == 0
	if !hasEditTokens || isOrdinaryEnough {
		return sh.token(t, w.Key, d.Context, d.Versions, info)
	}
	// Anna's put has become a sibling of Bob's, and she writes again with the token that it returns. If that
	// covered the whole key, her second put would discard Bob's edit, which she has never seen.
	seen, e := appendLastDots(nil, d.Context), merge.Edit{Parents: []clock.Dot{d.Dot}}
	own := versionsOfOwnTag(d.Dot, differsFromSent(d.Dot, d.Versions, w.Value, w.Delete))
	if !w.Delete && w.Edit != nil {
		info.LastRead = string(w.Edit.LastRead)
	}
	switch {
	case !w.Delete && d.Dot.IsZero() && w.Context != nil:
		// The edit was rebased, and has lost against a delete, so nothing was written. The next one counts by its base alone.
		return sh.editToken(t, w.Key, formMerged, info, merge.Edit{MergedID: mergedID(t, w.Key, w.Value)}, nil, nil)
	case !w.Delete:
		return sh.editToken(t, w.Key, formOwnValue, info, e, withActorOf(d, seen), own)
	case replica.IsAbsent(d.Versions):
		return sh.editToken(t, w.Key, formAbsent, info, seenKey{versions: d.Versions}.edit(&kv.Entry{State: kv.Single}), seen, nil)
	case d.New && !d.Dot.IsZero():
		// The delete has left a tombstone beside a value that its client has not seen.
		return sh.editToken(t, w.Key, formOwnDelete, info, e, seen, own)
	}
	return sh.tokenOfLosingDelete(t, w, info)
}

// withActorOf adds a write's dot to the last dots of its context, if that lacks its actor. The client has then repeated a
// write whose actor has been retired since. A token names a parent by the index of its actor, and without the parent the
// client's next write would have no base.
func withActorOf(d replica.Written, seen []clock.Dot) []clock.Dot {
	if d.Context[d.Dot.Actor] == 0 {
		seen = append(seen, d.Dot)
		slices.SortFunc(seen, clock.Dot.Compare)
	}
	return seen
}

// differsFromSent reports whether a rebase has stored something else in the version d than its client has sent.
func differsFromSent(d clock.Dot, stored []replica.Version, sent []byte, isDelete bool) bool {
	return slices.ContainsFunc(stored, func(v replica.Version) bool {
		return v.Dot == d && (v.Deleted != isDelete || !isDelete && !bytes.Equal(v.Value, sent))
	})
}

// versionsOfOwnTag returns the versions that the tag of a client's write names. That is only the write's version d, so the
// tag satisfies no condition while the key has others. After a rebase d is named twice, which matches no state of a key.
func versionsOfOwnTag(d clock.Dot, wasRebased bool) []replica.Version {
	if wasRebased {
		return []replica.Version{{Dot: d}, {Dot: d}}
	}
	return []replica.Version{{Dot: d}}
}

// tokenOfLosingDelete returns the token of a delete that has written nothing, if the key has a value that its client has not
// seen. It covers at most what the client had read.
func (sh *sharedState) tokenOfLosingDelete(t *table, w *replica.Write, info readinfo.Info) string {
	parents := parentsOfWrite(w)
	isPartial := w.IsPartial || w.Edit != nil && w.Edit.Read == merge.PartialRead
	namesAll := !slices.ContainsFunc(parents, func(d clock.Dot) bool { return !w.Context.Covers(d) })
	if mayBeTakenBack := info.Hash != 0; !mayBeTakenBack || isPartial || !namesAll {
		return sh.editToken(t, w.Key, formAbsent, info, merge.Edit{}, nil, nil)
	}
	// The client may put the value back at a node that lacks its edits. They would count again when they arrive there.
	return sh.editToken(t, w.Key, formAbsent, info, merge.Edit{Parents: parents}, appendLastDots(nil, w.Context), nil)
}

// infoOfWrite returns what the token of a write says about its value.
func (sh *sharedState) infoOfWrite(t *table, w *replica.Write, d *replica.Written) readinfo.Info {
	created := sh.creationOfWrite(t, w)
	mayBeRepeated := !d.New && !d.Dot.IsZero() && w.Edit != nil
	if mayBeRepeated {
		// A key is erased and created again, and a proxy repeats that within ten minutes. Only the context shows that the
		// first attempt came after the erasure. Without it, the client's next edit would be refused.
		since := max(sh.erasureTime()-erasure.Time(w.Edit.Age()), erasure.Time(w.Edit.ReadCreated))
		created = sh.creationOfRepeated(t, w, d.Dot, since)
	}
	switch {
	case w.Delete && t.hasNotes():
		deleted := t.baseOf(w, d.Previous)
		info := infoOfDelete(t, created, deleted)
		hasReadHash := w.Edit != nil && w.Edit.ReadHash != 0
		if hasReadHash && !isHashOfRead(w.Edit.ReadHash, t, w.Key, deleted) {
			// The delete has been repeated at a node that lacks the value, or was decided by its home node. Without the
			// hash, putting the document back would add its sums to those of a copy that has survived.
			info.Hash = w.Edit.ReadHash
		}
		return info
	case w.Delete, w.Fork != nil:
		return infoOf(t, created, nil)
	}
	info := infoOf(t, created, &w.Value)
	info.Time = sh.timeOfWrite(t, d.Versions, d.Dot)
	return info
}

func (sh *sharedState) editToken(t *table, key string, form byte, info readinfo.Info, e merge.Edit, seen []clock.Dot, current []replica.Version) string {
	secrets := sh.store.secrets()
	if len(secrets) == 0 {
		return ""
	}
	binding := tokenBinding(t, key)
	isParent := func(a clock.Actor) bool {
		return slices.ContainsFunc(e.Parents, func(p clock.Dot) bool { return p.Actor == a })
	}
	seen, omitted := sh.store.abbreviationFor(t.partition(key), t.isReplicated()).Abbreviate(make([]clock.Dot, 0, usualActors), seen, isParent)
	b := info.Append(binary.BigEndian.AppendUint64(append(make([]byte, 0, 256), partial.FullToken), binding), form)
	if form == formMerged {
		b = append(b, e.MergedID[:]...)
	}
	b = binary.AppendUvarint(b, uint64(len(e.Parents)))
	for _, p := range e.Parents {
		b = binary.AppendUvarint(b, uint64(slices.IndexFunc(seen, func(d clock.Dot) bool { return d.Actor == p.Actor })))
		b = binary.AppendUvarint(b, p.Counter)
	}
	b = appendTokenEntries(b, seen, omitted)
	return backend.JoinContext(appendTag(make([]byte, 0, 64), binding, replica.VersionTagOf(current)), sh.store.signer.appendCode(b, secrets[0], b))
}

var errTruncatedToken = fmt.Errorf("%w (truncated)", kv.ErrBadContext)

// decodeEditToken decodes an edit token from its ID on. isNarrowed says that the token
// began with partial.Token.
func decodeEditToken(form byte, b []byte, isNarrowed bool) (tokenBody, error) {
	e := &merge.Edit{Read: merge.FullRead}
	lacksID := form == formMerged && len(b) < len(e.MergedID)
	if form > formOwnDelete || lacksID {
		return tokenBody{}, errTruncatedToken
	}
	if form == formMerged {
		b = b[copy(e.MergedID[:], b):]
	}
	hasSeenOneValue := form == formOwnValue || form == formUnresolved && isNarrowed
	numbers, b, ok := cutParents(b)
	body, err := decodeTokenEntries(b)
	if !ok || err != nil {
		return tokenBody{}, errTruncatedToken
	}
	actors := clock.SortedActors(body.listed)
	for pair := range slices.Chunk(numbers, 2) {
		if pair[0] >= uint64(len(actors)) {
			return tokenBody{}, errTruncatedToken
		}
		e.Parents = append(e.Parents, clock.Dot{Actor: actors[pair[0]], Counter: pair[1]})
	}
	switch {
	case len(e.Parents) > 0 && hasSeenOneValue:
		e.Parents, e.Read, e.Base.Kind = e.Parents[:1], merge.PartialRead, merge.Missing
	case form == formMerged:
		e.IsMerged, e.Base.Kind = true, merge.Missing
	case form == formUnresolved:
		e.IsMerged, e.Base.Kind = true, merge.Unknown
	case form == formOwnDelete && len(e.Parents) == 1:
		e.Read, e.Base.Kind = merge.PartialRead, merge.Absent
	default:
		e.Base.Kind = merge.Absent
	}
	body.edit = e
	return body, nil
}

// cutParents reads the number of parents, and two numbers for each.
func cutParents(b []byte) (numbers []uint64, rest []byte, ok bool) {
	count, size := binary.Uvarint(b)
	if size <= 0 || count > uint64(len(b)) {
		return nil, nil, false
	}
	for b = b[size:]; len(numbers) < 2*int(count); b = b[size:] {
		var n uint64
		if n, size = binary.Uvarint(b); size <= 0 {
			return nil, nil, false
		}
		numbers = append(numbers, n)
	}
	return numbers, b, true
}
