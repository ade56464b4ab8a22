package engine

import (
	"fmt"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

const (
	// maxSurveyed bounds the spans of one question, maxInspected the keys of an inquiry, and maxSurveySteps the questions that lead to them.
	maxSurveyed    = 16
	maxInspected   = 64
	maxSurveySteps = 64
	// surveyTimeout is how long a survey may take to be answered.
	surveyTimeout = time.Second
)

// investigation is a question to the members about keys of one partition. When the keys are not known it begins with a survey: this node and one peer compare
// the sums of ever smaller spans. Then all connected members say what they hold of the keys.
type investigation struct {
	p  *partition
	id uint64

	peer     clock.Actor
	step     uint64 // of the survey, 0 for none
	queue    []replica.Span
	surveyed []replica.Span // what the last question was about

	keys     []string
	have     map[string]replica.Fingerprint // what was here when the question was asked
	reports  map[clock.Actor]map[string]keyReport
	asked    time.Time
	deadline time.Time
}

// keyReport is what a member holds of a key: the same as this node, or these versions.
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

// survey searches for the keys of which a peer holds something else.
func (a *audit) survey(from clock.Actor, p *partition) {
	q := a.newInvestigation(p)
	q.peer, q.queue = from, []replica.Span{{}}
	a.continueSurvey(q)
}

// continueSurvey asks about the next spans; when there is none, or enough keys are found, all members are asked about the keys.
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
	a.send(q.peer, LaneFast, a.codec.frame(frameSurvey, f))
}

// onSurvey says what this node has in some spans.
func (a *audit) onSurvey(from clock.Actor, f surveyFrame) error {
	p := a.store.find(f.ID)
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
	a.send(from, LaneFast, a.codec.frame(frameSurveyed, answer))
	return nil
}

// onSurveyed goes on with the parts that differ.
func (a *audit) onSurveyed(from clock.Actor, f surveyedFrame) error {
	q := a.investigations[a.store.find(f.ID)]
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
		if err := validKey(string(key)); err != nil {
			return out, fmt.Errorf("%w: %w", errFrame, err)
		}
		out.Keys = append(out.Keys, replica.SurveyedKey{Key: string(key), Sum: s.Sums[i]})
	}
	return out, nil
}

// tickInvestigations ends inquiries that nobody answers, and asks members again that have not.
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
