package shard

// Shards of sharded tables.
//
// The meta and data groups serve all their keys. A shard of a sharded table may also store rows that
// it does not serve: those that it is receiving from another shard, or has handed over and not yet
// deleted. Such rows cannot be written by a commit, do not expire, and bypass the row cache.
//
// This package does not know the protocol that moves rows (package sharding). It provides one
// request for it, Control: a conditional write that ignores locks, and may also copy rows and change
// which keys are served.
//
// A recovery suspends a shard, because its copy may predate a handover. It then serves no key, and
// accepts only the Control requests of a repair.

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// FirstSharded is the lowest ID of a shard of a sharded table.
const FirstSharded ID = 2

// AllowsShards reports whether every member of the group understands the records of sharded tables.
func (v *View) AllowsShards() bool { return v.level >= level4 }

// Adjustment is what a Control request does before it applies its writes.
type Adjustment struct {
	// Rows are stored or deleted without an entry in the change log. The shard must not serve them.
	Rows []CopiedRow
	// Serves, unless it is empty, replaces the set of keys that the shard serves.
	Serves []Span
	// MinVersion raises the shard's version.
	MinVersion Version
	// IsRepair lets the request apply to a suspended shard. EmptiesChangeLog drops all earlier changes.
	IsRepair, EmptiesChangeLog bool
}

// CopiedRow is a row of another shard. It keeps its version, and its TTL is the time that it has left.
type CopiedRow struct {
	Write

	Version Version
}

func (a *Adjustment) code(c *codec.Coder) {
	codec.List(c, &a.Rows, func(r *CopiedRow, c *codec.Coder) {
		r.code(c)
		codec.Number(c, &r.Version)
	})
	codec.List(c, &a.Serves, (*Span).code)
	codec.Number(c, &a.MinVersion)
	c.Flags(&a.IsRepair, &a.EmptiesChangeLog)
}

func (a *Adjustment) size() (bytes int) {
	for i := 0; a != nil && i < len(a.Rows); i++ {
		bytes += len(a.Rows[i].Key) + len(a.Rows[i].Value)
	}
	return bytes
}

// checkControl requires a write, so that the request takes a version: all views of one version must
// show the same rows.
func (r *Request) checkControl() error {
	if r.Verb == Control && (r.Adjustment == nil || len(r.Writes) == 0) {
		return fmt.Errorf("%w: a control request needs an adjustment and a write", ErrBadRequest)
	}
	return nil
}

// servedKeys is the set of keys that a shard serves. Without spans it has all keys, and in a
// suspended shard it is one empty span.
type servedKeys []Span

func (s servedKeys) has(k Key) bool {
	return len(s) == 0 || slices.ContainsFunc(s, func(span Span) bool { return span.Has(k) })
}

func (s servedKeys) hasAll(writes []Write) bool {
	return len(s) == 0 || !slices.ContainsFunc(writes, func(w Write) bool { return !s.has(w.Key) })
}

func (s servedKeys) isSuspended() bool { return len(s) == 1 && s[0] == Span{} }

// IsSuspended reports whether the shard has been recovered, and waits for the repair of its table.
func (v *View) IsSuspended() bool { return v.served.isSuspended() }

// WithExpired returns a view that also shows the rows that have expired but are not removed yet.
// The caller closes the result instead of v.
func (v *View) WithExpired() *View { return v.at(0) }

// ChangedKeys is like Changes, but the entries may lack their values.
func (v *View) ChangedKeys(after Version, visit func(Entry) bool) error {
	return v.changes(after, func(*page) error { return nil }, visit)
}

// control decides a Control request.
func (s *state) control(r *Request) Verdict {
	a, now := r.Adjustment, s.contents(s.disk)
	isValid, err := now.Confirms(r)
	s.disk.Fail(err)
	// Readers already see an expired row as absent. If it were handed over before its removal, a shard
	// with a slower clock would show it again.
	mayRevive := len(a.Serves) > 0 && now.mayHaveExpired()
	if !isValid || !a.IsRepair && (s.served.isSuspended() || mayRevive) {
		return Stale
	}
	s.adjust(a)
	if s.commit(r); len(a.Serves) > 0 {
		s.expireKeys(nil) // or a watch that starts now would see the removal of keys that it never saw
	}
	return Done
}

func (s *state) adjust(a *Adjustment) {
	for _, r := range a.Rows {
		s.copyRow(r)
	}
	if s.version = max(s.version, a.MinVersion); a.EmptiesChangeLog {
		s.emptyChangeLog()
	}
	if len(a.Serves) > 0 {
		s.served, s.hasNewRange = a.Serves, true
		s.saveMetadata()
		s.cache = store.NewCache(s.cacheBytes) // it has not seen the changes to keys that were not served
		_, s.nextExpiry = s.expiredKeys(0, 0)
	}
}

func (s *state) copyRow(r CopiedRow) {
	old, err := s.contents(s.disk).stored(r.Key)
	s.disk.Fail(err)
	e := Entry{Key: r.Key, Value: r.Value, Version: r.Version, RecordsPrevious: r.RecordsPrevious}
	if r.Delete {
		e.Fate = Deleted
	} else if r.TTL > 0 {
		e.Ends = s.time.add(r.TTL)
	}
	s.replaceRow(&old, &e)
}
