package health_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
)

func TestTablesInMemoryAreNamedOnce(t *testing.T) {
	t.Parallel()
	for tables, want := range map[string]string{
		"":                        "^$",
		"carts":                   "^table carts: the keys are only in memory.*'kvnode table alter carts --storage disk', or else confirm this with --storage memory$",
		"carts stock":             "^tables carts, stock: the keys are only in memory[^;]*$",
		"a b c d e f g h i j k l": "^tables a, .*, j and 2 more: the keys are only in memory[^;]*$",
	} {
		var members []kv.Member
		for _, name := range []string{"a", "b", "c"} {
			members = append(members, kv.Member{Name: name, HTTP: name, Self: name == "a", Connected: true, Disc: true})
		}
		reportOf := func(m kv.Member) (health.Report, error) {
			return health.Report{Status: kv.Status{Name: m.Name, Ready: true, Members: members, MemoryTables: strings.Fields(tables)}}, nil
		}
		first, _ := reportOf(members[0])
		cluster := health.Check(first, reportOf)
		var notes []string
		for _, m := range cluster {
			notes = append(notes, m.Notes...)
		}
		require.Regexp(t, want, strings.Join(notes, "; "))
		require.Equal(t, tables != "", cluster[0].HasWarning())
		require.NoError(t, cluster.Err(), "it must not stop a rollout")
	}
}

func TestAFailedScratchFileIsAWarning(t *testing.T) {
	t.Parallel()
	for failures := range uint64(2) {
		status := kv.Status{Name: "a", Ready: true, Members: []kv.Member{{Name: "a", Self: true, Connected: true}}}
		status.Memory = &kv.MemoryStatus{Scratch: &kv.ScratchStatus{Failures: failures}}
		require.Equal(t, failures > 0, health.Check(health.Report{Status: status}, nil)[0].HasWarning())
	}
}
