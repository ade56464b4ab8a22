package shard

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/strong/internal/codec"
)

const (
	// silence is after how long a node counts as gone.
	silence = time.Second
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
	heritage      LogPosition
	// understood is the highest release that the node understands.
	understood uint64
	hasStopped bool
}

// Code writes or reads the report.
func (r *Report) Code(c *codec.Coder) {
	r.Group.code(c)
	c.Numbers(&r.id, &r.applied, &r.hash, &r.changed.index, &r.changed.term)
	r.heritage.Code(c)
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

// news is the last that was heard from a member's node.
type news struct {
	report Report
	start  uint64
	wall   Time
	at     time.Duration
	// made is from its last ageMessage.
	made madeBy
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
		p.applied, p.hash, p.changed, p.heritage = s.applied, s.hash, s.roster.changed, s.heritage
	}
	return p
}

// Hear takes a greeting.
func (r *Replica) Hear(g Greeting) {
	if m := r.state.roster.memberAt(g.From.Disc); m.ID != 0 {
		report := first(g.Reports, func(p Report) bool { return p.Group == r.log.group })
		r.news[m.ID] = news{report, g.Start, g.Wall, r.host.Now.Mono, r.news[m.ID].made}
		r.routes[m.ID] = g.From // its node may have another name by now
		r.tellAge(m.ID, &report)
	}
}

// recent returns the news of a member, unless it has fallen silent.
func (r *Replica) recent(id uint64) (news, bool) {
	now := r.host.Now
	if id == r.log.id {
		return news{report: r.Report(), start: r.host.Start, wall: now.Wall, at: now.Mono}, true
	}
	n, ok := r.news[id]
	return n, ok && now.Mono-n.at < silence
}

// audit stops serving when most voters have another hash after the same entry, or half of them with
// the leader. The log is not in doubt, so the replica goes on voting and storing entries.
func (r *Replica) audit() {
	against := 0 // two for a voter, and one more for the leader
	for _, id := range r.state.roster.Voters {
		if n, ok := r.recent(id); ok && n.report.id == id && r.hashes.contradict(n.report) {
			against += 2
			if id == r.election.leader {
				against++
			}
		}
	}
	if against > len(r.state.roster.Voters) {
		r.log.hasDiverged = true
		r.log.sync()
		r.dropView()
		r.Resign()
		r.tell(Diverged, nil)
	}
}
