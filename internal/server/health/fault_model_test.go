package health_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
)

// checkModel assesses members that have the settings of the fault model and the three-way table stock, until change
// alters a member or its status. A member without an address does not answer.
func checkModel(names string, change func(*kv.Member, *kv.Status)) health.Cluster {
	members, statuses := make([]kv.Member, len(strings.Fields(names))), map[string]kv.Status{}
	for i, name := range strings.Fields(names) {
		members[i] = kv.Member{Name: name, HTTP: name, Self: i == 0, Connected: true, Ready: true, Disc: true, Release: 17}
		s := kv.Status{Name: name, Ready: true, Members: members, BootstrapExpect: 3, ThreeWayTables: []kv.ThreeWayTable{{Name: "stock"}}}
		change(&members[i], &s)
		statuses[name] = s
	}
	return health.Check(health.Report{Status: statuses[members[0].Name]}, func(m kv.Member) (health.Report, error) {
		if m.HTTP == "" {
			return health.Report{}, errors.New("no answer")
		}
		return health.Report{Status: statuses[m.Name]}, nil
	})
}

func detailsOf(c health.Cluster) string {
	var all []string
	for _, m := range c {
		all = append(append(all, m.Problems...), m.Notes...)
	}
	return strings.Join(all, "\n")
}

func TestEachThreeWayTableIsInsideTheModelOrLacksANamedSetting(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*kv.Member, *kv.Status){
		"^table stock: inside the fault model by its settings$": func(*kv.Member, *kv.Status) {},
		"^$": func(_ *kv.Member, s *kv.Status) { s.ThreeWayTables = nil },
		"^table stock: inside.*\ntable notes: outside.*'kvnode table alter notes --ack all'$": func(_ *kv.Member, s *kv.Status) {
			s.ThreeWayTables = append(s.ThreeWayTables, kv.ThreeWayTable{Name: "notes", MissingOptions: []string{"--ack all"}})
		},
		"^table stock: outside.*start b, c with the other nodes in --join": func(m *kv.Member, s *kv.Status) {
			s.BootstrapExpect = map[string]int{"a": 2}[m.Name]
		},
		"^table stock: outside.*start a, b, c with the other nodes in --join": func(_ *kv.Member, s *kv.Status) { s.BootstrapExpect = 0 },
		"(?m)^table stock: outside.*start c with a working --data$":           func(m *kv.Member, _ *kv.Status) { m.Disc = m.Name != "c" },
		"^table stock: outside.*: upgrade a, b, c to 0.5.0$":                  func(m *kv.Member, s *kv.Status) { m.Release, s.BootstrapExpect = 16, 0 },
		"^table stock: outside.*start b without --forget-after":               func(m *kv.Member, s *kv.Status) { s.ForgetsMembers = m.Name == "b" },
	} {
		c := checkModel("a b c", change)
		require.Regexp(t, "(?m)"+want, detailsOf(c))
		require.NoError(t, c.Err(), "it must not stop a rollout")
		require.Equal(t, c[0].Status().BootstrapExpect == 0 && c[0].Status().Members[0].Release >= 17, c[0].HasWarning(), "only a node that could serve empty tables fails the monitoring")
	}
}

func TestSettingsOfAMemberThatDoesNotAnswerAreNotAssumed(t *testing.T) {
	t.Parallel()
	c := checkModel("a b c", func(m *kv.Member, _ *kv.Status) { m.HTTP = strings.TrimPrefix(m.HTTP, "c") })
	require.Contains(t, detailsOf(c), "if the members that have not answered have --join")
}

func TestSingleServerNeedsNoBootstrapSetting(t *testing.T) {
	t.Parallel()
	c := checkModel("a", func(_ *kv.Member, s *kv.Status) { s.BootstrapExpect = 0 })
	require.Contains(t, detailsOf(c), "table stock: inside the fault model")
	require.False(t, c[0].HasWarning())

	c = checkModel("a", func(*kv.Member, *kv.Status) {})
	require.Contains(t, detailsOf(c), "remove --join and --bootstrap-expect from a single server")
	require.True(t, c[0].HasWarning())
}

func TestNodeThatHasNotJoinedItsClusterSaysWhy(t *testing.T) {
	t.Parallel()
	alone := checkModel("a", func(_ *kv.Member, s *kv.Status) { s.BootstrapExpect, s.StartedAlone = 0, true })
	require.Contains(t, detailsOf(alone), "has found none of the nodes in --join")
	require.Contains(t, detailsOf(alone), "table stock: outside")
	require.True(t, alone[0].HasWarning())
	require.NoError(t, alone.Err())

	waiting := checkModel("a", func(_ *kv.Member, s *kv.Status) { s.Ready, s.Waiting = false, "it is empty" })
	require.Equal(t, []string{"is not ready: it is empty"}, waiting[0].Problems)

	replaced := checkModel("a", func(_ *kv.Member, s *kv.Status) { s.ReplacedBy = "x" })
	require.Contains(t, detailsOf(replaced), "the cluster of x was restored from a backup")
	require.Error(t, replaced.Err())
}

func TestNobodyIsAdvisedToResolveAKeyWhileAMemberIsDown(t *testing.T) {
	t.Parallel()
	for _, isDown := range []bool{false, true} {
		c := checkModel("a b c", func(m *kv.Member, s *kv.Status) {
			m.Connected, s.Unresolved = m.Name != "c" || !isDown, map[string]int{"stock": 1}
		})
		require.Equal(t, !isDown, strings.Contains(detailsOf(c), "kvnode conflict resolve"))
	}
}
