package engine

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/kv"
)

// The journal names the node and the user that wrote each version, although a version stores neither.
// Its dot has the actor, and its timestamp a tag (see replica.Tag). Each incarnation gives tags to users
// as they first write, and publishes its name and theirs in one catalogue record.

// maxUserBytes bounds the names in that record. The writes of further users have no tag.
const maxUserBytes = 16 << 10

// userTags holds the tags that this incarnation has given to users. The zero value is ready, and safe for
// concurrent use.
type userTags struct {
	isUnpublished atomic.Bool

	mu    sync.RWMutex // guards what follows
	tags  map[string]replica.Tag
	users []string
	bytes int
}

// of returns a user's tag, which it assigns if necessary. It is zero for the empty name.
func (u *userTags) of(user string) replica.Tag {
	if user == "" {
		return 0
	}
	u.mu.RLock()
	tag, isKnown := u.tags[user]
	u.mu.RUnlock()
	if isKnown {
		return tag
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if tag, isKnown := u.tags[user]; isKnown || len(u.users) == int(replica.MaxTag) || u.bytes+len(user) > maxUserBytes {
		return tag
	}
	if u.tags == nil {
		u.tags = map[string]replica.Tag{}
	}
	u.users, u.bytes = append(u.users, validText(user)), u.bytes+len(user)
	u.tags[user] = replica.Tag(len(u.users))
	u.isUnpublished.Store(true)
	return u.tags[user]
}

// all returns the users in the order of their tags. The caller must not modify the result.
func (u *userTags) all() []string {
	u.mu.RLock()
	defer u.mu.RUnlock()
	return u.users
}

// tagWrites marks writes as a user's. A settlement is the node's own, whoever has caused it.
func (en *env) tagWrites(user string, ws []replica.Write) {
	tag := en.userTags.of(user)
	for i := 0; tag != 0 && i < len(ws); i++ {
		if ws[i].Edit == nil || ws[i].Edit.Writer != merge.Settler {
			ws[i].Tag = tag
		}
	}
}

// publishAuthors writes this incarnation's record to the catalogue.
func (en *env) publishAuthors() {
	if en.userTags.isUnpublished.Store(false); en.cfg.Release < releaseThirteen {
		return
	}
	own := catalogue.Authors{Node: en.cfg.Name, Users: en.userTags.all()}
	_, events, err := en.putCatalogue(catalogue.KeyAuthors+en.cfg.Actor.String(), en.codec.Encode(own), en.stamp())
	en.reportWritten(events, err)
}

// publishNewUsers must precede the sending of mutations in a step.
func (c *Core) publishNewUsers() {
	if c.userTags.isUnpublished.Load() && c.boot.ready {
		c.publishAuthors()
	}
}

// dropAuthors deletes the record of an actor, if it has one.
func (en *env) dropAuthors(a clock.Actor) {
	if key := catalogue.KeyAuthors + a.String(); len(en.store.catalogue.versions(key)) > 0 {
		en.deleteRecords([]string{key})
	}
}

// authorsOf returns what is known about an actor. A member of an earlier release has no record, and is
// known only until it restarts.
func (en *env) authorsOf(a clock.Actor) catalogue.Authors {
	if a == en.cfg.Actor {
		return catalogue.Authors{Node: en.cfg.Name, Users: en.userTags.all()}
	}
	en.store.mu.RLock()
	defer en.store.mu.RUnlock()
	if known, ok := en.store.facts.Authors[a]; ok {
		return known
	}
	for _, m := range en.store.facts.Members {
		if m.Actor == a {
			return catalogue.Authors{Node: m.Name}
		}
	}
	return catalogue.Authors{}
}

// nameAuthors adds the authors that an entry lacks, as far as they are known. It modifies nothing that the
// entry shares.
func (en *env) nameAuthors(entry *Conflict) {
	entry.Versions, entry.Edits = en.withAuthors(entry.Versions), en.withAuthors(entry.Edits)
	entry.Base = en.baseWithAuthor(entry.Base, !entry.ThreeWay && entry.NumCalls == 0)
	entry.Calls = slices.Clone(entry.Calls)
	for i, call := range entry.Calls {
		entry.Calls[i].Versions, entry.Calls[i].Base = en.withAuthors(call.Versions), en.baseWithAuthor(call.Base, false)
	}
	entry.Details = slices.Clone(entry.Details)
	for i := range entry.Details {
		sides := slices.Clone(entry.Details[i].Sides)
		for n, side := range sides {
			if !side.Merged {
				sides[n].Version = en.withAuthor(side.Version)
			}
		}
		entry.Details[i].Sides = sides
	}
}

func (en *env) withAuthors(versions []Version) []Version {
	versions = slices.Clone(versions)
	for i, v := range versions {
		versions[i] = en.withAuthor(v)
	}
	return versions
}

func (en *env) withAuthor(v Version) Version {
	if v.Actor.IsZero() || v.Author != nil && v.Author.User != "" {
		return v
	}
	known := en.authorsOf(v.Actor)
	if known.Node == "" {
		return v
	}
	v.Author = &kv.Author{Node: known.Node}
	if tag := int(replica.TagOf(v.Stamp)); tag > 0 && tag <= len(known.Users) {
		v.Author.User = known.Users[tag-1]
	}
	return v
}

// baseWithAuthor names the user only if the base has its own timestamp. That of an edit's base is the time
// of the read, which may have seen other versions too.
func (en *env) baseWithAuthor(base *Version, hasOwnStamp bool) *Version {
	if base == nil {
		return nil
	}
	named := en.withAuthor(*base)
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

// forUser returns the frame that carries a request together with its user, if it has one and all members
// understand that.
func (en *env) forUser(user string, kind frameKind, request any) (frameKind, any) {
	if user == "" || !en.store.understands(releaseThirteen) {
		return kind, request
	}
	return frameUserRequest, userRequestFrame{User: validText(user), Kind: kind, Body: en.codec.Encode(request)}
}

func (rs *requesters) onUserRequest(from clock.Actor, f userRequestFrame) error {
	switch f.Kind { //nolint:exhaustive // only requests have a user
	case frameRequest:
		return receiveAs(rs.codec, from, f, rs.onRequest, func(r *requestFrame) *requestFrame { return r })
	case frameEditRequest:
		return receiveAs(rs.codec, from, f, rs.onEditRequest, func(r *editRequestFrame) *requestFrame { return &r.Request })
	case frameBatch:
		return receiveAs(rs.codec, from, f, rs.onBatch, func(r *batchFrame) *requestFrame { return &r.Request })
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
