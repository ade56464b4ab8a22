package health

import (
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/faultmodel"
	"github.com/kvnode/kvnode/kv"
)

// modelLevel is the protocol level of 0.5.0, whose nodes enforce the fault model at the default acknowledgement level.
const modelLevel kv.Release = 17

// noteFaultModel says of each three-way table whether its guarantee applies, and otherwise which settings are missing. All
// members have the same tables, so only the first that reports any gets the notes.
func (c Cluster) noteFaultModel(members []kv.Member) {
	at := slices.IndexFunc(c, func(h *Member) bool { return h.Status() != nil && len(h.Status().ThreeWayTables) > 0 })
	if at < 0 {
		return
	}
	forMembers, byOptions := c.missingSettings(members), map[string][]string{}
	for _, t := range c[at].Status().ThreeWayTables {
		options := strings.Join(t.MissingOptions, " ")
		byOptions[options] = append(byOptions[options], t.Name)
	}
	for _, options := range slices.Sorted(maps.Keys(byOptions)) {
		c[at].Notes = append(c[at].Notes, c.describeModel(byOptions[options], options, forMembers))
	}
}

// describeModel describes the tables that lack the same options.
func (c Cluster) describeModel(tables []string, options string, forMembers []string) string {
	steps := slices.Clone(forMembers)
	if options != "" {
		steps = slices.Insert(steps, 0, "run 'kvnode table alter "+operandFor(tables)+" "+options+"'")
	}
	r := kv.SiteRisk{Tables: tables, Problem: "inside the fault model by its settings"}
	switch {
	case len(steps) > 0:
		r.Problem, r.Remedy = "outside the fault model of "+faultmodel.Page, strings.Join(steps, ", and ")
	case slices.ContainsFunc(c, func(h *Member) bool { return h.Status() == nil }):
		r.Problem = "inside the fault model, if the members that have not answered have --join"
	}
	return DescribeRisk(r)
}

// missingSettings returns the steps that give the members the settings of the fault model.
func (c Cluster) missingSettings(members []kv.Member) (steps []string) {
	if older := olderMembers(members); len(older) > 0 {
		return []string{"upgrade " + strings.Join(older, ", ") + " to 0.5.0"}
	}
	var withoutDisk, withoutBootstrap, forgetting []string
	for i, m := range members {
		if !m.Disc {
			withoutDisk = append(withoutDisk, m.Name)
		}
		s := c[i].Status()
		if s == nil || len(members) == 1 && !s.StartedAlone { // a single server has no other members to wait for or to forget
			continue
		}
		if s.BootstrapExpect < 2 {
			withoutBootstrap = append(withoutBootstrap, m.Name)
		}
		if s.ForgetsMembers {
			forgetting = append(forgetting, m.Name)
		}
	}
	add := func(names []string, how string) {
		if len(names) > 0 {
			steps = append(steps, "start "+strings.Join(names, ", ")+" "+how)
		}
	}
	add(withoutDisk, "with a working --data")
	add(withoutBootstrap, "with the other nodes in --join, or with a --bootstrap-expect of at least 2")
	add(forgetting, "without --forget-after and --forget-on-leave")
	return steps
}

func olderMembers(members []kv.Member) (names []string) {
	for _, m := range members {
		if m.Release < modelLevel {
			names = append(names, m.Name)
		}
	}
	return names
}

// assessJoining reports a node that has not become part of the cluster for which it was started.
func (h *Member) assessJoining(s kv.Status) {
	switch {
	case s.ReplacedBy != "":
		h.addProblem(Degraded, "the cluster of "+s.ReplacedBy+" was restored from a backup of the data that this node has, "+faultmodel.TwoLineages)
	case s.Ready && s.BootstrapExpect > 1 && len(s.Members) == 1:
		h.warn("expects a cluster and has no other member, so it refuses writes at the level quorum: " +
			"start the other nodes, or remove --join and --bootstrap-expect from a single server")
	case s.StartedAlone:
		h.warn("started empty and has found none of the nodes in --join, so it may lack the cluster's data: " +
			"correct --join or repair the network")
	case lacksJoin(s):
		h.warn("has neither --join nor --bootstrap-expect, so without its disk it would serve empty tables: " +
			"give it the other nodes in --join, or the number of all nodes in --bootstrap-expect")
	}
}

// lacksJoin reports whether a member of a cluster has a disk, and would serve alone if it lost that. A node of 0.4.0 may
// report no BootstrapExpect although it has --join.
func lacksJoin(s kv.Status) bool {
	const derivesBootstrapExpect kv.Release = 17
	isCurrentWithDisk := func(m kv.Member) bool { return m.Self && m.Disc && m.Release >= derivesBootstrapExpect }
	return s.BootstrapExpect == 0 && len(s.Members) > 1 && slices.ContainsFunc(s.Members, isCurrentWithDisk)
}
