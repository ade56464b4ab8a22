package editcheck

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
)

const (
	// A person has this many forms at the nodes, and at each device. Every other one shows the sum.
	formsAtNodes  = 6
	formsAtDevice = 2
	// maxDoublings bounds the number of faults for which a form stays open: 1, 2, 4 and so on.
	maxDoublings = 7
	// maxRepeatable is the number of acknowledged saves that a form keeps, in order to repeat them.
	maxRepeatable = 8
	// maxRepeatAge is a little less than the time within which a repetition must be recognized.
	maxRepeatAge = 8 * time.Minute
	// healedTries is how often a save is sent once the nodes have converged. On a busy machine, a try can
	// time out.
	healedTries = 3
)

// The probabilities of a person's choices.
const (
	holdChance     = 0.25 // an entry is held until further faults have begun
	chainChance    = 0.6  // the next save starts from the entry that the last one returned
	continueChance = 0.6  // a form takes its next step at once
	repeatChance   = 0.15 // a form that is held repeats an acknowledged save
	loseChance     = 0.2  // an acknowledgement is ignored, as if it had been lost
	ownKeyChance   = 0.6  // the idempotency key comes from the caller, and not from the client
	retryChance    = 0.5  // a repetition has Edit.Retry
	plainChance    = 0.3  // a save has Edit.Plain
	oneNodeChance  = 0.5  // a request has only one address, so that it cannot get around a network split
)

// PersonConfig configures a Person.
type PersonConfig struct {
	Name   string
	Editor Editor
	// Nodes and Devices are HTTP addresses.
	Nodes, Devices []string
	Rand           *rand.Rand
	// Timeout bounds one call of the editor.
	Timeout time.Duration
	// Logf gets every request with its answer.
	Logf func(format string, args ...any)
}

// Person keeps several forms open in one editor, and saves them much later. An error of its methods is a
// violation, unless their context is done. It is not safe for concurrent use, and needs tables on disk.
type Person struct {
	PersonConfig

	history *History
	forms   []*form
}

// form is a key that a person has open.
type form struct {
	name   string
	place  ledger.Place
	device string // the address of its device; empty for a form at the nodes
	// seen is the answer to the last read or save. It has no Entry if the form is to read again.
	seen       Answer
	isFromSave bool
	// seenAt is when that answer came, and heldFor is the number of faults that the form then waits for.
	seenAt  progress
	heldFor int
	// pending is the save that has to be sent again, if any.
	pending      *save
	acknowledged []*save
}

// save is an attempt that is sent until it is acknowledged, and now and then afterwards.
type save struct {
	*Attempt

	// seenAt is when its entry was obtained.
	seenAt progress
	// mayBeApplied is set once an answer was not a refusal.
	mayBeApplied bool
	numSent      int
	// obstacles are the different answers that have delayed it.
	obstacles []string
}

// NewPerson returns a person whose forms have not been read yet.
func (h *History) NewPerson(config PersonConfig) *Person {
	p := &Person{PersonConfig: config, history: h}
	devices := slices.Repeat([]string{""}, formsAtNodes)
	for _, device := range config.Devices {
		devices = append(devices, slices.Repeat([]string{device}, formsAtDevice)...)
	}
	for i, device := range devices {
		f := &form{name: config.Name + ", form " + strconv.Itoa(i), place: sumPlace(), device: device}
		if i%2 == 1 {
			f.place = documentPlace(p.Rand.IntN(numDocuments))
		}
		p.forms = append(p.forms, f)
	}
	return p
}

// Work lets a random form take a few steps.
func (p *Person) Work(ctx context.Context) error {
	f := p.forms[p.Rand.IntN(len(p.forms))]
	for {
		if err := p.step(ctx, f); err != nil || !p.draw(continueChance) {
			return err
		}
	}
}

// BeginLastSaves gives every open form a pending save, however long it was to be held.
func (p *Person) BeginLastSaves() {
	for _, f := range p.forms {
		if f.pending == nil && f.seen.Entry != "" {
			p.beginSave(f)
		}
	}
}

// HasPending reports whether a save has yet to be acknowledged.
func (p *Person) HasPending() bool {
	return slices.ContainsFunc(p.forms, func(f *form) bool { return f.pending != nil })
}

// FinishPending sends the pending saves, which must succeed. Call it before each checkpoint, once all faults
// have healed and the nodes have converged.
func (p *Person) FinishPending(ctx context.Context) error {
	var errs []error
	for _, f := range p.forms {
		if f.pending != nil {
			errs = append(errs, p.finish(ctx, f))
		}
	}
	return errors.Join(errs...)
}

func (p *Person) finish(ctx context.Context, f *form) error {
	var answer Answer
	for range healedTries {
		var err error
		if answer, err = p.send(ctx, f, f.pending); err != nil {
			return err
		}
		if answer.Outcome == Acknowledged {
			p.history.count("saves sent after healing")
			p.endSave(f, answer)
			return nil
		}
		p.noteDelay(f.pending, answer)
		if answer.Code == codeStaleContext {
			break
		}
	}
	return fmt.Errorf("%s: a save is %s, although all faults have healed: %s: %s", f.name, answer.Outcome, answer.Code, answer.Message)
}

func (p *Person) draw(chance float64) bool { return p.Rand.Float64() < chance }

func (p *Person) step(ctx context.Context, f *form) error {
	isDue := p.history.progress().faults >= f.seenAt.faults+f.heldFor
	switch {
	case f.pending != nil:
		return p.sendPending(ctx, f)
	case f.seen.Entry == "":
		return p.read(ctx, f)
	case isDue:
		p.beginSave(f)
		if f.pending != nil {
			return p.sendPending(ctx, f)
		}
	case len(f.acknowledged) > 0 && p.draw(repeatChance):
		return p.repeat(ctx, f, f.acknowledged[p.Rand.IntN(len(f.acknowledged))])
	}
	return nil
}

func (p *Person) read(ctx context.Context, f *form) error {
	answer, err := p.call(ctx, f, Edit{Action: Read, Table: f.place.Table, Key: f.place.Key})
	switch {
	case err != nil || answer.Outcome != Acknowledged:
		return err
	case answer.State == kv.Failed:
		return fmt.Errorf("%s: a read shows that %s is failed", f.name, f.place)
	}
	p.hold(f, Read, answer)
	return nil
}

// hold gives a form its entry, and decides how long it stays open.
func (p *Person) hold(f *form, source Action, seen Answer) {
	f.seen, f.isFromSave, f.seenAt, f.heldFor = seen, source == Save, p.history.progress(), 0
	if !p.draw(holdChance) {
		return
	}
	f.heldFor = 1
	for f.heldFor < 1<<maxDoublings && p.Rand.IntN(3) == 0 {
		f.heldFor *= 2
	}
}

// beginSave makes an edit of the form's entry its pending save. If there is no such edit, the form reads again.
func (p *Person) beginSave(f *form) {
	seen, nodes, levels := f.seen, p.Nodes, p.history.levels
	f.seen = Answer{}
	if f.device != "" {
		nodes, levels = []string{f.device}, []kv.AckLevel{kv.AckLocal}
	}
	a := p.history.beginAt(f.place, f.name, nodes, levels, p.Rand)
	if a == nil {
		return
	}
	var base []byte
	if seen.Value != "" {
		base = []byte(seen.Value)
	}
	value, err := a.apply(base)
	if err != nil {
		// The node that was read lacked the form's previous save. A malformed value shows at the checkpoint.
		p.history.End(a, "", Answer{Outcome: Skipped})
		return
	}
	a.Action, a.Entry, a.Value = Save, seen.Entry, string(value)
	// A plain put replaces all the siblings of an unresolved key, and a device refuses it once the key has changed.
	a.Plain = f.device == "" && !isUnresolved(seen.State) && p.draw(plainChance)
	if p.draw(ownKeyChance) {
		a.IdempotencyKey = strconv.FormatUint(p.Rand.Uint64(), 36)
	}
	p.history.count("saves of " + describeEntry(seen, f.isFromSave))
	f.pending = &save{Attempt: a, seenAt: f.seenAt}
}

func describeEntry(seen Answer, isFromSave bool) string {
	switch {
	case isFromSave:
		return "the result of a save"
	case seen.State == kv.Resolved:
		return "a merged value"
	case isUnresolved(seen.State):
		return "an unresolved key"
	default:
		return "a single value"
	}
}

func (p *Person) sendPending(ctx context.Context, f *form) error {
	s := f.pending
	answer, err := p.send(ctx, f, s)
	switch {
	case err != nil:
		return err
	case answer.Outcome != Acknowledged:
		p.noteDelay(s, answer)
	case s.IdempotencyKey != "" && p.draw(loseChance):
		p.history.count("saves whose answer was dropped")
	default:
		p.endSave(f, answer)
	}
	return nil
}

// noteDelay counts each reason for which a save is delayed once.
func (p *Person) noteDelay(s *save, answer Answer) {
	if obstacle := string(answer.Outcome) + ", " + answer.Code; !slices.Contains(s.obstacles, obstacle) {
		s.obstacles = append(s.obstacles, obstacle)
		p.history.count("saves delayed, " + obstacle)
	}
}

// endSave records that the pending save is acknowledged.
func (p *Person) endSave(f *form, answer Answer) {
	s, group := f.pending, "saves in "+p.Editor.Language()
	if f.device != "" {
		group += " at a device"
	}
	p.history.End(s.Attempt, group, Answer{Outcome: Acknowledged})
	p.history.countSave(s)
	f.pending = nil
	if s.IdempotencyKey != "" {
		f.acknowledged = append(f.acknowledged, s)
		f.acknowledged = f.acknowledged[max(0, len(f.acknowledged)-maxRepeatable):]
	}
	if p.draw(chainChance) {
		p.hold(f, Save, Answer{Entry: answer.Entry, Value: s.Value})
	}
}

// repeat sends an acknowledged save again, as a job runner may. The next checkpoint notices if that counts.
func (p *Person) repeat(ctx context.Context, f *form, s *save) error {
	if time.Since(s.begun) > maxRepeatAge {
		return nil
	}
	answer, err := p.send(ctx, f, s)
	p.history.count("repetitions of acknowledged saves, " + string(answer.Outcome))
	return err
}

// send sends a save once, and checks whether the answer is possible for it.
func (p *Person) send(ctx context.Context, f *form, s *save) (Answer, error) {
	e := s.Edit
	if s.numSent > 0 && p.draw(retryChance) {
		e.Retry = int(time.Since(s.begun)/time.Second) + 1
	}
	// Every node has a version that a checkpoint has seen, and a device needs only the base.
	isVersionKnown := f.device != "" || s.seenAt.checkpoints < p.history.progress().checkpoints
	answer, err := p.call(ctx, f, e)
	if err != nil {
		return answer, err
	}
	s.numSent++
	if s.numSent > 1 && answer.Request != "" {
		p.history.count("repetitions in " + p.Editor.Language() + ", " + answer.Request)
	}
	if answer.IdempotencyKey != "" {
		s.IdempotencyKey = answer.IdempotencyKey
	}
	if answer.Outcome != Refused {
		s.mayBeApplied = true
		return answer, nil
	}
	if text := s.checkRefusal(answer, isVersionKnown); text != "" {
		return answer, fmt.Errorf("%s: the save with the idempotency key %q %s: %s: %s", f.name, s.IdempotencyKey, text, answer.Code, answer.Message)
	}
	return answer, nil
}

const (
	codeStaleContext = "stale_context"
	codeUnreachable  = "unreachable"
)

// checkRefusal returns what is wrong with a refusal, or "" if a fault explains it.
func (s *save) checkRefusal(answer Answer, isVersionKnown bool) string {
	passing := []string{codeStaleContext, codeUnreachable, "not_ready", "closed", "no_quorum", "overloaded"}
	switch {
	case !slices.Contains(passing, answer.Code):
		return "is refused"
	case answer.Code == codeStaleContext && isVersionKnown:
		return "is refused, although the version that was read cannot be missing"
	case s.mayBeApplied && answer.Code != codeUnreachable && strings.Contains(answer.Message, "nothing was written"):
		return "may count, but its repetition is told that it does not"
	default:
		return ""
	}
}

// call gives the editor a request for the form's device, or for the nodes in a random order.
func (p *Person) call(ctx context.Context, f *form, e Edit) (Answer, error) {
	first := p.Rand.IntN(len(p.Nodes))
	switch {
	case f.device != "":
		e.Nodes = []string{f.device}
	case p.draw(oneNodeChance):
		e.Nodes = p.Nodes[first : first+1]
	default:
		e.Nodes = slices.Concat(p.Nodes[first:], p.Nodes[:first])
	}
	ctx, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	began := time.Now()
	answer, err := p.Editor.Edit(ctx, e)
	p.Logf("%s: %+v\n    after %s: %+v", f.name, e, time.Since(began).Round(time.Millisecond), answer)
	if err != nil {
		return answer, fmt.Errorf("%s, at %s: %w", f.name, f.place, err)
	}
	return answer, nil
}

// progress is a point in a run, by the number of faults that have begun and of checkpoints that have ended.
type progress struct {
	faults, checkpoints int
	time                time.Time
}

// NoteFault records that a fault begins. Forms stay open for a number of them.
func (h *History) NoteFault(kind string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.faults = append(h.faults, kind)
}

func (h *History) progress() progress {
	h.mu.Lock()
	defer h.mu.Unlock()
	return progress{faults: len(h.faults), checkpoints: h.checkpoints, time: time.Now()}
}

func (h *History) count(what string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.counts[what]++
}

// countSave counts what an acknowledged save has been through.
func (h *History) countSave(s *save) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, kind := range slices.Compact(slices.Sorted(slices.Values(h.faults[s.seenAt.faults:]))) {
		h.counts["saves held across "+kind]++
	}
	const longestHold, longestDelay = "saves held, longest in ms", "saves delayed, longest in ms"
	h.counts[longestHold] = max(h.counts[longestHold], int(s.begun.Sub(s.seenAt.time).Milliseconds()))
	if len(s.obstacles) > 0 {
		h.counts[longestDelay] = max(h.counts[longestDelay], int(time.Since(s.begun).Milliseconds()))
	}
}
