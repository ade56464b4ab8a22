package health

// Whether a site may be lost.
//
// A site may be lost if, without its members, every table keeps its data and can be written at its own
// level. The lost members stay known, as they do until an operator forgets them, and members of other
// sites that are down stay down. The rules below repeat those of the write paths in terms of what a
// node reports, and the system tests compare them with a real loss.
//
// Writes that have not reached another site yet are lost with their site, unless they were made at the
// level remote. Only the site's own members know of them, so the health check asks those (sites.go).

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Placement says where the tables of a cluster are, as one node sees it.
type Placement struct {
	Members []kv.Member
	Tables  []kv.TableInfo
	Voters  kv.Voters
	// Shards has the shards of each sharded table, and Stores the chunk store of each member.
	Shards map[string][]kv.Shard
	Stores []kv.ContentStatus
	// IsIncomplete says that the node could not list its tables.
	IsIncomplete bool
}

// Assess fills in the voters, risks and notes of a site, and whether it may be lost.
func (p Placement) Assess(s *kv.SiteStatus) {
	s.Voters = slices.DeleteFunc(voting{Voters: p.Voters}.voters(), func(name string) bool { return !slices.Contains(s.Members, name) })
	l := siteLoss{Placement: p, site: s.Name}
	s.Risks = l.risks()
	s.MayBeLost = !slices.ContainsFunc(s.Risks, func(r kv.SiteRisk) bool { return !r.Expected })
	s.Notes = append(s.Notes, nameNotes(s.Name, sitesOf(p.Members))...)
	for _, t := range p.Tables {
		s.Notes = withTable(s.Notes, p.tooSmall(s.Name, t.Options), t.Name)
	}
}

// nameNotes warns if a site is probably a part of another, whose nodes were started with a wrong --site.
func nameNotes(site string, all []string) []kv.SiteRisk {
	const consequence = " count as a site of their own, also for --ack remote"
	switch {
	case site == kv.DefaultSite && len(all) > 1:
		return []kv.SiteRisk{{Problem: "nodes without --site" + consequence, Remedy: "restart them with --site"}}
	case slices.ContainsFunc(all, func(other string) bool { return other != site && strings.EqualFold(other, site) }):
		return []kv.SiteRisk{{Problem: "nodes whose --site differs only in case" + consequence, Remedy: "use one spelling"}}
	}
	return nil
}

// withTable adds a table to the equal risk in the list, or adds the risk. It ignores nil.
func withTable(risks []kv.SiteRisk, r *kv.SiteRisk, table string) []kv.SiteRisk {
	if r == nil {
		return risks
	}
	i := slices.IndexFunc(risks, func(listed kv.SiteRisk) bool { return listed.Problem == r.Problem && listed.Remedy == r.Remedy })
	if i < 0 {
		i, risks = len(risks), append(risks, *r)
	}
	risks[i].Tables = append(risks[i].Tables, table)
	return risks
}

// siteLoss is the cluster without one site. Its methods return nil if there is no risk.
type siteLoss struct {
	Placement

	site string
}

func (l siteLoss) risks() (risks []kv.SiteRisk) {
	switch {
	case !slices.ContainsFunc(l.Members, func(m kv.Member) bool { return m.SiteName() != l.site }):
		return l.forAllTables(kv.SiteRisk{Problem: "there is no other site", Remedy: "start nodes with another --site"})
	case !slices.ContainsFunc(l.Members, l.survives):
		return l.forAllTables(kv.SiteRisk{Problem: "no member of another site is up", Remedy: "start one, or repair the link"})
	case !slices.ContainsFunc(l.Members, func(m kv.Member) bool { return m.Connected && m.SiteName() == l.site }):
		return l.forAllTables(kv.SiteRisk{Problem: "the site is unreachable, and may have writes that no other has", Remedy: "start it, or repair the link"})
	}
	if l.IsIncomplete {
		return []kv.SiteRisk{{Problem: "this node cannot list the tables", Remedy: "wait until it is ready, or ask another node"}}
	}
	for _, t := range l.Tables {
		for _, r := range l.risksOf(t) {
			risks = withTable(risks, r, t.Name)
		}
	}
	return risks
}

func (l siteLoss) forAllTables(r kv.SiteRisk) []kv.SiteRisk {
	for _, t := range l.Tables {
		r.Tables = append(r.Tables, t.Name)
	}
	return []kv.SiteRisk{r}
}

func (l siteLoss) risksOf(t kv.TableInfo) []*kv.SiteRisk {
	switch traits := kinds.TraitsOf(&t.Options); {
	case traits.Has(kinds.KeyRanges):
		return []*kv.SiteRisk{l.shardRisk(l.Shards[t.Name])}
	case traits.Has(kinds.Linearizable):
		return []*kv.SiteRisk{l.voterRisk()}
	case traits.Has(kinds.Unreplicated):
		return []*kv.SiteRisk{{Problem: "the local keys of its nodes would be lost with them", Expected: true}}
	case traits.Has(kinds.OwnedKeys):
		return []*kv.SiteRisk{l.levelRisk(t.Options), {Problem: "the keys that its nodes own would be deleted after the grace period", Expected: true}}
	case traits.Has(kinds.References):
		return []*kv.SiteRisk{l.chunkRisk(t.Options), l.levelRisk(t.Options)}
	}
	return []*kv.SiteRisk{l.levelRisk(t.Options)}
}

func isUp(m kv.Member) bool { return m.Connected && m.Ready }

func (l siteLoss) survives(m kv.Member) bool { return isUp(m) && m.SiteName() != l.site }

func (l siteLoss) nodeSurvives(name string) bool {
	return slices.ContainsFunc(l.Members, func(m kv.Member) bool { return m.Name == name && l.survives(m) })
}

func (l siteLoss) voterRisk() *kv.SiteRisk {
	var voters, left int
	for _, s := range l.Voters.Seats {
		if s.Votes {
			voters++
		}
		if s.Votes && s.Connected && !s.Lost && l.nodeSurvives(s.Node) {
			left++
		}
	}
	switch {
	case voters == 0:
		return &kv.SiteRisk{Problem: "this node does not know the voters", Remedy: "ask another node"}
	case left < majority(voters):
		return &kv.SiteRisk{Problem: fmt.Sprintf("%d of %d voters would remain, which is not a majority", left, voters), Remedy: l.majorityRemedy()}
	case l.Voters.Changing: // both the old and the new voters need a majority, and the seats do not tell them apart
		return &kv.SiteRisk{Problem: "the voters are changing", Remedy: "wait until 'kvnode cluster voters' shows the result"}
	}
	return nil
}

func (l siteLoss) shardRisk(shards []kv.Shard) *kv.SiteRisk {
	if len(shards) == 0 {
		return &kv.SiteRisk{Problem: "this node does not know the shards", Remedy: "ask another node"}
	}
	for _, s := range shards {
		voters := count(s.Copies, func(c kv.ShardCopy) bool { return c.Votes })
		if count(s.Copies, func(c kv.ShardCopy) bool { return c.Votes && c.Connected && l.nodeSurvives(c.Node) }) >= majority(voters) {
			continue
		}
		remedy := "wait until 'kvnode table shards TABLE' shows that the copies have moved"
		if l.voterRisk() != nil {
			remedy = l.majorityRemedy()
		}
		return &kv.SiteRisk{Problem: "a shard would have no majority", Remedy: remedy}
	}
	return nil
}

// majorityRemedy says how a Raft group can get a majority outside the site.
func (l siteLoss) majorityRemedy() string {
	others := slices.DeleteFunc(slices.Clone(l.Members), func(m kv.Member) bool { return !m.Disc || m.SiteName() == l.site })
	switch {
	case slices.ContainsFunc(others, func(m kv.Member) bool { return !isUp(m) }):
		return startTheAbsent
	case len(others) < majority(redundantVoters):
		return "add nodes with --data in other sites: with three sites, the cluster survives the loss of any one"
	case len(sitesOf(others)) == 1:
		return "add a third site, or move the majority to site " + others[0].SiteName() + " with 'kvnode cluster voters NODE...'"
	}
	return "wait until the voters have spread over the sites, or choose them with 'kvnode cluster voters NODE...'"
}

const startTheAbsent = "start the members that are down, or forget them"

func majority(n int) int { return n/2 + 1 }

func count[T any](list []T, counts func(T) bool) (n int) {
	for _, item := range list {
		if counts(item) {
			n++
		}
	}
	return n
}

// sitesOf returns the names of the members' sites, sorted.
func sitesOf(members []kv.Member) (names []string) {
	for _, m := range members {
		names = append(names, m.SiteName())
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// maxNamedTables bounds the tables that a sentence names.
const maxNamedTables = 10

// DescribeRisk returns a risk as a sentence for people.
func DescribeRisk(r kv.SiteRisk) string {
	text := r.Problem
	switch n := len(r.Tables); {
	case n > maxNamedTables:
		text = fmt.Sprintf("tables %s and %d more: %s", strings.Join(r.Tables[:maxNamedTables], ", "), n-maxNamedTables, text)
	case n > 1:
		text = "tables " + strings.Join(r.Tables, ", ") + ": " + text
	case n == 1:
		text = "table " + r.Tables[0] + ": " + text
	}
	if r.Remedy != "" {
		text += ": " + r.Remedy
	}
	return text
}
