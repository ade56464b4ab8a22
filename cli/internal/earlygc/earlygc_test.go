package earlygc_test

import (
	"os"
	"runtime/metrics"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/earlygc"
)

func percent() uint64 {
	sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

var percentAtStart = percent() //nolint:gochecknoglobals // the first collection changes it

func TestOnlyTheFirstCollectionIsPostponed(t *testing.T) {
	if os.Getenv("GOGC") != "" {
		t.Skip("GOGC is set")
	}
	require.Greater(t, percentAtStart, uint64(100))
	earlygc.End()
	require.EqualValues(t, 100, percent())
}
