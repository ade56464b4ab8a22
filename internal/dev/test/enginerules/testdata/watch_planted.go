package engine

import (
	"context"
	"sync"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

func (e *Engine) readsTheStep() bool {
	return e.loop.core.boot.ready // breach: uses the step's state outside the step
}

func (*sharedState) takesAPeer(p *peer) bool {
	return p.isCopying // breach: uses the step's state outside the step
}

func (c *Core) leavesTheStep(e *Engine) { // breach: the step points upwards, to Engine of the API
	go c.noteActivity()      // breach: the step starts a goroutine
	e.work.Go(nil)           // breach: starts a goroutine with Go
	<-c.shared.store.invited // breach: the step waits for a channel
	c.collect()              // breach: changes history
	e.post(Flush{})          // breach: the step uses the Engine
	c.shared.cfg.Restarts++  // breach: assigns to the shared state
}

func (sh *sharedState) takesOthersLocks(p *partition) {
	sh.store.mu.RLock()           // breach: takes the mutex of store
	p.mu.Lock()                   // breach: takes the mutex of partition
	_ = sh.store.facts            // breach: facts needs the mutex of store
	sh.store.sortedTablesLocked() // breach: sortedTablesLocked needs the mutex of store
}

func (l *eventLoop) takesNoLock() bool {
	return l.core.boot.ready // breach: core needs the mutex of eventLoop
}

func (s *store) takesNoLock() int {
	return len(s.staged) // breach: staged needs the mutex of store
}

type unowned struct {
	sync.Mutex // breach: embeds a mutex
}

func (e *Engine) changesEverything(ctx context.Context, r *replica.Replica) {
	r.Write(replica.Write{})       // breach: changes keys
	e.shared.evictLocked(victim{}) // breach: changes keys
	e.Put(ctx, "", nil)            // breach: changes writes
	e.shared.deleteRecords(nil)    // breach: changes catalogue
	r.Retire(clock.Actor{})        // breach: changes clocks
	_ = r.ShrinkEdits              // breach: changes history
	_ = r.Receipts().DropBelow     // breach: changes receipts
	_ = e.shared.cfg.Disk.Write    // breach: changes disk
	_ = r.Take                     // breach: say what Take changes
}

type callsBack struct {
	shared *sharedState // breach: the store points upwards, to sharedState of the shared state, through store > table > callsBack
}

func (*table) holdsItsCaller(callsBack) {}

func (*sharedState) needsTheAPI() { opensAnEngine() }

func opensAnEngine() {
	_ = new(Engine) // breach: the shared state points upwards, to Engine of the API, through sharedState > opensAnEngine
}
