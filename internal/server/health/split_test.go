package health_test

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
)

// checkSplit assesses a cluster in which a is cut off from b and c. The silent members do not answer.
func checkSplit(problem, silent string) health.Cluster {
	report := func(self kv.Member) (health.Report, error) {
		if strings.Contains(silent, self.Name) {
			return health.Report{}, context.DeadlineExceeded
		}
		s := kv.Status{Name: self.Name, Ready: true, Consistent: &kv.ReplicaStatus{}}
		for _, name := range []string{"a", "b", "c"} {
			s.Members = append(s.Members, kv.Member{Name: name, HTTP: name, Self: name == self.Name, Disc: true, Connected: (name == "a") == (self.Name == "a")})
		}
		if self.Name == "a" {
			s.Consistent.Problem = problem
		} else {
			s.Consistent.Shards = &kv.ShardHealth{AtRisk: []string{"it lacks its copy at a: start that node, or 'kvnode cluster forget' it"}}
		}
		return health.Report{Status: s}, nil
	}
	first, _ := report(kv.Member{Name: "a"})
	return health.Check(first, report)
}

func problemsOf(c health.Cluster) string {
	var lines []string
	for _, m := range c {
		lines = append(lines, m.Name+": "+strings.Join(m.Problems, "; "))
	}
	return strings.Join(lines, "\n")
}

func TestNetworkSplitIsNotMistakenForLostNodes(t *testing.T) {
	t.Parallel()
	const noMajority = "strong tables need 2 of the voters a, b, c; b and c are down: start 1 of b and c"
	for _, advice := range []string{
		", or repair the network; if the majority is gone permanently, see docs/operations/recovery.md#recover-from-a-lost-majority",
		", or run 'kvnode cluster recover' if the majority is gone permanently", // from an older node
	} {
		for _, silent := range []string{"", "c"} {
			problems := problemsOf(checkSplit(noMajority+advice, silent))
			require.NotRegexp(t, "(?i)recover|forget", problems)
			require.Regexp(t, `a: strong tables need 2.*running nodes \(b, c\).*repair the network`, problems)
		}
	}
	require.Contains(t, problemsOf(checkSplit(noMajority, "b c")), "rule out a network split")
}

func TestRefusedMemberIsNotMistakenForANetworkSplit(t *testing.T) {
	t.Parallel()
	report := func(self kv.Member) (health.Report, error) {
		return health.Report{Status: kv.Status{Name: self.Name, Ready: true, Members: []kv.Member{
			{Name: "a", HTTP: "a", Self: self.Name == "a", Connected: true, Release: 17},
			{Name: "old", HTTP: "old", Self: self.Name == "old", Connected: self.Name == "old", Release: 15},
		}}}, nil
	}
	first, _ := report(kv.Member{Name: "a"})
	problems := problemsOf(health.Check(first, report))
	require.Contains(t, problems, "older than 0.4.0 (old): upgrade them")
	require.NotContains(t, problems, "repair the network")
}
