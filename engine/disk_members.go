package engine

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/kv"
)

// A table on disc outlives the processes, so its levels count members that have a write on disc, and no others: one that keeps the table in memory alone has it too,
// and counts for none. A node whose disc fails goes on as another incarnation without one: nobody can take what that one confirms for a copy on disc, whatever frames
// are lost. Once a disc works again everything is written there before anybody is told (see filling).

// flagHasDisk is a flag in the digest that tells the release.
const flagHasDisk = 1

// withDiskFlag tells in a hello that its sender keeps tables on disc. It changes the digests.
func withDiskFlag(digests []tableDigest) []tableDigest {
	if n := len(digests); n > 0 && digests[n-1].Table == releaseDigest {
		digests[n-1].Clocks |= flagHasDisk
	}
	return digests
}

// registerDisk writes into the catalogue that this incarnation has a disc, unless that is there: others count it for a quorum while it is away.
func (m *membership) registerDisk() {
	if !m.hasUnregisteredDisk() {
		return
	}
	_, events, err := m.putCatalogue(catalogue.KeyDisk+m.cfg.Name, m.codec.Encode(catalogue.Disk{Actor: m.cfg.Actor}), m.stamp())
	m.reportWritten(events, err)
}

// reregisterDisk does so when somebody who had forgotten this member has deleted the record. A disc that was filled just now may lack what was confirmed last.
func (m *membership) reregisterDisk() {
	if !m.hasUnregisteredDisk() {
		return
	}
	m.retirement.persister.whenDurable(func(failed error) {
		if failed == nil {
			m.registerDisk()
		}
	})
}

func (m *membership) hasUnregisteredDisk() bool {
	m.store.mu.RLock()
	defer m.store.mu.RUnlock()
	return m.persists() && !m.store.facts.HasDisc(catalogue.Member{Name: m.cfg.Name, Actor: m.cfg.Actor})
}

// persists says whether this node keeps tables on disc, and tells others so.
func (en *env) persists() bool { return en.store.hasDisk() && en.cfg.Release >= releaseThree }

// resolveStorage says where a new table is kept, and refuses one on disc that nobody could keep there, or that somebody does not understand. The error says what to do about that,
// or else instead.
func (en *env) resolveStorage(o TableOptions, instead string) (TableOptions, error) {
	if o.Storage = cmp.Or(o.Storage, en.cfg.Storage); o.Storage != OnDisk {
		if o.Storage = ""; o.Sync != "" {
			return o, fmt.Errorf("%w: sync %q: give the table storage %q too", ErrBadOption, o.Sync, OnDisk)
		}
		return o, nil
	}
	v := en.published.Load()
	if !en.store.understands(releaseThree) {
		return o, fmt.Errorf("storage %q: %w (%s); or %s", o.Storage, kv.ErrOldMembers, v.membersBelow(releaseThree), instead)
	}
	if !v.hasDisk && (o.Local || !slices.ContainsFunc(v.peers, func(p peerView) bool { return p.disk })) {
		if en.cfg.Disk != nil || !o.Local && en.store.knowsOfDisk() {
			return o, fmt.Errorf("%w (storage %q: no connected member has a disc that works; try again when one is back and has room, or %s)", ErrNoQuorum, o.Storage, instead)
		}
		return o, fmt.Errorf("%w: storage %q: no connected member has a disc that works: start members with a data directory (--data), or %s", ErrBadOption, o.Storage, instead)
	}
	return o, nil
}

// knowsOfDisk says whether some known member has had a disk: it may be unreachable, or its disk may be full.
func (s *store) knowsOfDisk() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.facts.Discs) > 0
}

// matchedTo are the options with which somebody asks for a table that is there: without a storage, an order or a time to live any is right, and so is any sync without one, or one that waits as long.
func matchedTo(asked, there TableOptions) TableOptions {
	switch asked.Storage {
	case "":
		asked.Storage = there.Storage
	case InMemory:
		asked.Storage = ""
	case OnDisk:
	}
	if asked.Sync == "" || asked.Sync.Patience() == there.Sync.Patience() {
		asked.Sync = there.Sync
	}
	asked.Order, asked.TTL = cmp.Or(asked.Order, there.Order), cmp.Or(asked.TTL, there.TTL)
	return withoutDefaults(asked)
}
