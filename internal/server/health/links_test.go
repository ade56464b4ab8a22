package health_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/server/health"
)

func TestMissingLinksAreNamedAndAreAProblemIfCountersAreNotAtomic(t *testing.T) {
	t.Parallel()
	assess := func(notAtomic bool) *health.Member {
		return check("a b c d", voting("a b c"), func(r *health.Report) {
			r.Status.MissingLinks, r.Status.NotAtomic = [][2]string{{"a", "c"}, {"a", "d"}}, notAtomic
		})[1]
	}
	require.Equal(t, health.Healthy, assess(false).Health)
	require.Contains(t, strings.Join(assess(false).Notes, "; "), "missing between a and c, a and d")
	require.Equal(t, health.Degraded, assess(true).Health)
	require.Regexp(t, "counters are not atomic.*between a and c, a and d", strings.Join(assess(true).Problems, "; "))
}
