package sim

import (
	"time"

	"github.com/kvnode/kvnode/kv"
)

// editProfile says how the clients and the operator of a history of edits behave.
type editProfile struct {
	// numPeople counts the further clients that save; see edit_save.go.
	numClients, numPeople int
	// think is the longest time from a read to its write, and pause from a write to the next read.
	// late, if not zero, is the think time of the first client.
	think, pause, late time.Duration
	// The probabilities, for each write, that it goes to another node than the read, that its answer
	// is lost, and that its client continues with the context that it returns.
	roam, loseAnswer, reuse float64
	// The shares of writes without a context, through the home node, and without an ID.
	blind, home, withoutID float64
	// unmarked is the share of writes whose repetitions are not marked as such.
	unmarked float64
	// The shares of deletes and of expiring values among the writes of deletedKey.
	deletes, expiry float64
	// hasOwnHandler is set if visible deletes are merged by document.merge, and not by json-merge.
	hasOwnHandler bool
	// autosaves makes the last client read only when it has no context from its previous write.
	autosaves bool
	// mergesByHand lets clients end conflicts that the handler cannot resolve.
	mergesByHand bool
	// lateBytes, if not zero, leaves room for only a few bases and IDs.
	lateBytes int64
	// operates is the mean time between the operator's calls.
	operates time.Duration
	// breaksHandler lets the operator disable the handler, or activate one that traps.
	breaksHandler bool
	// switches is set if the table may begin in the mode "siblings". It is made three-way after
	// switchAfter.
	switches    bool
	switchAfter time.Duration
	table       kv.TableOptions
}

// exceptionalShare is the share of histories of edits in which anything may happen. The others have
// none of the faults and clients that by themselves allow a key to fail, except crashes.
const exceptionalShare = 0.3

// drawEditProfile draws the behavior of the clients, and adapts the history's faults to it.
func drawEditProfile(w *world, length time.Duration) editProfile {
	const ms = time.Millisecond
	often := func(p float64) float64 { return pick(w, []float64{0, p}) }
	p := editProfile{
		numClients: 2 + w.rand.IntN(8), think: pick(w, []time.Duration{20 * ms, 200 * ms, 1500 * ms}),
		pause: pick(w, []time.Duration{60 * ms, 300 * ms, 1500 * ms}), late: pick(w, []time.Duration{0, 0, 4000 * ms, 12000 * ms}),
		roam: often(0.3), loseAnswer: often(0.2), reuse: often(0.3), blind: often(0.3), home: often(0.2),
		deletes: pick(w, []float64{0.03, 0.25}), expiry: pick(w, []float64{0, 0, 0, 0.1}), autosaves: w.chance(0.25),
		operates:      pick(w, []time.Duration{time.Second, 5 * time.Second}),
		breaksHandler: w.profile.handlers && (w.profile.alwaysTrap || w.chance(0.1)),
		table: kv.TableOptions{
			Handler: editTable, Storage: w.storage(),
			Ack:     pick(w, []kv.AckLevel{kv.AckAll, kv.AckAll, kv.AckQuorum, kv.AckLocal}),
			Deletes: pick(w, []kv.Deletes{kv.HiddenDeletes, kv.VisibleDeletes}),
		},
	}
	if w.options.settlesEarly {
		p.table.Deletes = kv.VisibleDeletes // as in a table of documents
	}
	p.numPeople, p.unmarked = w.rand.IntN(4), often(0.7)
	p.lateBytes = pick(w, []int64{0, 0, 0, 4 << 10})
	if length > time.Minute { // documents grow with every edit
		p.think, p.pause = max(p.think, 200*ms), 1500*ms
	}
	if w.sites != nil {
		p.home = 0.6
	}
	v := &w.profile
	p.hasOwnHandler = w.options.Seed/8%2 == 0
	if w.chance(0.08) && v.upgrade == 0 {
		p.table.Order, p.numPeople = kv.HomeOrder, 0
	}
	if w.options.Faults.Has(Cut) {
		v.cuts = pick(w, []time.Duration{v.cuts, 2 * time.Second, 5 * time.Second})
		v.brokenLinks = pick(w, []time.Duration{0, 0, 5 * time.Second})
	}
	if !w.chance(exceptionalShare) {
		v.withoutExceptions(w.options.Faults)
		return p.withDocumentOptions(w)
	}
	p.withoutID, p.mergesByHand = often(0.3), w.chance(0.5)
	p.switches, p.switchAfter = w.chance(0.15), w.upTo(10*time.Second)
	return p.withDocumentOptions(w)
}

// withDocumentOptions gives the table a schema, without which it has no field stamps, and a history, where it can have them.
func (p editProfile) withDocumentOptions(w *world) editProfile {
	p.table.Schema = kv.AnyJSON
	mergesDeletesAsJSON := p.table.Deletes == kv.VisibleDeletes && !p.hasOwnHandler
	if w.options.Discs && mergesDeletesAsJSON && !p.switches {
		p.table.History = "365d"
	}
	return p
}

// withoutExceptions turns off the faults after which a key of a three-way table may fail, except
// crashes, most of which lose no write.
func (p *faultProfile) withoutExceptions(allowed Faults) {
	p.oneWay, p.standalones, p.rebuilds, p.upgrade, p.forgetAfter, p.neverForgets = 0, 0, 0, 0, 0, true
	p.calmStart = 3 * time.Second // so that the first nodes form one cluster
	if !allowed.Has(Cut) {
		p.cuts = 0
	}
}
