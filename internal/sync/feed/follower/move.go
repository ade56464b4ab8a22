package follower

// A core with too many replicas asks one of them to move. That replica probes all cores, and leaves
// only for a majority core with fewer replicas. Since nothing is wrong with its old core, it goes
// straight back if the new one fails, or cannot resume all copies.

import (
	"errors"
	"time"
)

// A replica ignores further requests for moveBackoff, or for failedMoveBackoff if it had to go back.
const moveBackoff, failedMoveBackoff = 5 * time.Second, 30 * time.Second

var (
	errMoving       = errors.New("it has asked the replica to move to a node with fewer replicas")
	errCannotResume = errors.New("it cannot resume the copies, so the replica returns to its previous node")
)

// origin is the core that a moving replica has left.
type origin struct{ name, addr string }

// considerMove handles a core's request to move.
func (m *Machine) considerMove(now time.Duration) {
	if now >= m.mayMoveAt && !m.conn.isAskedToMove {
		m.conn.isAskedToMove = true
		m.scheduleSearch(now)
	}
}

// maybeMove ends a search while the current core is sound.
func (m *Machine) maybeMove(now time.Duration, found []candidate) {
	from := m.conn
	from.isAskedToMove, m.mayMoveAt = false, now+moveBackoff
	if len(found) == 0 || m.device != nil {
		return
	}
	best := m.choose(found)
	for _, current := range found {
		// The current core counts this replica too.
		if current.cluster.Self == from.name && best.replicas+1 < current.replicas && m.isMajority(best.cluster) {
			m.closeConnection(Moving, errMoving)
			m.connect(now, best.cluster.Self, best.addr)
			m.conn.origin = &origin{from.name, from.Addr}
		}
	}
}
