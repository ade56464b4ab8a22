package engine

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/abbreviation"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/internal/model/partial"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

// A context token carries a causal context to the client and back. It consists of a format version,
// a hash of (table, epoch, key), the context, and an HMAC (RFC 2104) that only members can compute.
// Tokens are untrusted input: a forged context could cover future mutations, and so hide them from
// everyone.
//
// The context is a list of actors and counters. If it is abbreviated (retire_abbreviation.go), the ID of
// the omitted entries follows.
//
// A token that says something about the value (package readinfo) has describedTokenVersion.
const (
	tokenVersion          = 1
	describedTokenVersion = 6
	tokenHeader           = 1 + 8
	tokenCode             = 16
	actorBytes            = 16
	// usualActors is the number of actors that fit in a buffer on the stack.
	usualActors = 8
)

// token returns the context token of a read. It encodes the causal context seen, and a tag that
// identifies the versions that were current. versionTag holds those versions, sorted by dot.
func (sh *sharedState) token(t *table, key string, seen clock.Context, versionTag []replica.Version, info readinfo.Info) string {
	return sh.tokenOf(t, key, appendLastDots(make([]clock.Dot, 0, usualActors), seen), versionTag, versionTag, info)
}

// infoOf returns what a token says about a value that was created at the given time. value is nil unless the client has
// got exactly one stored value.
func infoOf(t *table, created erasure.Time, value *[]byte) (info readinfo.Info) {
	if created > erasure.LongAgo {
		info.Created = int64(created)
	}
	if value != nil && t.mergeMode() == kv.MergeThreeWay {
		info.Hash = readinfo.HashOf(*value)
	}
	return info
}

// infoOfRead is infoOf for a client that has read these versions.
func (sh *sharedState) infoOfRead(t *table, key string, versions []replica.Version, value *[]byte) readinfo.Info {
	created := sh.creationOfRead(t, key, versions)
	if len(versions) == 0 && t.isThreeWay() {
		created = sh.erased(t, key).Latest // whatever the client creates is newer than this mark
	}
	info := infoOf(t, created, value)
	info.Time = timeOfRead(t, versions)
	return info
}

// appendLastDots appends the last dot of each actor in seen, and sorts the result.
func appendLastDots(dots []clock.Dot, seen clock.Context) []clock.Dot {
	for a, counter := range seen {
		dots = append(dots, clock.Dot{Actor: a, Counter: counter})
	}
	slices.SortFunc(dots, clock.Dot.Compare)
	return dots
}

// tokenOf is token for a context in the form that appendLastDots returns. all is versionTag and the
// versions that have expired.
func (sh *sharedState) tokenOf(t *table, key string, seen []clock.Dot, all, versionTag []replica.Version, info readinfo.Info) string {
	secrets := sh.store.secrets()
	if len(secrets) == 0 {
		return "" // there is no secret before a node is ready, and no reader either
	}
	binding := tokenBinding(t, key)
	tag := appendTag(make([]byte, 0, 64), binding, replica.VersionTagOf(versionTag))
	hasVersion := func(a clock.Actor) bool {
		return slices.ContainsFunc(all, func(v replica.Version) bool { return v.Dot.Actor == a })
	}
	seen, omitted := sh.store.abbreviationFor(t.partition(key), t.isReplicated()).Abbreviate(make([]clock.Dot, 0, usualActors), seen, hasVersion)
	return backend.JoinContext(tag, sh.store.signer.appendToken(make([]byte, 0, 192), secrets[0], binding, info, seen, omitted))
}

// appendToken encodes a token into b, which must be empty.
func (s *signer) appendToken(b, secret []byte, binding uint64, info readinfo.Info, seen []clock.Dot, omitted abbreviation.ID) []byte {
	b = binary.BigEndian.AppendUint64(append(b, tokenVersion), binding)
	if info != (readinfo.Info{}) {
		b[0] = describedTokenVersion
		b = info.Append(b, 0)
	}
	b = appendTokenEntries(b, seen, omitted)
	return s.appendCode(b, secret, b)
}

func appendTokenEntries(b []byte, seen []clock.Dot, omitted abbreviation.ID) []byte {
	for _, d := range seen {
		id := d.Actor.Bytes()
		b = binary.AppendUvarint(append(b, id[:]...), d.Counter)
	}
	if omitted != (abbreviation.ID{}) {
		b = omitted.Append(b)
	}
	return b
}

// readContext decodes a context token for this table and key. Anything else, including a bare tag,
// is ErrBadContext.
func (sh *sharedState) readContext(t *table, key, text string) (replica.Precondition, error) {
	seen, err := sh.readSeen(t, key, text)
	if err == nil && seen.Context == nil {
		err = fmt.Errorf("%w (an ETag does not say what was seen, as Kvnode-Context does)", kv.ErrBadContext)
	}
	if err == nil {
		sh.followSuccessors(t, key, &seen)
	}
	return seen, err
}

// readSeen decodes a context token or a bare tag. Tokens of level 1 have no tag.
func (sh *sharedState) readSeen(t *table, key, text string) (seen replica.Precondition, err error) {
	tag, token, err := backend.SplitContext(text)
	switch {
	case err != nil:
		return seen, err
	case tag != nil:
		versionTag, err := readTag(t, key, tag)
		seen.Standing = &versionTag
		if err != nil || token == nil {
			return seen, err
		}
	}
	seen.Whole = seen.Standing == nil
	body, err := sh.store.signer.openToken(sh.store.secrets(), t, key, token)
	seen.Info = body.info
	if seen.Context, seen.Edit = body.listed, body.edit; body.omitted != (abbreviation.ID{}) {
		omitted := sh.store.abbreviationWith(body.omitted, t.partition(key), t.isReplicated())
		if omitted == nil && tag == nil {
			return seen, fmt.Errorf("%w (its tag is missing)", kv.ErrBadContext)
		}
		omitted.Expand(seen.Context)
		seen.IsPartial = omitted == nil
	}
	if t.isReplicated() { // a local table's versions keep naming retired actors
		seen.Over = sh.store.takeRetired(seen.Context)
	}
	return seen, err
}

// takeRetired removes the retired actors from a context, and returns their entries.
func (s *store) takeRetired(seen clock.Context) clock.Context {
	over := clock.Context{}
	maps.DeleteFunc(seen, func(a clock.Actor, n uint64) bool {
		if s.isRetired(a) {
			over[a] = n
		}
		return over[a] > 0
	})
	return over
}

// readCondition decodes the space-separated tokens of IfUnchanged, of which one must match. If none
// is valid for this table and key, it returns the error of the first. Of a partial context only the tag
// counts, which says all that a condition needs.
func (sh *sharedState) readCondition(t *table, key, tokens string) (seen []replica.Precondition, err error) {
	for token := range strings.FieldsSeq(tokens) {
		one, bad := sh.readSeen(t, key, token)
		if one.IsPartial {
			one = replica.Precondition{Standing: one.Standing, Edit: one.Edit}
		}
		if bad == nil {
			seen = append(seen, one)
		} else if err == nil {
			err = bad
		}
	}
	if len(seen) > 0 {
		err = nil
	}
	return seen, err
}

// tokenBody is what a token says.
type tokenBody struct {
	info    readinfo.Info
	listed  clock.Context
	omitted abbreviation.ID // zero if the whole context is listed
	edit    *merge.Edit     // nil unless it is an edit token
}

// openToken verifies and decodes a token. It accepts any of the secrets, because each side of a
// network split may have generated its own.
func (s *signer) openToken(secrets [][]byte, t *table, key string, b []byte) (tokenBody, error) {
	if !hasTokenForm(b) {
		return tokenBody{}, fmt.Errorf("%w (not a token)", kv.ErrBadContext)
	}
	isNarrowed := b[0] == partial.Token
	if isNarrowed {
		b = append([]byte{partial.FullToken}, b[1:]...)
	}
	body, code := b[:len(b)-tokenCode], b[len(b)-tokenCode:]
	made := slices.ContainsFunc(secrets, func(secret []byte) bool { return hmac.Equal(code, s.appendCode(nil, secret, body)) })
	switch {
	case !made:
		return tokenBody{}, fmt.Errorf("%w (this cluster did not issue it)", kv.ErrBadContext)
	case binary.BigEndian.Uint64(body[1:]) != tokenBinding(t, key):
		return tokenBody{}, fmt.Errorf("%w (it was read from another key or table)", kv.ErrBadContext)
	}
	return decodeTokenBody(body, isNarrowed)
}

// decodeTokenBody decodes a token without its HMAC.
func decodeTokenBody(b []byte, isNarrowed bool) (body tokenBody, err error) {
	info, form, rest, ok := readinfo.Cut(b)
	switch {
	case !ok:
		return body, errTruncatedToken
	case isEditToken(b):
		body, err = decodeEditToken(form, rest, isNarrowed)
	default:
		body, err = decodeTokenEntries(rest)
	}
	body.info = info
	return body, err
}

func isEditToken(b []byte) bool { return b[0] == partial.FullToken || b[0] == partial.Token }

// creationOfBase returns the creation time of what was read with a context, or 0 if that names no version.
func creationOfBase(seen *replica.Precondition) erasure.Time {
	namesNone := seen.Standing != nil && *seen.Standing == ""
	if seen.Edit != nil {
		namesNone = len(seen.Edit.Parents) == 0 && seen.Edit.Base.Kind == merge.Absent
	}
	if namesNone {
		return 0
	}
	return max(erasure.Time(seen.Info.Created), erasure.LongAgo)
}

func hasTokenForm(b []byte) bool {
	return len(b) >= tokenHeader+tokenCode && (b[0] == tokenVersion || b[0] == describedTokenVersion || isEditToken(b))
}

func decodeTokenEntries(b []byte) (tokenBody, error) {
	ctx := clock.Context{}
	for len(b) > 0 {
		if len(b) == abbreviation.IDSize {
			return tokenBody{listed: ctx, omitted: abbreviation.ParseID([abbreviation.IDSize]byte(b))}, nil
		}
		if len(b) < actorBytes {
			return tokenBody{}, errTruncatedToken
		}
		counter, n := binary.Uvarint(b[actorBytes:])
		if n <= 0 {
			return tokenBody{}, errTruncatedToken
		}
		actor := clock.ActorFrom([actorBytes]byte(b[:actorBytes]))
		if actor.IsZero() {
			return tokenBody{}, fmt.Errorf("%w (it has an invalid actor)", kv.ErrBadContext)
		}
		ctx[actor] = counter
		b = b[actorBytes+n:]
	}
	return tokenBody{listed: ctx}, nil
}

func tokenBinding(t *table, key string) uint64 {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 128), t.epoch)
	b = append(append(append(b, t.name...), 0), key...)
	return xxh3.Hash(b)
}

func hash128(b []byte) [16]byte {
	return xxh3.Hash128(b).Bytes()
}

// signer computes the HMACs of tokens. Keying an HMAC costs more than a read, so keyed instances
// are pooled. The zero value is ready, and safe for concurrent use.
type signer struct{ pool sync.Pool }

type keyedMAC struct {
	hash.Hash

	secret []byte
	body   []byte // a copy, so that the caller's buffer does not escape
	sum    [sha256.Size]byte
}

// appendCode appends the HMAC of body to b. The caller must not modify secret afterwards.
func (s *signer) appendCode(b, secret, body []byte) []byte {
	mac, _ := s.pool.Get().(*keyedMAC)
	if mac == nil || !bytes.Equal(mac.secret, secret) {
		mac = &keyedMAC{Hash: hmac.New(sha256.New, secret), secret: secret}
	}
	defer s.pool.Put(mac)
	mac.Reset()
	mac.body = append(mac.body[:0], body...)
	_, _ = mac.Write(mac.body) // a hash never fails
	return append(b, mac.Sum(mac.sum[:0])[:tokenCode]...)
}

// tagCheck is the length of a tag's checksum. A tag (the HTTP ETag) identifies the current versions
// of a key. It consists of backend.TagVersion, a replica.VersionTag, and a hash of both with
// (table, epoch, key). Nodes with the same versions compute the same tag. It needs no HMAC: a tag
// is only compared, and covers no versions, so a forged one does no harm.
const tagCheck = 8

// appendTag encodes a tag into b, which must be empty.
func appendTag(b []byte, binding uint64, versionTag replica.VersionTag) []byte {
	b = append(append(b, backend.TagVersion), versionTag...)
	return binary.BigEndian.AppendUint64(b, checkTag(binding, b))
}

func checkTag(binding uint64, body []byte) uint64 { return xxh3.HashSeed(body, binding) }

// errTagBeforeRestore is also a conflict, so that a client with an ETag from before a restore reads the key again.
var errTagBeforeRestore = reword.As("conflict: the tag was read before the table was restored, or from another key: read the key again", kv.ErrConflict, kv.ErrBadContext)

func readTag(t *table, key string, tag []byte) (replica.VersionTag, error) {
	if len(tag) < 1+tagCheck || tag[0] != backend.TagVersion {
		return "", fmt.Errorf("%w (not a tag)", kv.ErrBadContext)
	}
	body, check := tag[:len(tag)-tagCheck], tag[len(tag)-tagCheck:]
	if binary.BigEndian.Uint64(check) != checkTag(tokenBinding(t, key), body) {
		if t.epoch >= minEpochStep {
			return "", errTagBeforeRestore
		}
		return "", fmt.Errorf("%w (it was read from another key or table)", kv.ErrBadContext)
	}
	versionTag, err := replica.ParseVersionTag(body[1:])
	if err != nil {
		return "", fmt.Errorf("%w (%w)", kv.ErrBadContext, err)
	}
	return versionTag, nil
}
