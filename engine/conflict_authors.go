package engine

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// The journal names the node, the user and the device that wrote each version. The node follows from the
// actor of the version's dot. There are two ways to name a user:
//
//   - A tag in the timestamp (see replica.Tag), which takes no space. Each incarnation gives tags to users as
//     they first write, and publishes its name and theirs in one catalogue record of bounded size.
//   - An author that is stored with the version (see replica.Version.Author), and takes about as many bytes
//     as the name has. It serves when the tags have run out, when writes come too fast for tags, when a
//     version gets another dot, for all writes of devices, and in tables with a history. Levels before 14 cannot
//     read such an author.
//
// Neither way would do alone. Storing every author would add half to the size of a small key, even with only
// one user. An unbounded list of names would grow with every user who has ever written, at every start of every
// node. A stored author is freed with its version.

const (
	// maxUserBytes bounds the names in that record. The writes of further users have no tag.
	maxUserBytes = 16 << 10
	// maxAuthorBytes bounds the name that a version stores. A longer one is cut.
	maxAuthorBytes = 1 << 10
)

// userTags holds the tags that this incarnation has given to users. The zero value is ready, and safe for
// concurrent use.
type userTags struct {
	isUnpublished atomic.Bool

	mu    sync.RWMutex // guards what follows
	tags  map[string]taggedUser
	users []string
	bytes int
}

// taggedUser is a user's tag, and the author for those of the user's writes that the replica cannot tag.
type taggedUser struct {
	tag    replica.Tag
	author *merge.Metadata
}

// of returns a user's tag, which it assigns if necessary. The result is zero for the empty name, and if no tag
// is left.
func (u *userTags) of(user string) taggedUser {
	if user == "" {
		return taggedUser{}
	}
	u.mu.RLock()
	tagged, isFinal := u.findLocked(user)
	u.mu.RUnlock()
	if isFinal {
		return tagged
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if tagged, isFinal := u.findLocked(user); isFinal {
		return tagged
	}
	if u.tags == nil {
		u.tags = map[string]taggedUser{}
	}
	u.users, u.bytes = append(u.users, validText(user)), u.bytes+len(user)
	u.tags[user] = taggedUser{replica.Tag(len(u.users)), newAuthor(user, [16]byte{})}
	u.isUnpublished.Store(true)
	return u.tags[user]
}

// findLocked returns a user's tag. isFinal is false if the user has none yet, but can get one.
func (u *userTags) findLocked(user string) (_ taggedUser, isFinal bool) {
	tagged, isKnown := u.tags[user]
	isFull := len(u.users) == int(replica.MaxTag) || u.bytes+len(user) > maxUserBytes
	return tagged, isKnown || isFull
}

// all returns the users in the order of their tags. The caller must not modify the result.
func (u *userTags) all() []string {
	u.mu.RLock()
	defer u.mu.RUnlock()
	return u.users
}

// newAuthor returns nil if there is neither a user nor a device.
func newAuthor(user string, device [16]byte) *merge.Metadata {
	if user == "" && device == [16]byte{} {
		return nil
	}
	if len(user) > maxAuthorBytes {
		user = strings.Clone(user[:maxAuthorBytes])
	}
	return &merge.Metadata{User: validText(user), Device: device}
}

// tagWrites marks writes as a user's, who may be "", and those with a receipt as their sender's. A
// settlement is the node's own, whoever has caused it.
func (sh *sharedState) tagWrites(t *table, user string, ws []replica.Write) {
	tagged := sh.userTags.of(user)
	if tagged.author == nil {
		tagged.author = newAuthor(user, [16]byte{})
	}
	// A history names the user as soon as an edit arrives. After a network split, that may be before the record of its tag.
	if t.keepsHistory() {
		tagged.tag = 0
	}
	namesWriters := t.hasNotes() && sh.store.understands(level17)
	for i := range ws {
		ws[i].NamesWriter = namesWriters
		switch w := &ws[i]; {
		case w.Edit != nil && w.Edit.Writer == merge.Settler:
		case w.Receipt != nil:
			w.Tag, w.Author = 0, newAuthor(w.Receipt.User, w.Receipt.Device)
		case w.Delete && namesWriters:
			// Its author is remembered for late edits, when the tombstone with its tag is gone.
			w.Tag, w.Author = 0, tagged.author
		default:
			w.Tag, w.Author = tagged.tag, tagged.author
		}
	}
}

// publishAuthors writes this incarnation's record to the catalogue.
func (sh *sharedState) publishAuthors() {
	sh.userTags.isUnpublished.Store(false)
	own := catalogue.Authors{Node: sh.cfg.Name, Users: sh.userTags.all()}
	_, events, err := sh.putCatalogue(catalogue.KeyAuthors+sh.cfg.Actor.String(), sh.codec.Encode(own), sh.stamp())
	sh.reportWritten(events, err)
}

// publishNewUsers must precede the sending of mutations in a step.
func (c *Core) publishNewUsers() {
	if c.shared.userTags.isUnpublished.Load() && c.boot.ready {
		c.shared.publishAuthors()
	}
}

// dropAuthors deletes the record of an actor, if it has one.
func (sh *sharedState) dropAuthors(a clock.Actor) {
	if key := catalogue.KeyAuthors + a.String(); len(sh.store.catalogue.versions(key)) > 0 {
		sh.deleteRecords([]string{key})
	}
}

// authorsOf returns what is known about an actor. One from a data directory older than 0.1.0 has no
// record, and is known only until its member restarts.
func (sh *sharedState) authorsOf(a clock.Actor) catalogue.Authors {
	if a == sh.cfg.Actor {
		return catalogue.Authors{Node: sh.cfg.Name, Users: sh.userTags.all()}
	}
	return sh.store.authorsOf(a)
}

func (s *store) authorsOf(a clock.Actor) catalogue.Authors {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if known, ok := s.facts.Authors[a]; ok {
		return known
	}
	for _, m := range s.facts.Members {
		if m.Actor == a {
			return catalogue.Authors{Node: m.Name}
		}
	}
	return catalogue.Authors{}
}

// withReplayedMetadata returns a copy of a standalone node's versions, which are about to lose their tags. They store
// their authors instead.
func withReplayedMetadata(l *replaySet, versions []replica.Version) []replica.Version {
	out := make([]replica.Version, len(versions))
	for i, v := range versions {
		metadata := v.Author()
		if user := replica.TagOf(v.Stamp).Among(l.facts.Authors[v.Dot.Actor].Users); user != "" {
			metadata = newAuthor(user, [16]byte{}).WithNotes(v.Notes())
		}
		out[i] = v.WithAuthor(metadata)
	}
	return out
}

// metadataOfOtherSide returns the metadata of the newest sibling that a save does not replace, or nil. A settlement before
// that save keeps its author, so that the conflict still says whose edit the save has met.
func (sh *sharedState) metadataOfOtherSide(siblings []replica.Version, parents []clock.Dot) *merge.Metadata {
	for _, v := range slices.Backward(siblings) {
		if slices.Contains(parents, v.Dot) {
			continue
		}
		if user := replica.TagOf(v.Stamp).Among(sh.authorsOf(v.Dot.Actor).Users); user != "" {
			return newAuthor(user, [16]byte{})
		}
		return v.Author()
	}
	return nil
}

// publicAuthor converts a stored author, which may be nil. nameAuthors adds the node.
func publicAuthor(a *merge.Metadata) *kv.Author {
	switch {
	case !a.IsNamed():
		return nil
	case a.HasDevice():
		return &kv.Author{User: a.User, Device: push.DeviceID(a.Device).String()}
	}
	return &kv.Author{User: a.User}
}

// authorBytes returns the size of the names that a version in the journal retains.
func authorBytes(v kv.Version) int {
	if v.Author == nil {
		return 0
	}
	return len(v.Author.User) + len(v.Author.Device)
}

// nameAuthors adds the authors that an entry lacks, as far as they are known. It modifies nothing that the
// entry shares.
func (sh *sharedState) nameAuthors(entry *kv.Conflict) {
	entry.Versions, entry.Edits = sh.withAuthors(entry.Versions), sh.withAuthors(entry.Edits)
	entry.Base = sh.baseWithAuthor(entry.Base, !entry.ThreeWay && entry.NumCalls == 0)
	entry.Calls = slices.Clone(entry.Calls)
	for i, call := range entry.Calls {
		entry.Calls[i].Versions, entry.Calls[i].Base = sh.withAuthors(call.Versions), sh.baseWithAuthor(call.Base, false)
	}
	entry.Details = slices.Clone(entry.Details)
	for i := range entry.Details {
		sides := slices.Clone(entry.Details[i].Sides)
		for n, side := range sides {
			if !side.Merged {
				sides[n].Version = sh.withAuthor(side.Version)
			}
		}
		entry.Details[i].Sides = sides
	}
}

func (sh *sharedState) withAuthors(versions []kv.Version) []kv.Version {
	versions = slices.Clone(versions)
	for i, v := range versions {
		versions[i] = sh.withAuthor(v)
	}
	return versions
}

// withAuthor adds the node to the author that a version has stored, or the node and the user of its tag.
func (sh *sharedState) withAuthor(v kv.Version) kv.Version {
	var author kv.Author
	if v.Author != nil {
		author = *v.Author
	}
	isComplete := author.Node != "" && author.User != ""
	if isComplete || v.Actor.IsZero() {
		return v
	}
	known := sh.authorsOf(v.Actor)
	if known.Node == "" {
		return v
	}
	author.Node, author.User = known.Node, orDefault(author.User, replica.TagOf(v.Stamp).Among(known.Users))
	v.Author = &author
	return v
}

// baseWithAuthor names the user only if the base has its own timestamp. That of an edit's base is the time
// of the read, which may have seen other versions too.
func (sh *sharedState) baseWithAuthor(base *kv.Version, hasOwnStamp bool) *kv.Version {
	if base == nil {
		return nil
	}
	named := sh.withAuthor(*base)
	if !hasOwnStamp && named.Author != nil {
		named.Author = &kv.Author{Node: named.Author.Node}
	}
	return &named
}

// userRequestFrame is a request to a home on behalf of a user. Body is that of a frame of the given kind.
type userRequestFrame struct {
	_    struct{} `cbor:",toarray"`
	User string
	Kind frameKind
	Body []byte
}

// forUser returns the frame that carries a request together with its user, if it has one.
func (sh *sharedState) forUser(user string, kind frameKind, request any) (frameKind, any) {
	if user == "" {
		return kind, request
	}
	return frameUserRequest, userRequestFrame{User: validText(user), Kind: kind, Body: sh.codec.Encode(request)}
}

func (rs *requesters) onUserRequest(from clock.Actor, f userRequestFrame) error {
	switch f.Kind { //nolint:exhaustive // only requests have a user
	case frameRequest:
		return receiveAs(rs.shared.codec, from, f, rs.onRequest, func(r *requestFrame) *requestFrame { return r })
	case frameEditRequest:
		return receiveAs(rs.shared.codec, from, f, rs.onEditRequest, func(r *editRequestFrame) *requestFrame { return &r.Request })
	case frameNotedRequest:
		return receiveAs(rs.shared.codec, from, f, rs.onNotedRequest, func(r *notedRequestFrame) *requestFrame { return &r.Request })
	case frameBatch:
		return receiveAs(rs.shared.codec, from, f, rs.onBatch, func(r *batchFrame) *requestFrame { return &r.Request })
	}
	return fmt.Errorf("%w: a user's request of kind %d", errFrame, f.Kind)
}

// receiveAs decodes the request in a userRequestFrame, and passes it on with its user.
func receiveAs[T any](c codec, from clock.Actor, f userRequestFrame, receive func(clock.Actor, T) error, requestOf func(*T) *requestFrame) error {
	inner, err := decode[T](c, f.Body)
	if err != nil {
		return err
	}
	requestOf(&inner).Operation.user = f.User
	return receive(from, inner)
}
