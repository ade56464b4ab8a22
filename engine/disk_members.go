package engine

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// A table on disk must survive the exit of all processes, so its acknowledgement levels count only
// members that have the write on disk. A member without a disk has the table in memory, but does
// not count. A node whose disk fails continues as a new incarnation without one, so nobody can
// mistake its acks for durable copies, whichever frames are lost. When it gets a working disk, it
// writes everything there before it announces it (see disk_rebuild.go).

// registerDisk records in the catalogue that this incarnation has a disk, so that quorums count it
// while it is down.
func (m *membership) registerDisk() {
	if !m.hasUnregisteredDisk() {
		return
	}
	sh := m.shared
	_, events, err := sh.putCatalogue(catalogue.KeyDisk+sh.cfg.Name, sh.codec.Encode(catalogue.Disk{Actor: sh.cfg.Actor}), sh.stamp())
	m.shared.reportWritten(events, err)
}

// reregisterDisk writes the record of registerDisk again, if another node has deleted it on
// forgetting this member. It waits for the next batch first, since a disk that was just rebuilt may
// lack the latest acknowledged writes.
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
	return m.shared.store.hasDisk() && !m.ownRecords().hasDisk
}

// resolveStorage determines the storage of a new table. It refuses OnDisk if no member could
// persist the table. instead is the alternative that the error suggests.
func (sh *sharedState) resolveStorage(o kv.TableOptions, instead string) (kv.TableOptions, error) {
	if o.Storage = sh.storageOf(o); o.Storage != kv.OnDisk {
		if o.Storage = ""; o.Sync != "" {
			return o, fmt.Errorf("%w: sync %q: give the table storage disk too", kv.ErrBadOption, o.Sync)
		}
		return o, nil
	}
	v := sh.published.Load()
	isLocal := kinds.Has(o, kinds.Unreplicated)
	if !v.hasDisk && (isLocal || !slices.ContainsFunc(v.peers, func(p peerView) bool { return p.disk })) {
		if sh.cfg.Disk != nil || !isLocal && sh.store.knowsOfDisk() {
			return o, fmt.Errorf("%w (storage disk: no connected member has a working disk; try again when one is back and has room, or %s)", kv.ErrNoQuorum, instead)
		}
		return o, fmt.Errorf("%w: storage disk: no connected member has a working disk: start members with a data directory (--data), or %s", kv.ErrBadOption, instead)
	}
	return o, nil
}

// knowsOfDisk reports whether some known member has had a disk. It may be unreachable, or its disk
// may be full.
func (s *store) knowsOfDisk() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.facts.Discs) > 0
}
