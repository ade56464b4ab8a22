package engine

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
)

// Traps in end users' conflicts.
//
// A stranger who has found an input on which a handler traps can repeat it at will. So the rules of
// conflict_trap.go differ for a conflict to which an end user has contributed:
//
//   - Its trap never disables the handler, and does not count towards that.
//   - It restarts the merger only if the module has caused no restart within endUserWindow. The quarantine names
//     the user, and is kept for that long, even if the user overwrites the key.
//   - The catalogue takes a bounded number of such quarantines. Beyond that, the merger treats a trap like a
//     handler's error: it caches and broadcasts the verdict. Readers and health see no difference, but each node
//     may run the handler on those siblings again.

const (
	endUserWindow = time.Hour + leaveTimeout
	// maxQuarantinesOfUser bounds the records of one end user. No end user gets another once all records together
	// have maxQuarantineBytes. Mergers that trap at the same time can exceed both by a few.
	maxQuarantinesOfUser = 16
	maxQuarantineBytes   = 1 << 20
	// quarantineOverhead is about the size of a record without its texts of arbitrary length.
	quarantineOverhead = 512
)

// endUserOf returns an end user who has contributed to a conflict, or "". It prefers the newest sibling's.
func (sh *sharedState) endUserOf(job Job) string {
	// Two nodes may each have settled a user's edits. No sibling is then that user's, but the history has the edits.
	var writes []merge.Version
	job.t.partition(job.key).view(func(r *replica.Replica) { writes = r.Edits().Writes(job.key) })
	if job.base != nil {
		writes = append(writes, job.base.ForMerge())
	}
	for _, v := range job.versions {
		writes = append(writes, v.ForMerge())
	}
	for _, v := range slices.Backward(writes) {
		if user := sh.userOf(v); caller.IsEndUser(user) {
			return user
		}
	}
	return ""
}

// userOf returns the user who has written a version, or "".
func (sh *sharedState) userOf(v merge.Version) string {
	if v.Author.IsNamed() {
		return v.Author.User
	}
	return replica.TagOf(v.Stamp).Among(sh.authorsOf(v.Dot.Actor).Users)
}

// keepTrapAsVerdict takes the place of a quarantine for which there is no room.
func (c *conflictManager) keepTrapAsVerdict(job Job, reason string) {
	if job.handler.SHA256 == "" { // the table's policy asks for the restart, and readers need no verdict
		return
	}
	v := latest(job.versions, kv.Quarantined, reason)
	v.verdict = kv.VerdictTrap
	job.t.views.put(job.key, job.input(), v)
	c.broadcastVerdict(job, v)
}

// retentionOf returns how long a quarantine is kept at least, so that its restart is counted.
func retentionOf(q catalogue.Quarantine) time.Duration {
	if q.Restart && q.EndUser != "" {
		return endUserWindow
	}
	return intensityWindow
}
