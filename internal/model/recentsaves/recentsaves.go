// Package recentsaves makes a save count once if one client makes it twice, as on a double click.
//
// A client remembers the idempotency keys of its recent saves, by entry. Only the last save of an entry counts,
// since a person who saves red, blue and red again means red. It sends the same
// save again as a repetition with that key. So the node recognizes it, whether the first call is still in progress, has
// succeeded or has lost its answer, and it checks the rights and the acknowledgement level of each call.
package recentsaves

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxAge is the time within which every node recognizes a repetition.
	maxAge = 10 * time.Minute
	// A List takes at most maxBytes, since a save takes less than saveBytes whatever the size of its key and value.
	maxBytes, saveBytes = 1 << 20, 256
)

// List has the recent saves of one client. The zero List is ready, and safe for concurrent use.
type List struct {
	mu     sync.Mutex // guards the fields below, and the flags of each save
	byName map[name]*save
	order  []*save // oldest first
}

// name identifies an entry. Two people who share a client may each read the same version and make the same edit, and
// both must count. So it includes the ID of the read.
type name struct{ table, key, context, read uint64 }

// edit has the hashes of what a save writes.
type edit struct{ value, ttl uint64 }

type save struct {
	name           name
	edit           edit
	idempotencyKey string
	firstSent      time.Time

	isRepeated, isConfirmed bool
}

// Save is kv.Save. A call with an idempotency key of its own is neither remembered nor taken for a repetition. Nor is
// the save of a value without the ID of its read, which could be anybody's.
func (l *List) Save(ctx context.Context, store kv.KeyStore, table string, seen kv.Entry, value []byte, opts ...kv.WriteOption) (saved kv.Entry, err error) {
	defer func() {
		if err == nil && saved.ReadID == 0 {
			Identify(&saved)
		}
	}()
	call := kv.CallOptionsOf(ctx)
	isOfUnknownRead := seen.ReadID == 0 && (seen.Exists() || seen.Context == caller.AbsentContext)
	if isOfUnknownRead || call.IdempotencyKey != "" {
		return kv.Save(ctx, store, table, seen, value, opts...)
	}
	n := nameOf(table, seen)
	if !seen.Exists() {
		l.forgetIfDeleted(ctx, store, table, seen.Key, n)
	}
	s, isFirst := l.begin(n, editOf(value, kv.GatherOptions(opts...).TTL))
	call.IdempotencyKey = s.idempotencyKey
	if isFirst {
		opts = append(slices.Clip(opts), func(o *kv.WriteOptions) { o.Internal.Save = caller.FirstSave })
	} else {
		call.Retry = max(time.Since(s.firstSent), time.Nanosecond)
	}
	saved, err = kv.Save(kv.WithCallOptions(ctx, call), store, table, seen, value, opts...)
	l.end(s, err)
	if err == nil && saved.ReadID == 0 {
		// A button makes two saves in a row. On a double click, the second is a repetition too.
		saved.ReadID = xxh3.HashString(s.idempotencyKey) | 1
	}
	return saved, err
}

// EntryOfBase returns the entry for a save that names no version, and that is never taken for a repetition. A nil base
// stands for an absent key.
func EntryOfBase(key string, base []byte) kv.Entry {
	if base == nil {
		return kv.Entry{Key: key, Context: caller.AbsentContext}
	}
	return kv.Entry{Key: key, Value: base, State: kv.Single, Siblings: []kv.Version{{Value: base}}, Context: caller.NoVersionContext}
}

func nameOf(table string, seen kv.Entry) name {
	return name{table: xxh3.HashString(table), key: xxh3.HashString(seen.Key), context: xxh3.HashString(seen.Context), read: seen.ReadID}
}

func editOf(value []byte, ttl *time.Duration) edit {
	e := edit{value: xxh3.Hash(value)}
	if ttl != nil {
		e.ttl = xxh3.HashString(ttl.String())
	}
	return e
}

// forgetIfDeleted lets a key be created again with its old value. All reads of an absent key may have the same context.
func (l *List) forgetIfDeleted(ctx context.Context, store kv.KeyStore, table, key string, n name) {
	l.mu.Lock()
	s := l.byName[n]
	wasCreated := s != nil && s.isConfirmed
	l.mu.Unlock()
	if !wasCreated {
		return
	}
	if _, err := store.Get(ctx, table, key); errors.Is(err, kv.ErrNotFound) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.forgetLocked(s)
	}
}

func (l *List) begin(n name, e edit) (_ *save, isFirst bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for len(l.order) >= maxBytes/saveBytes || len(l.order) > 0 && now.Sub(l.order[0].firstSent) > maxAge {
		l.forgetLocked(l.order[0])
		l.order[0] = nil
		l.order = l.order[1:]
	}
	if s := l.byName[n]; s != nil && s.edit == e {
		s.isRepeated = true
		return s, false
	}
	if l.byName == nil {
		l.byName = map[name]*save{}
	}
	s := &save{name: n, edit: e, idempotencyKey: caller.NewSaveKey(now), firstSent: now}
	l.byName[n] = s
	l.order = append(l.order, s)
	return s, true
}

func (l *List) end(s *save, err error) {
	_, isInDoubt := errors.AsType[*kv.UnconfirmedSaveError](err)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		s.isConfirmed = true
	case !isInDoubt && !s.isRepeated:
		// Nothing was written, so the next call is a first attempt again, which no node refuses as undecidable.
		l.forgetLocked(s)
	}
}

func (l *List) forgetLocked(s *save) {
	if l.byName[s.name] == s {
		delete(l.byName, s.name)
	}
}
