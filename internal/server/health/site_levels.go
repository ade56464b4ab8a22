package health

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// level is the acknowledgement level of an eventual table, for a write that arrives in one site.
type level struct {
	kv.TableOptions

	site string
	// eligible are the members that can acknowledge the write, and counted those of them in its scope.
	eligible, counted []kv.Member
}

func (p Placement) levelAt(site string, o kv.TableOptions) level {
	v := level{TableOptions: o, site: site}
	for _, m := range p.Members {
		if o.Storage == kv.OnDisk && !m.Disc {
			continue
		}
		if v.eligible = append(v.eligible, m); o.Scope != kv.SiteScope || m.SiteName() == site {
			v.counted = append(v.counted, m)
		}
	}
	return v
}

// needed returns how many of so many members must acknowledge a write at a level.
func needed(ack kv.AckLevel, members int) int {
	switch ack {
	case kv.AckOne:
		return 2
	case kv.AckQuorum, kv.AckRemote:
		return majority(members)
	case kv.AckLocal, kv.AckAll:
	}
	return 1
}

// describeMembers describes a number of members that count for the level.
func (v level) describeMembers(n int) string {
	text := fmt.Sprintf("%d members", n)
	if n == 1 {
		text = "1 member"
	}
	if v.Storage == kv.OnDisk {
		text += " with --data"
	}
	return text
}

// refusal says why the write would be refused if only some members were up, or returns nil.
func (v level) refusal(isLeft func(kv.Member) bool) *kv.SiteRisk {
	left, need := count(v.counted, isLeft), needed(v.Ack, len(v.counted))
	where, lower := "in other sites", "use --scope site or a lower --ack"
	if v.Scope == kv.SiteScope {
		where, lower = "in site "+v.site, "use a lower --ack"
	} else if kinds.Has(v.TableOptions, kinds.References) || v.Ack == kv.AckOne {
		lower = "use a lower --ack"
	}
	switch {
	case left == 0 && v.Storage == kv.OnDisk:
		return &kv.SiteRisk{Problem: "no member with --data would remain " + where, Remedy: "start one there"}
	case v.Ack == kv.AckRemote && !slices.ContainsFunc(v.eligible, func(m kv.Member) bool { return isLeft(m) && m.SiteName() != v.site }):
		return &kv.SiteRisk{
			Problem: "--ack remote needs " + v.describeMembers(1) + " outside site " + v.site + ", and none would remain",
			Remedy:  "add a third site, or lower the level with 'kvnode table alter' after the loss",
		}
	case left < need:
		return &kv.SiteRisk{
			Problem: fmt.Sprintf("--ack %s needs %s, and %d would remain %s", v.Ack, v.describeMembers(need), left, where),
			Remedy:  "add members there, or " + lower,
		}
	}
	return nil
}

// levelRisk finds a remaining site at which an eventual table could no longer be written. A site that is
// too small to write it even now counts only if all are.
func (l siteLoss) levelRisk(o kv.TableOptions) (risk *kv.SiteRisk) {
	survivors, isWritable := slices.DeleteFunc(slices.Clone(l.Members), func(m kv.Member) bool { return !l.survives(m) }), false
	for _, site := range sitesOf(survivors) {
		v := l.levelAt(site, o)
		switch risk = v.refusal(l.survives); {
		case risk == nil:
			isWritable = true
		case v.refusal(func(m kv.Member) bool { return m.SiteName() != l.site }) == nil:
			risk.Remedy = startTheAbsent
			return risk
		case v.refusal(isUp) == nil:
			return risk
		}
	}
	if isWritable {
		return nil
	}
	return risk
}

// tooSmall notes that a site has too few members for the level of a table with scope site, or returns nil.
func (p Placement) tooSmall(site string, o kv.TableOptions) *kv.SiteRisk {
	if o.Scope != kv.SiteScope {
		return nil
	}
	v := p.levelAt(site, o)
	have, need := len(v.counted), needed(o.Ack, len(v.counted))
	var consequence string
	switch {
	case have < need:
		consequence = fmt.Sprintf("--ack %s fails there", o.Ack)
	case have == need && have > 1:
		consequence = fmt.Sprintf("--ack %s needs both", o.Ack)
	case have == 1 && o.Ack == kv.AckQuorum:
		consequence = "a write with --ack quorum is confirmed there with only one copy"
	default:
		return nil
	}
	return &kv.SiteRisk{Problem: fmt.Sprintf("site %s has %s, so %s", site, v.describeMembers(have), consequence), Remedy: "add members to the site"}
}
