package engine

import (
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
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv/backend"
)

// A context token is opaque to clients: version, hash of (table, epoch, key), the causal context, and a code that only members can make (HMAC, RFC
// 2104). It is hostile input: a context that was made up could name mutations that are still to come, and hide them from everybody.
const (
	tokenVersion = 1
	tokenHeader  = 1 + 8
	tokenCode    = 16
	actorBytes   = 16
	// usualActors is for how many actors there is room on the stack.
	usualActors = 8
)

// token writes what a reader has seen of a key, and which versions stood there, given sorted by dot.
func (c *Core) token(t *table, key string, seen clock.Context, current []replica.Version) string {
	return c.tokenOf(t, key, appendLastDots(make([]clock.Dot, 0, usualActors), seen), current)
}

// appendLastDots appends a context as the last dot of each actor, sorted.
func appendLastDots(dots []clock.Dot, seen clock.Context) []clock.Dot {
	for a, counter := range seen {
		dots = append(dots, clock.Dot{Actor: a, Counter: counter})
	}
	slices.SortFunc(dots, clock.Dot.Compare)
	return dots
}

// tokenOf is token for a context in that form.
func (c *Core) tokenOf(t *table, key string, seen []clock.Dot, current []replica.Version) string {
	secrets := c.store.secrets()
	if len(secrets) == 0 {
		return "" // nobody is ready yet, and nobody reads
	}
	var tag []byte
	if c.store.understands(releaseTwo) {
		tag = appendTag(make([]byte, 0, 64), t, key, replica.VersionTagOf(current))
	}
	return backend.JoinContext(tag, c.store.signer.appendToken(make([]byte, 0, 192), secrets[0], t, key, seen))
}

// appendToken writes a token into b, which is empty.
func (s *signer) appendToken(b, secret []byte, t *table, key string, seen []clock.Dot) []byte {
	b = append(b, tokenVersion)
	b = binary.BigEndian.AppendUint64(b, tokenBinding(t, key))
	for _, d := range seen {
		id := d.Actor.Bytes()
		b = binary.AppendUvarint(append(b, id[:]...), d.Counter)
	}
	return s.appendCode(b, secret, b)
}

// readContext reads a token for this table and key as what its reader has seen. ErrBadContext when it is anything else.
func (c *Core) readContext(t *table, key, text string) (replica.Precondition, error) {
	seen, err := c.readSeen(t, key, text)
	if err == nil && seen.Context == nil {
		err = fmt.Errorf("%w (an ETag does not say what was seen, as Kvnode-Context does)", ErrBadContext)
	}
	return seen, err
}

// readSeen reads a token, or a tag alone, as what somebody has read. A token of the first release does not name the versions.
func (c *Core) readSeen(t *table, key, text string) (seen replica.Precondition, err error) {
	tag, token, err := backend.SplitContext(text)
	switch {
	case err != nil:
		return seen, err
	case tag != nil && c.cfg.Release < releaseTwo:
		return seen, fmt.Errorf("%w (not a token)", ErrBadContext)
	case tag != nil:
		current, err := readTag(t, key, tag)
		seen.Standing = &current
		if err != nil || token == nil {
			return seen, err
		}
	}
	seen.Whole = seen.Standing == nil && c.store.understands(releaseTwo)
	seen.Context, err = c.store.signer.openToken(c.store.secrets(), t, key, token)
	if !t.options.Local { // its versions keep the names of incarnations that are over everywhere else
		seen.Over = c.store.takeRetired(seen.Context)
	}
	return seen, err
}

// takeRetired takes out of a context what no clock names any more, and returns it.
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

// readCondition reads what IfUnchanged was given, of which one has to hold. The error is that of the first when none of them is of this table and key.
func (c *Core) readCondition(t *table, key, tokens string) (seen []replica.Precondition, err error) {
	for token := range strings.FieldsSeq(tokens) {
		one, bad := c.readSeen(t, key, token)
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

// openToken accepts the code of any of the secrets: both sides of a split may have begun with their own.
func (s *signer) openToken(secrets [][]byte, t *table, key string, b []byte) (clock.Context, error) {
	if len(b) < tokenHeader+tokenCode || b[0] != tokenVersion {
		return nil, fmt.Errorf("%w (not a token)", ErrBadContext)
	}
	body, code := b[:len(b)-tokenCode], b[len(b)-tokenCode:]
	made := slices.ContainsFunc(secrets, func(secret []byte) bool { return hmac.Equal(code, s.appendCode(nil, secret, body)) })
	switch {
	case !made:
		return nil, fmt.Errorf("%w (this cluster has not made it)", ErrBadContext)
	case binary.BigEndian.Uint64(body[1:]) != tokenBinding(t, key):
		return nil, fmt.Errorf("%w (it was read from another key or table)", ErrBadContext)
	}
	return decodeTokenEntries(body[tokenHeader:])
}

func decodeTokenEntries(b []byte) (clock.Context, error) {
	ctx := clock.Context{}
	for len(b) > 0 {
		if len(b) < actorBytes {
			return nil, fmt.Errorf("%w (cut short)", ErrBadContext)
		}
		counter, n := binary.Uvarint(b[actorBytes:])
		if n <= 0 {
			return nil, fmt.Errorf("%w (cut short)", ErrBadContext)
		}
		actor := clock.ActorFrom([actorBytes]byte(b[:actorBytes]))
		if actor.IsZero() {
			return nil, fmt.Errorf("%w (it names nobody)", ErrBadContext)
		}
		ctx[actor] = counter
		b = b[actorBytes+n:]
	}
	return ctx, nil
}

func tokenBinding(t *table, key string) uint64 {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 128), t.epoch)
	b = append(append(append(b, t.name...), 0), key...)
	return xxh3.Hash(b)
}

func hash128(b []byte) [16]byte {
	return xxh3.Hash128(b).Bytes()
}

// signer makes the codes of tokens. Keying an HMAC costs more than a read does, so it keeps keyed
// ones. The zero signer is ready, and safe for concurrent use.
type signer struct{ pool sync.Pool }

type keyedMAC struct {
	hash.Hash

	secret []byte
	body   []byte // a copy, so that the caller's may stay on its stack
	sum    [sha256.Size]byte
}

// appendCode appends the code of a body to b. The secret must not be changed afterwards.
func (s *signer) appendCode(b, secret, body []byte) []byte {
	mac, _ := s.pool.Get().(*keyedMAC)
	if mac == nil || !hmac.Equal(mac.secret, secret) {
		mac = &keyedMAC{Hash: hmac.New(sha256.New, secret), secret: secret}
	}
	defer s.pool.Put(mac)
	mac.Reset()
	mac.body = append(mac.body[:0], body...)
	_, _ = mac.Write(mac.body) // a hash takes everything
	return append(b, mac.Sum(mac.sum[:0])[:tokenCode]...)
}

// A tag names the versions that stand at a key: backend.TagVersion, a replica.Standing, and a hash of both with (table, epoch, key). It is equal at all nodes for as
// long as the versions are. It is compared with what stands, and covers nothing, so that whoever makes one up harms nobody.
const tagCheck = 8

// appendTag writes a tag into b, which is empty.
func appendTag(b []byte, t *table, key string, current replica.VersionTag) []byte {
	b = append(append(b, backend.TagVersion), current...)
	return binary.BigEndian.AppendUint64(b, checkTag(t, key, b))
}

func checkTag(t *table, key string, body []byte) uint64 {
	return xxh3.HashSeed(body, tokenBinding(t, key))
}

func readTag(t *table, key string, tag []byte) (replica.VersionTag, error) {
	if len(tag) < 1+tagCheck || tag[0] != backend.TagVersion {
		return "", fmt.Errorf("%w (not a tag)", ErrBadContext)
	}
	body, check := tag[:len(tag)-tagCheck], tag[len(tag)-tagCheck:]
	if binary.BigEndian.Uint64(check) != checkTag(t, key, body) {
		return "", fmt.Errorf("%w (it was read from another key or table)", ErrBadContext)
	}
	current, err := replica.ParseVersionTag(body[1:])
	if err != nil {
		return "", fmt.Errorf("%w (%w)", ErrBadContext, err)
	}
	return current, nil
}
