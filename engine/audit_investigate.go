package engine

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/tablerules"
)

const (
	// maxSurveyed bounds the spans in one survey request, maxInspected the keys of an
	// investigation, and maxSurveySteps the requests that lead to them.
	maxSurveyed    = 16
	maxInspected   = 64
	maxSurveySteps = 64
	// surveyTimeout is how long a survey request may go unanswered.
	surveyTimeout = time.Second
)

// investigation asks the members about suspect keys of one partition. If the keys are not known, it
// begins with a survey, in which this node and one peer compare the checksums of ever smaller spans
// of key hashes. Then it inspects the keys: all peers report their versions of them.
type investigation struct {
	p  *partition
	id uint64

	peer     clock.Actor
	step     uint64 // of the survey; 0 if there is none
	queue    []replica.Span
	surveyed []replica.Span // the spans of the outstanding request

	keys     []string
	have     map[string]replica.Fingerprint // the local fingerprints when the inspection began
	reports  map[clock.Actor]map[string]keyReport
	asked    time.Time
	deadline time.Time
}

// keyReport is a member's answer for one key: either the same as this node has, or these versions.
type keyReport struct {
	same     bool
	versions []replica.Version
}

func (a *audit) newInvestigation(p *partition) *investigation {
	a.next++
	q := &investigation{p: p, id: a.next, have: map[string]replica.Fingerprint{}, reports: map[clock.Actor]map[string]keyReport{}}
	a.investigations[p] = q
	return q
}

// survey starts a search for the keys in which a peer differs.
func (a *audit) survey(from clock.Actor, p *partition) {
	q := a.newInvestigation(p)
	q.peer, q.queue = from, []replica.Span{{}}
	a.continueSurvey(q)
}

// continueSurvey asks about the next spans. When none is left, or enough keys were found, it begins
// the inspection.
func (a *audit) continueSurvey(q *investigation) {
	n := min(len(q.queue), maxSurveyed)
	if n == 0 || len(q.keys) >= maxInspected || q.step >= maxSurveySteps {
		a.inspect(q, q.keys)
		return
	}
	q.surveyed, q.queue = q.queue[:n:n], q.queue[n:]
	q.step++
	q.deadline = a.now.Add(surveyTimeout)
	f := surveyFrame{ID: q.p.id, Investigation: q.id, Step: q.step}
	for _, s := range q.surveyed {
		f.Spans = append(f.Spans, surveySpan{First: s.First, Bits: s.Bits})
	}
	a.send(q.peer, LaneFast, a.shared.codec.frame(frameSurvey, f))
}

// onSurvey answers with this node's checksums for the requested spans.
func (a *audit) onSurvey(from clock.Actor, f surveyFrame) error {
	p := a.shared.store.find(f.ID)
	if p == nil {
		return nil
	}
	if len(f.Spans) > maxSurveyed {
		return fmt.Errorf("%w: survey of %d spans", errFrame, len(f.Spans))
	}
	answer := surveyedFrame{ID: f.ID, Investigation: f.Investigation, Step: f.Step}
	for _, s := range f.Spans {
		span := replica.Span{First: s.First, Bits: s.Bits}
		if !span.IsValid() {
			return fmt.Errorf("%w: survey of the span %x of %d bits", errFrame, s.First, s.Bits)
		}
		answer.Surveys = append(answer.Surveys, p.survey(span))
	}
	a.send(from, LaneFast, a.shared.codec.frame(frameSurveyed, answer))
	return nil
}

// onSurveyed descends into the spans that differ.
func (a *audit) onSurveyed(from clock.Actor, f surveyedFrame) error {
	q := a.investigations[a.shared.store.find(f.ID)]
	if q == nil || q.id != f.Investigation || q.peer != from || q.step != f.Step || q.surveyed == nil {
		return nil
	}
	if len(f.Surveys) != len(q.surveyed) {
		return fmt.Errorf("%w: %d spans surveyed, %d asked", errFrame, len(f.Surveys), len(q.surveyed))
	}
	var deeper []replica.Span
	for i, s := range f.Surveys {
		theirs, err := s.parse()
		if err != nil {
			return err
		}
		parts, keys := q.p.differences(q.surveyed[i], theirs)
		deeper = append(deeper, parts...)
		q.keys = append(q.keys, keys[:min(len(keys), maxInspected-len(q.keys))]...)
	}
	q.surveyed, q.queue = nil, append(deeper, q.queue...)
	a.continueSurvey(q)
	return nil
}

func (s surveyed) parse() (replica.Survey, error) {
	switch {
	case len(s.Keys) == 0 && (len(s.Sums) == 0 || len(s.Sums) == replica.SurveyFan):
		return replica.Survey{Sums: s.Sums}, nil
	case len(s.Keys) != len(s.Sums) || len(s.Keys) > maxInspected:
		return replica.Survey{}, fmt.Errorf("%w: %d keys surveyed with %d sums", errFrame, len(s.Keys), len(s.Sums))
	}
	var out replica.Survey
	for i, key := range s.Keys {
		if err := tablerules.CheckKey(string(key)); err != nil {
			return out, fmt.Errorf("%w: %w", errFrame, err)
		}
		out.Keys = append(out.Keys, replica.SurveyedKey{Key: string(key), Sum: s.Sums[i]})
	}
	return out, nil
}

// tickInvestigations ends investigations that have timed out, and asks silent members again.
func (a *audit) tickInvestigations() {
	for _, p := range sortedPartitions(a.investigations) {
		q := a.investigations[p]
		switch over := a.now.After(q.deadline); {
		case q.surveyed != nil:
			if over {
				delete(a.investigations, p)
			}
		case over || a.isComplete(q):
			a.conclude(q)
		case a.now.Sub(q.asked) >= inspectRetry:
			a.requestReports(q)
		}
	}
}

const (
	// inspectTimeout is how long an inspection waits for members that do not answer.
	inspectTimeout = 2 * time.Second
	// inspectRetry is the time before they are asked again.
	inspectRetry = 250 * time.Millisecond
)

// inspect asks all peers for their versions of the keys.
func (a *audit) inspect(q *investigation, keys []string) {
	q.keys, q.surveyed, q.deadline = keys, nil, a.now.Add(inspectTimeout)
	q.p.view(func(r *replica.Replica) {
		for _, key := range keys {
			_, q.have[key] = r.Fingerprint(key)
		}
	})
	a.requestReports(q)
	if a.isComplete(q) {
		a.conclude(q)
	}
}

// holders returns the peers that also have the partition: none if its table is local or gone.
func (a *audit) holders(q *investigation) []*peer {
	if a.shared.store.find(q.p.id) != q.p {
		return nil
	}
	return a.members.sorted
}

func (a *audit) requestReports(q *investigation) {
	q.asked = a.now
	for _, m := range a.holders(q) {
		a.requestReport(q, m.actor)
	}
}

// requestReport asks a member for the keys that it has not reported yet.
func (a *audit) requestReport(q *investigation, member clock.Actor) {
	f := inspectFrame{ID: q.p.id, Investigation: q.id}
	for _, key := range q.keys {
		if _, known := q.reports[member][key]; !known {
			f.Keys, f.Have = append(f.Keys, []byte(key)), append(f.Have, q.have[key])
		}
	}
	if len(f.Keys) > 0 {
		a.send(member, LaneFast, a.shared.codec.frame(frameInspect, f))
	}
}

func (a *audit) isComplete(q *investigation) bool {
	return !slices.ContainsFunc(a.holders(q), func(m *peer) bool { return len(q.reports[m.actor]) < len(q.keys) })
}

// onInspect reports this node's versions of some keys. It omits keys that are corrupt here.
func (a *audit) onInspect(from clock.Actor, f inspectFrame) error {
	p := a.shared.store.find(f.ID)
	if p == nil {
		return nil
	}
	if len(f.Keys) > maxInspected || len(f.Keys) != len(f.Have) {
		return fmt.Errorf("%w: inspection of %d keys with %d fingerprints", errFrame, len(f.Keys), len(f.Have))
	}
	answer := inspectedFrame{ID: f.ID, Investigation: f.Investigation}
	var others, corrupt []string
	p.view(func(r *replica.Replica) {
		for i, key := range f.Keys {
			switch stored, actual := r.Fingerprint(string(key)); {
			case stored != actual:
				corrupt = append(corrupt, string(key))
			case actual == f.Have[i]:
				answer.Same = append(answer.Same, key)
			default:
				others = append(others, string(key))
			}
		}
		answer.Delta = r.Pack(others, chunkBytes).WithPatches().AppendBinary(nil)
	})
	a.send(from, LaneBulk, a.shared.codec.frame(frameInspected, answer))
	a.noteCorrupt(p, corrupt)
	return nil
}

// onInspected records a member's report. A corrupt key is repaired from the first report that has
// the stored fingerprint.
func (a *audit) onInspected(from clock.Actor, f inspectedFrame) error {
	q := a.investigations[a.shared.store.find(f.ID)]
	if q == nil || q.id != f.Investigation || q.surveyed != nil {
		return nil
	}
	delta, err := replica.ParseDelta(f.Delta)
	if err != nil {
		return err
	}
	before := len(q.reports[from])
	for _, key := range f.Same {
		a.takeReport(q, from, string(key), keyReport{same: true})
	}
	for _, o := range delta.Objects {
		a.takeReport(q, from, o.Key, keyReport{versions: o.Object.Versions})
	}
	switch n := len(q.reports[from]); {
	case a.isComplete(q):
		a.conclude(q)
	case before < n && n < len(q.keys):
		q.deadline = a.now.Add(inspectTimeout)
		a.requestReport(q, from) // the answer was truncated
	}
	return nil
}

func (a *audit) takeReport(q *investigation, from clock.Actor, key string, o keyReport) {
	if _, asked := q.have[key]; !asked {
		return
	}
	if q.reports[from] == nil {
		q.reports[from] = map[string]keyReport{}
	}
	q.reports[from][key] = o
	if !o.same && a.corrupt[corruptID{q.p, key}] != nil {
		a.repairKey(q.p, from, key, o.versions, "as it was stored")
	}
}

// repairKey replaces a corrupt key's versions with a member's, if these have the stored
// fingerprint. It reports whether it did.
func (a *audit) repairKey(p *partition, from clock.Actor, key string, theirs []replica.Version, how string) bool {
	var repaired bool
	if p.update(func(r *replica.Replica) { repaired = r.Mend(key, theirs) }); repaired {
		a.reportRepaired(p, from, key, how)
	}
	return repaired
}

// reportRepaired records and announces the repair of a key.
func (a *audit) reportRepaired(p *partition, from clock.Actor, key, how string) {
	delete(a.corrupt, corruptID{p, key})
	e := a.auditEvent(EventCorruptionRepaired, p, key, nil)
	e.Peer, e.Attrs = from.Short(), append(e.Attrs, slog.String("how", how))
	a.shared.report(e)
	a.invalidateKey(p, key)
}

// invalidateKey discards what was derived from a key's old data, and processes the key as changed.
func (a *audit) invalidateKey(p *partition, key string) {
	if t, err := a.shared.store.table(p.id.Table); err == nil && t.epoch == p.id.Epoch {
		t.views.drop(key)
	}
	a.outgoing.changed(p, []string{key})
}

// conclude decides about each key of an investigation from the members' reports.
func (a *audit) conclude(q *investigation) {
	delete(a.investigations, q.p)
	for _, key := range q.keys {
		var stored, actual replica.Fingerprint
		var mine []replica.Version
		q.p.view(func(r *replica.Replica) {
			stored, actual = r.Fingerprint(key)
			mine = slices.Clone(r.Get(key))
		})
		switch {
		case stored != actual:
			a.concludeUnrepaired(q, key)
			continue
		case actual == q.have[key]:
			a.vote(q, key, mine)
		}
		delete(a.corrupt, corruptID{q.p, key})
	}
	a.investigateCorrupt(q.p)
}

// concludeUnrepaired handles a key that is still corrupt. If a member has exactly the same data,
// nothing better exists, and it is accepted. Otherwise the failure is reported once, and the next
// pass asks again.
func (a *audit) concludeUnrepaired(q *investigation, key string) {
	for _, m := range a.holders(q) {
		if q.reports[m.actor][key].same && a.acceptAsIs(q.p, m.actor, key) {
			return
		}
	}
	b := a.corrupt[corruptID{q.p, key}]
	if b != nil && !b.isReported {
		b.isReported = true
		a.shared.report(a.auditEvent(EventCorruptionUnrepaired, q.p, key, errUnrepaired))
	}
}

// acceptAsIs repairs a key with its own versions, because another member has the same ones. It
// reports whether the key was repaired.
func (a *audit) acceptAsIs(p *partition, from clock.Actor, key string) bool {
	return a.repairKey(p, from, key, p.versions(key), "as another member has it too")
}

// candidate is one of the values that members have for a dot, with those members.
type candidate struct {
	version replica.Version
	holders []clock.Actor
}

// vote decides the value of each of the key's dots. A dot identifies one value, whatever else the
// members know. Where they differ, the strict majority of those that have the dot is right, and
// this node corrects itself. Without a majority, the holder with the smallest actor rewrites all
// values as siblings, so that nothing is lost and all members converge.
func (a *audit) vote(q *investigation, key string, mine []replica.Version) {
	var right, rivals []replica.Version
	var from clock.Actor
	decider := true
	for _, v := range mine {
		candidates := a.candidates(q, key, v)
		best := slices.MaxFunc(candidates, func(v, w candidate) int { return len(v.holders) - len(w.holders) })
		holders := slices.Concat(holdersOf(candidates)...)
		switch {
		case 2*len(best.holders) <= len(holders):
			decider = decider && slices.MinFunc(holders, clock.Actor.Compare) == a.shared.cfg.Actor
			for _, s := range candidates {
				rivals = append(rivals, s.version)
			}
		case best.holders[0] != a.shared.cfg.Actor:
			right, from = append(right, best.version), best.holders[0]
		}
	}
	if len(right) > 0 {
		a.correct(q.p, from, key, right)
	}
	if len(rivals) > 0 && decider {
		a.keepAsSiblings(q.p, key, rivals)
	}
}

// candidates lists the values that members have for the dot of the local version, mine. This node's
// value comes first.
func (a *audit) candidates(q *investigation, key string, mine replica.Version) []candidate {
	out := []candidate{{version: mine, holders: []clock.Actor{a.shared.cfg.Actor}}}
	for _, m := range a.holders(q) {
		o, said := q.reports[m.actor][key]
		at := slices.IndexFunc(o.versions, func(v replica.Version) bool { return v.Dot == mine.Dot })
		switch {
		case !said || at < 0 && !o.same:
			continue
		case o.same:
			out[0].holders = append(out[0].holders, m.actor)
		default:
			out = addVote(out, o.versions[at], m.actor)
		}
	}
	return out
}

// addVote adds a member to the holders of a version.
func addVote(candidates []candidate, v replica.Version, by clock.Actor) []candidate {
	i := slices.IndexFunc(candidates, func(s candidate) bool {
		return s.version.Stamp == v.Stamp && s.version.EditTime == v.EditTime && s.version.Equals(v)
	})
	if i < 0 {
		return append(candidates, candidate{version: v, holders: []clock.Actor{by}})
	}
	candidates[i].holders = append(candidates[i].holders, by)
	return candidates
}

func holdersOf(candidates []candidate) [][]clock.Actor {
	var out [][]clock.Actor
	for _, s := range candidates {
		out = append(out, s.holders)
	}
	return out
}

// correct adopts the majority's versions.
func (a *audit) correct(p *partition, from clock.Actor, key string, right []replica.Version) {
	var corrected bool
	if p.update(func(r *replica.Replica) { corrected = r.Correct(key, right) }); corrected {
		delete(a.diverging, p)
		a.reportRepaired(p, from, key, "as the majority has it")
	}
}

// keepAsSiblings rewrites all values that the members have of a key as siblings, and notifies the
// members.
func (a *audit) keepAsSiblings(p *partition, key string, rivals []replica.Version) {
	var values []replica.Version
	p.update(func(r *replica.Replica) {
		if r.Self() == a.shared.cfg.Actor {
			values = distinct(append(rivals, r.Get(key)...))
			r.Reissue(key, values, a.shared.stamp())
		}
	})
	if len(values) == 0 {
		return // a later incarnation has adopted the replica
	}
	delete(a.diverging, p)
	a.shared.store.markToSend(p)
	a.members.broadcast(a.shared.codec.frame(frameDisputed, disputedFrame{ID: p.id, Key: []byte(key), Values: len(values)}))
	a.disputed(p, "", key, len(values))
	a.invalidateKey(p, key)
}

// distinct returns versions with different values, in canonical order.
func distinct(vs []replica.Version) (out []replica.Version) {
	for _, v := range replica.Canonical(vs) {
		if !slices.ContainsFunc(out, v.Equals) {
			out = append(out, v)
		}
	}
	return out
}

func (a *audit) disputed(p *partition, peer, key string, values int) {
	e := a.auditEvent(EventDisputed, p, key, nil)
	e.Peer, e.Attrs = peer, append(e.Attrs, slog.Int("values", values))
	a.shared.report(e)
}

// onDisputed reports a dispute that another member has ended.
func (a *audit) onDisputed(from clock.Actor, f disputedFrame) error {
	p := a.shared.store.find(f.ID)
	if p == nil {
		return nil
	}
	if err := tablerules.CheckKey(string(f.Key)); err != nil {
		return fmt.Errorf("%w: %w", errFrame, err)
	}
	a.disputed(p, from.Short(), string(f.Key), f.Values)
	return nil
}
