package engine

import "cmp"

// largeCallBytes is the memory above which a Resolver may run calls one at a time.
const largeCallBytes = 64 << 20

// largeJobs keeps the merger from filling all of its maxHandlerRuns with jobs that wait for each other.
// Only one large job runs, and the conflicts of the others wait here.
type largeJobs struct {
	running   *tableKey
	waiting   []tableKey
	isWaiting map[tableKey]bool
}

// isLarge estimates whether a call of the job may use more than largeCallBytes. A call gets at most all
// versions, and a base that is assumed to be as large as the largest of them.
func (sh *sharedState) isLarge(job Job) bool {
	var sum, base uint64
	for _, v := range job.versions {
		sum, base = sum+uint64(len(v.Value)), max(base, uint64(len(v.Value)))
	}
	if given := job.given(); given != nil {
		base = uint64(len(given.Value))
	}
	l := job.handler.Limits
	return cmp.Or(l.MemoryBytes, sh.loader.resolver.Defaults().MemoryBytes)+l.MemoryPerByte*(sum+base) > largeCallBytes
}

// startJob marks a job as running and returns true, unless it has to wait for another large one. Its
// conflict is then considered again by endJob.
func (c *conflictManager) startJob(job Job) bool {
	id, large := job.id(), &c.large
	switch {
	case !c.shared.isLarge(job):
	case large.running == nil:
		large.running = &id
	case large.isWaiting[id]:
		return false
	default:
		if large.isWaiting == nil {
			large.isWaiting = map[tableKey]bool{}
		}
		large.waiting, large.isWaiting[id] = append(large.waiting, id), true
		return false
	}
	c.running[id] = struct{}{}
	return true
}

// endJob undoes startJob, and gives the next large job its turn.
func (c *conflictManager) endJob(job Job) {
	delete(c.running, job.id())
	large := &c.large
	if large.running == nil || *large.running != job.id() {
		return
	}
	for large.running = nil; large.running == nil && len(large.waiting) > 0; {
		id := large.waiting[0]
		large.waiting = large.waiting[1:]
		delete(large.isWaiting, id)
		if len(c.running) < maxHandlerRuns {
			c.reconsider(id)
		} else {
			c.enqueue(id)
		}
	}
	if len(large.waiting) == 0 {
		large.waiting, large.isWaiting = nil, nil
	}
}
