package shard

// Status reports and the self-audit.
//
// Each node regularly sends a greeting with a Report for each of its replicas. The reports tell a
// replica which members are up, how far they have applied, which level they understand, and
// whether they need a snapshot.
//
// They also reveal replicas that diverge through a bug or a corrupt disk. The state machine keeps a
// running hash of all changes and answers, and each report carries the hash at the sender's applied
// index. A replica compares these with its own recent hashes. If it is outvoted, it durably marks
// its state as untrusted, stops serving, and requests a snapshot.

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
)

const (
	// silenceTimeout is how long after its last greeting a node counts as down.
	silenceTimeout = time.Second
	// keptHashes is the minimum number of recent entries for which the state hash is remembered.
	keptHashes = 4096
)

// Report is the status that a replica sends to the other members, several times a second.
type Report struct {
	Group Group
	// id is the replica's Raft ID. A replica whose state is missing or wrong sends 0, which
	// requests a snapshot.
	id            uint64
	applied, hash uint64
	changed       position // the last configuration change applied
	recoveryPoint LogPosition
	// understood is the highest level that the node understands.
	understood uint64
	hasStopped bool
}

// Code encodes or decodes the report.
func (r *Report) Code(c *codec.Coder) {
	r.Group.code(c)
	c.Numbers(&r.id, &r.applied, &r.hash, &r.changed.index, &r.changed.term)
	r.recoveryPoint.Code(c)
	c.Numbers(&r.understood)
	c.Bool(&r.hasStopped)
}

// Greeting is the periodic status message of a node. Start identifies its incarnation, and Wall is
// its wall clock.
type Greeting struct {
	From  Address
	Start uint64
	Wall  Time
	// Reports has one report for each of the node's replicas.
	Reports []Report
}

// peerInfo is the latest information received from a member's node.
type peerInfo struct {
	report Report
	start  uint64
	wall   Time
	at     time.Duration
	// created says how old the member knows its applied entries to be. It comes from the member's
	// latest ageMessage; see time.go.
	created creationBound
}

// hashes holds the running state hash after each of the most recently applied entries.
type hashes struct {
	first uint64
	all   []uint64
}

func (h *hashes) add(hash uint64) {
	if len(h.all) == 2*keptHashes {
		h.all, h.first = slices.Delete(h.all, 0, keptHashes), h.first+keptHashes
	}
	h.all = append(h.all, hash)
}

// contradict reports whether another replica had a different state hash after the same entry.
func (h *hashes) contradict(r Report) bool {
	return r.applied >= h.first && r.applied-h.first < uint64(len(h.all)) && h.all[r.applied-h.first] != r.hash
}

// Report returns this replica's part of the node's greeting.
func (r *Replica) Report() Report {
	p := Report{Group: r.log.group, understood: r.host.level(), hasStopped: r.err != nil}
	if !r.log.hasDiverged {
		p.id = r.log.id
	}
	if s := r.state; r.IsServing() {
		p.applied, p.hash, p.changed, p.recoveryPoint = s.applied, s.hash, s.config.changed, s.recoveryPoint
	}
	return p
}

// Hear processes a greeting from another node.
func (r *Replica) Hear(g Greeting) {
	if m := r.state.config.memberAt(g.From.Disc); m.ID != 0 {
		report := first(g.Reports, func(p Report) bool { return p.Group == r.log.group })
		r.peers[m.ID] = peerInfo{report, g.Start, g.Wall, r.host.Now.Mono, r.peers[m.ID].created}
		r.routes[m.ID] = g.From // the node may have been renamed
		r.sendAge(m.ID, &report)
	}
}

// recent returns the latest information about a member, and whether it is recent enough for the
// member to count as up.
func (r *Replica) recent(id uint64) (peerInfo, bool) {
	now := r.host.Now
	if id == r.log.id {
		return peerInfo{report: r.Report(), start: r.host.Start, wall: now.Wall, at: now.Mono}, true
	}
	n, ok := r.peers[id]
	return n, ok && now.Mono-n.at < silenceTimeout
}

// audit stops serving if other voters report a different hash for the same applied index. They must
// be a majority of the voters, or half of them including the leader. Only the state is suspect, not
// the log, so the replica keeps voting and storing entries.
func (r *Replica) audit() {
	against := 0 // two points for each voter, and one more for the leader
	for _, id := range r.state.config.Voters {
		if n, ok := r.recent(id); ok && n.report.id == id && r.hashes.contradict(n.report) {
			against += 2
			if id == r.election.leader {
				against++
			}
		}
	}
	if against > len(r.state.config.Voters) {
		r.log.hasDiverged = true
		r.log.sync()
		r.dropView()
		r.Resign()
		r.emit(Diverged, nil)
	}
}
