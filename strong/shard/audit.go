package shard

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/strong/internal/codec"
)

const (
	// silenceTimeout is after how long a node counts as gone.
	silenceTimeout = time.Second
	// keptHashes is for how many entries the hash is remembered at least.
	keptHashes = 4096
)

// Report is what a replica tells the others about itself, several times a second.
type Report struct {
	Group Group
	// id is 0 when the node wants a snapshot: it has no state, or a wrong one.
	id            uint64
	applied, hash uint64
	changed       position // as in its roster
	recoveryPoint LogPosition
	// understood is the highest release that the node understands.
	understood uint64
	hasStopped bool
}

// Code writes or reads the report.
func (r *Report) Code(c *codec.Coder) {
	r.Group.code(c)
	c.Numbers(&r.id, &r.applied, &r.hash, &r.changed.index, &r.changed.term)
	r.recoveryPoint.Code(c)
	c.Numbers(&r.understood)
	c.Bool(&r.hasStopped)
}

// Greeting is a sign of life from a node.
type Greeting struct {
	From  Address
	Start uint64
	Wall  Time
	// Reports are of all its replicas.
	Reports []Report
}

// peerInfo is the last that was heard from a member's node.
type peerInfo struct {
	report Report
	start  uint64
	wall   Time
	at     time.Duration
	// created is from its last ageMessage.
	created creationBound
}

// hashes are the running hash after each of the last entries.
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

func (h *hashes) contradict(r Report) bool {
	return r.applied >= h.first && r.applied-h.first < uint64(len(h.all)) && h.all[r.applied-h.first] != r.hash
}

// Report returns what the node's greetings say of this replica.
func (r *Replica) Report() Report {
	p := Report{Group: r.log.group, understood: r.host.release(), hasStopped: r.err != nil}
	if !r.log.hasDiverged {
		p.id = r.log.id
	}
	if s := r.state; r.IsServing() {
		p.applied, p.hash, p.changed, p.recoveryPoint = s.applied, s.hash, s.config.changed, s.recoveryPoint
	}
	return p
}

// Hear takes a greeting.
func (r *Replica) Hear(g Greeting) {
	if m := r.state.config.memberAt(g.From.Disc); m.ID != 0 {
		report := first(g.Reports, func(p Report) bool { return p.Group == r.log.group })
		r.peers[m.ID] = peerInfo{report, g.Start, g.Wall, r.host.Now.Mono, r.peers[m.ID].created}
		r.routes[m.ID] = g.From // its node may have another name by now
		r.sendAge(m.ID, &report)
	}
}

// recent returns the news of a member, unless it has fallen silent.
func (r *Replica) recent(id uint64) (peerInfo, bool) {
	now := r.host.Now
	if id == r.log.id {
		return peerInfo{report: r.Report(), start: r.host.Start, wall: now.Wall, at: now.Mono}, true
	}
	n, ok := r.peers[id]
	return n, ok && now.Mono-n.at < silenceTimeout
}

// audit stops serving when most voters have another hash after the same entry, or half of them with
// the leader. The log is not in doubt, so the replica goes on voting and storing entries.
func (r *Replica) audit() {
	against := 0 // two for a voter, and one more for the leader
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
