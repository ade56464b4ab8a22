package engine

import (
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// outageDivisor gives the part of the room for data up to which the history may grow by values that writes take back.
const outageDivisor = 3

// checkRoomForOutage refuses to take spilled values back for writes, if too many must stay for absent members.
// Deleting a whole table would fill this node, and the returning member could not hold as much while it catches up.
func (sh *sharedState) checkRoomForOutage(t *table, bytes int64) error {
	v, share := sh.published.Load(), sh.cfg.Memory.DataShare()
	keepsValues := bytes > 0 && t.isReplicated() && v.hasAbsentMembers()
	hasRoom := sh.store.memory.history.Load()+bytes <= share/outageDivisor && !sh.isAboveOwnCeiling(bytes)
	if !keepsValues || hasRoom {
		return nil
	}
	if wouldFit := t.spillCounts().SpilledBytes <= share-sh.dataBytes(); wouldFit {
		return nil
	}
	return fmt.Errorf("%w: replaced and deleted values stay in memory for the members that are down (%s): "+
		"start them, or 'kvnode cluster forget' them if gone permanently", kv.ErrMemoryFull, v.disconnected(v.known))
}
