package publisher

import (
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

const (
	// silentAfter is the time without a sync after which a replica counts as silent.
	silentAfter = 3 * time.Second
	// maxListedBytes limits the names of tables in the description of one replica, which is sent to
	// all other cores every second. Each name counts with its punctuation in JSON.
	maxListedBytes, bytesPerName = 1 << 10, 3
)

// progress is what a core knows about the replica of a connection. Publisher.mu guards it.
type progress struct {
	name     string
	started  time.Time
	isDevice bool
	// tables has the sorted names of the announced tables, and listed those that the list shows.
	tables, listed []string
	// sent counts the live changes that have been written to the feed, or are being written.
	sent uint64
	// report came with the last sync, at heardAt.
	report  feed.Report
	heardAt time.Time
	// askedAt is when the replica was last asked to move, and mustAsk says that no frame has the
	// request yet.
	askedAt time.Time
	mustAsk bool
}

// Replicas describes the replicas of this core, in no particular order. It leaves out devices, and feeds
// without tables, with which replicas only probe the core, and does not set the field Core.
func (p *Publisher) Replicas() (replicas []kv.ReadReplica) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.feeds {
		if len(c.wanted) > 0 && c.device == nil {
			r := c.progress.describe(c.client.User)
			r.Lag += c.numUnsentLocked()
			replicas = append(replicas, r)
		}
	}
	return replicas
}

// OptionsOf returns the options of one of the core's eventual tables, or the zero value.
func (p *Publisher) OptionsOf(name string) kv.TableOptions {
	tables, _ := p.cfg.Source.Tables() // none, while the core is not ready
	if i := slices.IndexFunc(tables, func(t feed.Table) bool { return t.Name == name }); i >= 0 {
		return tables[i].Options
	}
	return kv.TableOptions{}
}

// AskToMove asks one replica to look for a core with fewer replicas. The replicas take turns, because
// one may be unable to reach the other cores.
func (p *Publisher) AskToMove() {
	p.mu.Lock()
	defer p.mu.Unlock()
	var chosen *progress
	for _, c := range p.feeds {
		canMove := len(c.wanted) > 0 && c.device == nil && c.progress.state() == kv.ReadReplicaFollowing
		if canMove && (chosen == nil || c.progress.askedAt.Before(chosen.askedAt)) {
			chosen = &c.progress
		}
	}
	if chosen != nil {
		chosen.askedAt, chosen.mustAsk = time.Now(), true
	}
}

// numOtherReplicas counts the other feeds that Replicas lists.
func (c *connection) numOtherReplicas() (n int) {
	c.publisher.mu.Lock()
	defer c.publisher.mu.Unlock()
	for _, other := range c.ring.active { // only devices are parked
		if other != c && len(other.wanted) > 0 && other.device == nil {
			n++
		}
	}
	return n
}

// noteTables records the tables that have been announced. The list has all owned ones, because cores
// decide by it whose rows to keep.
func (c *connection) noteTables() {
	tables, room := slices.Sorted(maps.Keys(c.tables.active)), maxListedBytes
	var listed []string
	for _, name := range tables {
		if room -= len(name) + bytesPerName; room >= 0 || kinds.Has(c.tables.active[name].table.Options, kinds.OwnedKeys) {
			listed = append(listed, name)
		}
	}
	c.publisher.mu.Lock()
	defer c.publisher.mu.Unlock()
	if c.progress.tables, c.progress.listed = tables, listed; c.device != nil {
		readable := map[string]access.Keys{}
		for name, sub := range c.tables.active {
			readable[name] = sub.table.Access.Read
		}
		c.ring.devices.set(c, readable)
	}
}

// noteSent counts live changes that are about to be written.
func (c *connection) noteSent(changes uint64) {
	c.publisher.mu.Lock()
	defer c.publisher.mu.Unlock()
	c.progress.sent += changes
}

// describe counts as Lag only the changes that have been sent.
func (p *progress) describe(user string) kv.ReadReplica {
	return kv.ReadReplica{
		Name: p.name, Started: p.started, User: user, State: p.state(), Tables: append([]string{}, p.listed...), MoreTables: len(p.listed) < len(p.tables),
		Lag: p.sent - min(p.sent, p.report.Changes), Silence: time.Since(p.heardAt),
		LastFullCopy: p.report.LastFullCopy, Bytes: p.report.Bytes,
	}
}

// numUnsentLocked counts the changes that wait for the connection in the ring buffer.
func (c *connection) numUnsentLocked() (changes uint64) {
	r := c.ring
	for position := max(c.next, r.first); position < r.end(); position++ {
		for _, s := range r.batches[position-r.first].sections {
			if _, isAnnounced := slices.BinarySearch(c.progress.tables, s.table.name); isAnnounced {
				changes += s.changes
			}
		}
	}
	return changes
}

func (p *progress) state() kv.ReadReplicaState {
	switch silence := time.Since(p.heardAt); {
	case silence > deviceSilentAfter, silence > silentAfter && !p.isDevice:
		return kv.ReadReplicaSilent
	case p.report.IsCaughtUp:
		return kv.ReadReplicaFollowing
	default:
		return kv.ReadReplicaCopying
	}
}
