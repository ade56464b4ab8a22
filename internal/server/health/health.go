// Package health decides whether a cluster is healthy, for `kvnode cluster health` and GET
// /v1/cluster/health. A cluster is healthy if any one node can be taken down. Redundancy that the
// operator chose not to have is the exception, and is pointed out in notes.
//
// Check starts from the report of one node and queries every member that this node knows. It uses
// only what all supported releases report, and leaves the I/O to its caller.
//
// Monitor answers another question, for GET /statusz: whether one node needs an operator now.
package health

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// Timeout is the default time that a member has to respond.
const Timeout = 5 * time.Second

// ExposedWarning is the text shown for kv.Status.Exposed.
const ExposedWarning = "open beyond loopback: anyone who can reach it over the network has full access; see --users and --cluster-secret-file"

// The values of Member.Health.
const (
	Healthy     = "healthy"
	Degraded    = "degraded"    // it serves, but something must be repaired or waited for
	Unavailable = "unavailable" // it does not respond, or cannot serve the cluster's data
)

// Report is what a node says about itself.
type Report struct {
	Status kv.Status
	// Voters is empty where there are no strong tables.
	Voters kv.Voters
}

// Source is a node, or a client of one.
type Source interface {
	Status(ctx context.Context) (kv.Status, error)
	Voters(ctx context.Context) (kv.Voters, error)
}

// Ask gets a node's report.
func Ask(ctx context.Context, node Source) (r Report, err error) {
	if r.Status, err = node.Status(ctx); err == nil && r.Status.Consistent != nil && r.Status.Consistent.Problem == "" {
		r.Voters, err = node.Voters(ctx)
	}
	return r, err
}

// NotAskedError says why a member cannot be queried. It is then assessed from what the first node
// knows about it.
type NotAskedError string

// Error implements error.
func (e NotAskedError) Error() string { return "not asked: " + string(e) }

// Member is the assessment of one member.
type Member struct {
	Name     string   `json:"name"`
	HTTP     string   `json:"http"`
	Health   string   `json:"health"`
	Problems []string `json:"problems,omitempty"`
	// Notes are informational and do not affect Health.
	Notes []string `json:"notes,omitempty"`
	// Warnings are those of the Notes that need attention.
	Warnings []string `json:"warnings,omitempty"`
	// Unresolved is the member's kv.Status.Unresolved, which Warnings also describes. It does not affect
	// Health: any client can write a value that a handler rejects, and that must not stop a rollout.
	Unresolved map[string]int `json:"unresolved,omitempty"`
	// Without is set in the row that assesses the loss of that site instead of a member. Problems and Notes
	// then describe Risks.
	Without string        `json:"without,omitempty"`
	Risks   []kv.SiteRisk `json:"risks,omitempty"`

	// report is nil unless the member has answered.
	report *Report
	// isTransient reports that some problem may go away by itself.
	isTransient bool
}

// Status returns what the member has said about itself, or nil if it has not answered.
func (h *Member) Status() *kv.Status {
	if h.report == nil {
		return nil
	}
	return &h.report.Status
}

// Cluster is the assessment of all members.
type Cluster []*Member

// Check assesses all members that the first report names. It queries each other member that serves
// HTTP through the callback ask, concurrently. If the report is that of a read replica, Check assesses
// only the replica.
func Check(first Report, ask func(kv.Member) (Report, error)) Cluster {
	if first.Status.ReadReplica != nil {
		return Cluster{assessReadReplica(first.Status)}
	}
	var c Cluster
	var asking sync.WaitGroup
	for _, m := range first.Status.Members {
		h := &Member{Name: m.Name, HTTP: m.HTTP, Health: Healthy}
		c = append(c, h)
		switch {
		case m.Self:
			h.assess(m, first, nil)
		case m.HTTP == "":
			h.assess(m, Report{}, NotAskedError("it serves no HTTP"))
		default:
			asking.Go(func() {
				r, err := ask(m)
				h.assess(m, r, err)
			})
		}
	}
	asking.Wait()
	c.adviseOnAbsent(first.Status.Members)
	c.adviseOnSplit()
	c.noteFewMembers(first.Status.Members)
	c.noteMemoryTables()
	c.noteFaultModel(first.Status.Members)
	return c.withVoters(first.Status.Members)
}

// Err names the members that are not healthy, and a site that may not be lost. It is nil if there are none.
func (c Cluster) Err() error {
	var names, parts []string
	for _, h := range c {
		switch {
		case h.Health == Healthy:
		case h.Without != "":
			parts = append(parts, "it is not safe to lose site "+h.Without+": "+strings.Join(h.Problems, "; "))
		default:
			names = append(names, h.Name)
		}
	}
	if len(names) > 0 {
		parts = slices.Insert(parts, 0, "members that are not healthy: "+strings.Join(names, ", "))
	}
	if len(parts) == 0 {
		return nil
	}
	return errors.New(strings.Join(parts, "; "))
}

// Warning names the members that have warnings. It is nil if there are none.
func (c Cluster) Warning() error {
	var names []string
	for _, h := range c {
		if h.HasWarning() {
			names = append(names, h.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return errors.New("members with a warning: " + strings.Join(names, ", "))
}

// MayPass reports whether some problem may go away by itself, so that waiting is worthwhile.
func (c Cluster) MayPass() bool {
	return slices.ContainsFunc(c, func(h *Member) bool { return h.isTransient })
}

func (c Cluster) named(name string) *Member {
	if i := slices.IndexFunc(c, func(h *Member) bool { return h.Name == name }); i >= 0 {
		return c[i]
	}
	return nil
}

// noteFewMembers notes which members the eventual tables cannot do without.
func (c Cluster) noteFewMembers(members []kv.Member) {
	disks := slices.DeleteFunc(slices.Clone(members), func(m kv.Member) bool { return !m.Disc })
	for i, m := range members {
		switch h := c[i]; {
		case len(members) == 1 && h.Status() != nil && h.Status().Waiting != "": // it has no tables
		case len(members) == 1:
			h.Notes = append(h.Notes, "the only member: all tables depend on it")
		case m.Disc && len(disks) == 1:
			h.Notes = append(h.Notes, "the only member with --data: tables on disk depend on it")
		case len(members) == 2:
			h.Notes = append(h.Notes, "one of two members: --ack quorum needs both"+unlessSiteScope(members[0], members[1]))
		case m.Disc && len(disks) == 2:
			h.Notes = append(h.Notes, "one of two members with --data: --ack quorum on disk needs both"+unlessSiteScope(disks[0], disks[1]))
		}
	}
}

// unlessSiteScope qualifies the note that a quorum needs two members. In different sites, each is its site's quorum.
func unlessSiteScope(a, b kv.Member) string {
	if a.SiteName() == b.SiteName() {
		return ""
	}
	return ", except in tables with --scope site"
}

func (h *Member) addProblem(health, problem string) {
	if h.Health != Unavailable {
		h.Health = health
	}
	h.isTransient = h.isTransient || health == Unavailable
	if !slices.Contains(h.Problems, problem) {
		h.Problems = append(h.Problems, problem)
	}
}

// warn records warnings, before all earlier ones.
func (h *Member) warn(warnings ...string) {
	h.Warnings, h.Notes = slices.Insert(h.Warnings, 0, warnings...), slices.Insert(h.Notes, 0, warnings...)
}

// waitFor records a problem that may go away by itself, of a member that still serves.
func (h *Member) waitFor(problem string) {
	h.addProblem(Degraded, problem)
	h.isTransient = true
}

// assess evaluates the member's report r, or the error of getting it. m is what the first node
// knows about the member.
func (h *Member) assess(m kv.Member, r Report, err error) {
	switch _, isUnasked := errors.AsType[NotAskedError](err); {
	case isUnasked:
		h.assessUnasked(m, err)
	case errors.Is(err, context.DeadlineExceeded):
		h.addProblem(Unavailable, "does not answer in time")
	case err != nil:
		h.addProblem(Unavailable, err.Error())
	case r.Status.Name != h.Name:
		h.addProblem(Unavailable, "node "+r.Status.Name+" answers at its address")
	default:
		h.report = &r
		h.assessService(r.Status)
		h.assessJoining(r.Status)
		h.assessLinks(r.Status)
		h.assessContent(r.Status.Content)
		h.assessShards(r.Status.Consistent)
		h.assessMaintenance(r.Status)
		h.noteReceipts(r.Status.Receipts)
		h.noteHistory(r.Status)
		h.noteNearLimits(r.Status.NearLimits)
		h.notePostponedWrites(r.Status.WritesPostponed)
		h.warn(r.Status.PluginWarnings...)
		h.assessMemory(r.Status)
		h.noteUnwritable(r.Status)
		h.noteBackups(r.Status.Backups)
		h.noteUnresolved(r.Status)
	}
}

// adviseOnAbsent says what to do about each unreachable member. A member with a disk has a seat in
// the strong tables, so forgetting it needs a majority of the voters.
func (c Cluster) adviseOnAbsent(members []kv.Member) {
	lacksMajority := c.lacksMajority()
	for i, m := range members {
		c[i].noteOverdue(m)
		switch h := c[i]; {
		case m.Connected || c.isRunning(h.Name):
		case lacksMajority && (m.Disc || m.Seat != nil):
			h.addProblem(Unavailable, "start it; if it is gone permanently, the strong tables need a majority first: "+
				"start other voters, or rule out a network split and follow docs/operations/recovery.md#recover-from-a-lost-majority")
		default:
			h.addProblem(Unavailable, stepForAbsent(h.Name))
			if c.hasContent() {
				h.Notes = append(h.Notes, "before you forget it, run 'kvnode content check TABLE': keys with 0 copies would be lost")
			}
		}
	}
}

// lacksMajority reports whether no member can serve the strong tables and at least one misses too many
// voters.
func (c Cluster) lacksMajority() (lacks bool) {
	for _, h := range c {
		if h.report == nil || h.report.Status.Consistent == nil {
			continue
		}
		problem := h.report.Status.Consistent.Problem
		if problem == "" {
			return false
		}
		lacks = lacks || strings.Contains(problem, "strong tables need ") || strings.Contains(problem, "has no majority")
	}
	return lacks
}

func stepForAbsent(name string) string {
	return "start it (with an empty directory if its disk is lost), or run 'kvnode cluster forget " + name + "' if it is gone permanently"
}

func (h *Member) assessService(s kv.Status) {
	switch {
	case !s.Ready:
		h.addProblem(Unavailable, strings.TrimSuffix("is not ready: "+s.Waiting, ": "))
	case s.CatchingUp:
		h.waitFor("is still fetching data of eventual tables from another member")
	}
	if s.Network != "" {
		h.addProblem(Unavailable, s.Network)
	}
	if s.Consistent != nil && s.Consistent.Problem != "" {
		h.addProblem(Unavailable, aboutStrongTables(s.Consistent.Problem))
	}
	for _, m := range s.Members {
		if !m.Connected {
			h.waitFor("is not connected to " + m.Name)
		}
	}
}

func assessReadReplica(s kv.Status) *Member {
	h := &Member{Name: s.Name, Health: Healthy, Notes: []string{"this is a read replica, so the cluster was not checked: run this check at " +
		"a node before you stop one"}}
	h.report = &Report{Status: s}
	switch problem := s.ReadReplica.Problem; {
	case !s.Ready:
		h.addProblem(Unavailable, problem)
	case s.ReadReplica.NeedsOperator:
		h.addProblem(Degraded, problem)
	case isOfflineDevice(s):
		h.warn(strings.TrimSuffix("offline: "+problem, ": "))
	case problem != "":
		h.waitFor(problem)
	}
	if queue := s.ReadReplica.Pending; queue != nil {
		h.assessQueue(*queue)
	}
	h.assessHidden(s.ReadReplica.Hidden)
	for _, name := range s.ReadReplica.Missing {
		h.Notes = append(h.Notes, "selected table "+name+" does not exist")
	}
	h.assessMaintenance(s)
	return h
}

func aboutStrongTables(problem string) string {
	if strings.Contains(problem, "strong tables") {
		return problem
	}
	return "strong tables: " + problem
}

func (h *Member) assessMaintenance(s kv.Status) {
	if s.Disc != "" {
		h.addProblem(Degraded, s.Disc)
	}
	for _, mismatch := range UsersMismatches(s) {
		h.addProblem(Degraded, mismatch)
	}
	h.assessIssuers(s.FailingIssuers)
	h.assessSpaces(s)
	h.assessEndUserRoom(s.EndUserRoom)
	h.assessNewAccounts(s.FullNewAccounts)
	if s.Exposed {
		h.Notes = append(h.Notes, ExposedWarning)
	}
	if s.Routes == "switching" {
		h.Notes = append(h.Notes, "still has connections to other nodes from before the last reload: its log says which nodes it waits for")
	}
	for _, use := range slices.Sorted(maps.Keys(s.CertificatesEnding)) {
		end, verb := s.CertificatesEnding[use], "expires"
		if end.Before(time.Now()) {
			verb = "expired"
		}
		h.Notes = append(h.Notes, fmt.Sprintf("%s certificate %s at %s", use, verb, end.UTC().Format(time.RFC3339)))
	}
	if s.Findings > 0 {
		h.Notes = append(h.Notes, fmt.Sprintf("corrupt or differing data found by its self-audit: %d", s.Findings))
	}
}

// HasWarning reports whether something needs attention, although it does not affect Health.
func (h *Member) HasWarning() bool { return len(h.Warnings) > 0 }

// noteHistory warns before the records of edits reach their bound.
func (h *Member) noteHistory(s kv.Status) {
	if s.HistoryBytes <= s.HistoryLimit/2 {
		return
	}
	step := "run 'kvnode conflict settle TABLE --all'"
	if absent := absentMembers(s); absent != "" {
		step = "bring back or forget the members that are down (" + absent + ")"
	}
	h.warn(fmt.Sprintf("the merge records of three-way tables are at %d%% of their limit, beyond which merges can fail: %s, or raise --merge-record-bytes",
		100*s.HistoryBytes/max(s.HistoryLimit, 1), step))
}

// noteUnresolved describes the keys that handlers have failed to resolve, before all other notes.
func (h *Member) noteUnresolved(s kv.Status) {
	var notes []string
	counts, step := s.Unresolved, "then fix the handler or run 'kvnode conflict resolve'"
	if absent := absentMembers(s); absent != "" {
		// They may have the edits that a merge lacks, and those would count again on top of a value chosen by hand.
		step = "but resolve none by hand before the members that are down (" + absent + ") are back"
	}
	for _, table := range slices.Sorted(maps.Keys(counts)) {
		keys := fmt.Sprintf("%d keys", counts[table])
		if counts[table] == 1 {
			keys = "1 key"
		}
		notes = append(notes, fmt.Sprintf("table %s has %s that its handler has failed to resolve: see 'kvnode conflict ls --open --table %[1]s', %[3]s",
			table, keys, step))
	}
	h.Unresolved = counts
	h.warn(notes...)
}

func (h *Member) assessUnasked(m kv.Member, why error) {
	h.Notes = append(h.Notes, why.Error())
	switch {
	case !m.Connected:
		h.addProblem(Unavailable, "is not connected")
	case !m.Ready:
		h.addProblem(Unavailable, "is not ready")
	case m.MemoryFull:
		h.addProblem(Degraded, memoryProblem(m))
	}
}

// UsersMismatches names the members whose users are not those of the node.
func UsersMismatches(s kv.Status) []string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(s.OtherUsers)) {
		how := "has other users"
		switch mismatch := s.OtherUsers[name]; {
		case mismatch == kv.UsersNone:
			how = "has no users, so anyone can access all data through it"
		case mismatch == kv.UsersUnknown:
			how = "does not say which users it has, so it may let anyone access all data"
		case s.Users == "":
			how = "has users, and this node has none"
		}
		all = append(all, "member "+name+" "+how)
	}
	return all
}
