package demo

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestDemoChecksEveryClaimThatItMakes(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	var out bytes.Buffer
	err := runDemo(t.Context(), &out)
	require.NoError(t, err, "%s", &out)
	t.Log(out.String())
	require.Contains(t, out.String(), "claims checked")
}

func TestRedisDemoEndsWithTheExactSum(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	require.NoError(t, runRedisDemo(t.Context(), &out), "%s", &out)
	require.Regexp(t, `bob> GET visits +17`, out.String())
}

func TestSitesDemoCountsEveryHitAndKeepsEveryOrder(t *testing.T) {
	testsize.SkipUnlessFull(t)
	t.Parallel()
	var out bytes.Buffer
	require.NoError(t, runSitesDemo(t.Context(), &out), "%s", &out)
	require.Contains(t, out.String(), "eu-2 reads hits home: 26")
	require.Contains(t, out.String(), "eu-1 has all 10 orders")
}
