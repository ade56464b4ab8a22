package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/kv"
)

// maxBackupLag is how far a continuous backup may be behind.
const maxBackupLag = 2 * time.Minute

// Failures are the reasons why GET /statusz fails. A key names a subject, such as "disk", and stays the same while
// the figures in its text change.
type Failures map[string]string

func (f Failures) add(subject string, texts ...string) {
	if text := strings.Join(texts, "; "); text != "" {
		f[subject] = text
	}
}

// FailuresOf says why users cannot save at a node, which data it has lost, and which backups are behind. Unlike
// Check, it ignores missing redundancy. It also ignores what concerns only one user, such as a quota.
func FailuresOf(s kv.Status) Failures {
	f := Failures{}
	if !s.Ready {
		f.add("readiness", cmp.Or(s.Waiting, "the node is not ready"))
	}
	if s.ReplacedBy != "" {
		f.add("cluster", "it has been replaced by the restored cluster of node "+s.ReplacedBy)
	}
	f.add("disk", s.Disc)
	f.add("network", s.Network)
	f.add("tables", describeUnwritable(s.Unwritable)...)
	f.add("end users", failuresOfEndUsers(s)...)
	f.add("strong tables", failuresOfStrongTables(s)...)
	f.add("content", failuresOfContent(s)...)
	for _, m := range s.Members {
		f.add("memory of "+m.Name, memoryProblem(m))
	}
	for _, b := range s.Backups {
		if b.Behind > maxBackupLag {
			f.add("backup to "+b.Destination, describeBackup(b))
		}
	}
	var h Member
	h.notePostponedWrites(s.WritesPostponed)
	f.add("plugins", h.Warnings...)
	return f
}

func failuresOfEndUsers(s kv.Status) []string {
	var logins, rest Member
	logins.assessIssuers(s.FailingIssuers) // its warnings are about keys that still work
	rest.assessSpaces(s)
	rest.assessEndUserRoom(slices.DeleteFunc(slices.Clone(s.EndUserRoom), func(r kv.EndUserRoom) bool { return r.Percent < quota.ClosedPercent }))
	return slices.Concat(logins.Problems, rest.Problems, rest.Warnings)
}

func failuresOfStrongTables(s kv.Status) []string {
	disks := slices.DeleteFunc(slices.Clone(s.Members), func(m kv.Member) bool { return !m.Disc })
	full := slices.DeleteFunc(slices.Clone(disks), func(m kv.Member) bool { return !m.DiskFull })
	switch {
	case s.Consistent == nil:
		return nil
	case s.Consistent.Problem != "":
		return []string{s.Consistent.Problem}
	case len(disks) > 1 && 2*len(full) >= len(disks):
		return []string{"no majority of the members has free disk space"}
	case s.Consistent.Shards != nil:
		return s.Consistent.Shards.Unavailable
	}
	return nil
}

func failuresOfContent(s kv.Status) []string {
	if s.Content == nil {
		return nil
	}
	content := *s.Content
	if mayBeRepaired := len(s.Members) > 1 && content.Repairing; mayBeRepaired {
		content.Missing = 0
	}
	content.Repairing = false
	var h Member
	h.assessContent(&content)
	return h.Problems
}

func describeUnwritable(reasons map[string]string) (all []string) {
	for _, table := range slices.Sorted(maps.Keys(reasons)) {
		all = append(all, "table "+table+" cannot be edited: "+reasons[table])
	}
	return all
}

// noteUnwritable leaves the tables out if the member has a problem, which is then usually their cause.
func (h *Member) noteUnwritable(s kv.Status) {
	if len(h.Problems) == 0 && len(s.WritesPostponed) == 0 {
		h.warn(describeUnwritable(s.Unwritable)...)
	}
}

// noteBackups only warns, because the outage of a bucket must not stop a rollout.
func (h *Member) noteBackups(all []kv.BackupStatus) {
	for _, b := range all {
		if b.Behind > maxBackupLag || b.Problem != "" {
			h.warn(describeBackup(b))
		}
	}
}

func describeBackup(b kv.BackupStatus) string {
	cause := cmp.Or(b.Problem, "see its log")
	if b.Silence > maxBackupLag/2 {
		cause = fmt.Sprintf("it has not reported for %s: start it, or run 'kvnode backup --unfollow %s'", b.Silence.Round(time.Second), b.Destination)
		if b.Problem != "" {
			cause += "; its last problem was: " + b.Problem
		}
	}
	if b.Behind <= maxBackupLag {
		return fmt.Sprintf("the continuous backup to %s: %s", b.Destination, cause)
	}
	return fmt.Sprintf("the continuous backup to %s is %s behind: %s", b.Destination, b.Behind.Round(time.Second), cause)
}
