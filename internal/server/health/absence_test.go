package health_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
)

func TestMemberThatIsNotForgottenIsExplained(t *testing.T) {
	t.Parallel()
	heard := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	members := []kv.Member{{Name: "a", Self: true, Connected: true}, {Name: "b", LastHeard: heard, Overdue: true}, {Name: "c", LastHeard: heard}}
	c := health.Check(health.Report{Status: kv.Status{Name: "a", Ready: true, Members: members}}, nil)
	require.Regexp(t, "last heard at 2030-01-02T03:04:05Z.*quorum.*deleted data", strings.Join(c[1].Notes, "; "))
	require.Contains(t, strings.Join(c[1].Problems, "; "), "kvnode cluster forget b")
	require.NotContains(t, strings.Join(c[2].Notes, "; "), "not forgotten")
}
