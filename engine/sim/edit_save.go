package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
)

// People keep a form open for long, and then save it, as kv.Save does. They never give up an edit. A save that is
// refused or unanswered is sent again, and what is still open when the faults stop is saved then, which is after
// any number of restarts and retirements. The oracle of edits checks that each save counts once. This file checks
// that none is refused.

const (
	countSave            = "save acknowledged"
	countSaveWithBase    = "save acknowledged with its base"
	countSaveAfterFaults = "save acknowledged after the faults"
	countSaveUndecided   = "save whose outcome stays unknown"
	// finalSaveAttempts is how often a person tries after the faults have stopped.
	finalSaveAttempts = 12
)

// person is a client that saves.
type person struct {
	client int
	// form is what the person has read, if isOpen is set.
	form   basis
	isOpen bool
	// saving is the save of the form, or nil while the person is typing. lastError is that of its last attempt.
	saving    *request
	lastError error
}

// openForm makes a person read a key, after a pause.
func (x *editors) openForm(p *person) {
	p.isOpen, p.saving = false, nil
	x.later(time.Millisecond+x.w.upTo(x.pause), func() {
		n := x.nodeFor(p.client, x.roam)
		if n == nil || !x.hasTable(n) || !x.isThreeWay(n) {
			x.openForm(p)
			return
		}
		k := x.anyKey()
		x.typeInto(p, x.shownAt(n, k, x.read(n, k)))
	})
}

// typeInto makes a person save a form after a while, which may be longer than the history.
func (x *editors) typeInto(p *person, form basis) {
	p.form, p.isOpen, p.saving = form, true, nil
	x.later(x.w.upTo(pick(x.w, []time.Duration{300 * time.Millisecond, 5 * time.Second, 30 * time.Second})), func() {
		x.sendSave(p, x.nodeFor(p.client, x.roam))
	})
}

// sendSave makes one attempt at saving a person's form. n is nil if no node serves.
func (x *editors) sendSave(p *person, n *node) {
	if p.saving == nil {
		e := x.newEdit(p.form, false)
		p.saving = &request{edit: e, client: p.client, person: p, id: e.String(), options: []kv.WriteOption{kv.WithContext(e.context)}}
		p.saving.isUnmarked = x.mayRepeatUnmarked(e)
	}
	p.saving.expires = p.form.key.mayExpire // a save keeps the key's expiry time
	p.lastError = kv.ErrNotAcknowledged
	x.send(p.saving, n)
}

// saveHeader returns the header Kvnode-Save of a request.
func (r *request) saveHeader() caller.Save {
	switch {
	case r.person == nil:
		return caller.NoSave
	case r.unansweredSince.IsZero():
		return caller.FirstSave
	}
	return caller.AnySave
}

// onSaveAnswer continues after an attempt at a save.
func (x *editors) onSaveAnswer(r *request, sentAt time.Time, next basis, err error) {
	p := r.person
	if p.saving != r {
		return
	}
	p.lastError = err
	switch {
	case err == nil:
		x.onSaved(r, next)
		return
	case errors.Is(err, kv.ErrNotAcknowledged):
		if r.unansweredSince.IsZero() {
			r.unansweredSince = sentAt
		}
	case errors.Is(err, kv.ErrUnsupported) && x.switches: // the node has not heard of the mode yet
	default:
		x.checkRefusal(r.key, err)
		r.sendsBase = r.sendsBase || errors.Is(err, kv.ErrStaleContext)
	}
	x.later(x.w.upTo(time.Duration(min(r.sends, 10))*200*time.Millisecond), func() { x.sendSave(p, x.nodeFor(p.client, 0.7)) })
}

func (x *editors) onSaved(r *request, next basis) {
	x.w.counts[countSave]++
	if r.sendsBase {
		x.w.counts[countSaveWithBase]++
	}
	switch {
	case x.w.faultsStopped:
		x.w.counts[countSaveAfterFaults]++
		r.person.isOpen = false
	case x.w.chance(0.5):
		x.typeInto(r.person, next)
	default:
		x.openForm(r.person)
	}
}

// checkFirstSave is called when a node has not stored an attempt. It must not doubt one that is marked as the first.
func (x *editors) checkFirstSave(n *node, r *request, err error) {
	if r.saveHeader() == caller.FirstSave && errors.Is(err, kv.ErrNotAcknowledged) && x.isThreeWay(n) {
		x.w.fail("%s neither stores nor refuses the first attempt of %v: %w", n.name, r, err)
	}
}

func (x *editors) sendOpenSaves() {
	for _, p := range x.people {
		if p.isOpen {
			x.sendSaveAndWait(p)
		}
	}
}

// saveOpenForms makes every person save, in a quiescent cluster.
func (x *editors) saveOpenForms() {
	x.loseAnswer = 0
	isOpen := func(p *person) bool { return p.isOpen }
	if !slices.ContainsFunc(x.people, isOpen) {
		return
	}
	for attempt := range finalSaveAttempts {
		if x.w.err != nil || !slices.ContainsFunc(x.people, isOpen) {
			break
		}
		x.sendOpenSaves()
		switch attempt {
		case finalSaveAttempts / 2: // a version that was read may have died with its node
			x.w.run(2 * x.w.profile.closeAfter)
		case finalSaveAttempts - 2: // its actor is not finalized until an abandoned transfer has expired
			x.w.run(time.Minute)
		}
	}
	for _, p := range x.people {
		if p.isOpen && x.w.err == nil {
			x.checkUnsaved(p)
		}
	}
	x.w.awaitQuiescence()
}

func (x *editors) sendSaveAndWait(p *person) {
	if r := p.saving; r != nil && errors.Is(p.lastError, kv.ErrNotAcknowledged) && r.unansweredSince.IsZero() {
		r.unansweredSince = r.lastSent // the faults have stopped before its timeout
	}
	x.sendSave(p, pick(x.w, x.w.staying()))
	x.w.run(500 * time.Millisecond)
}

// checkUnsaved checks the reason for which a save has still not been acknowledged.
func (x *editors) checkUnsaved(p *person) {
	r, err := p.saving, p.lastError
	switch {
	case errors.Is(err, kv.ErrNotAcknowledged) && r.unansweredSince.Before(x.w.faultsStoppedAt):
		x.w.counts[countSaveUndecided]++ // every log that could have its ID has been lost
	case errors.Is(err, kv.ErrBadContext) && x.exceptionsOf(r.key)&(standaloneNode|forgottenMember) != 0:
		// The form comes from a cluster that no longer exists.
	case errors.Is(err, kv.ErrErased) && x.mayRefuseAsErased():
	case errors.Is(err, kv.ErrTooManySiblings) && x.excusesOf(r.key) != 0:
		// The key is failed, and cannot be settled.
	default:
		x.w.fail("no node accepts %v after the faults have stopped: %w", r, err)
	}
}
