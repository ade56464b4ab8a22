package abitest_test

import (
	"os"
	"runtime/debug"
	"testing"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// cacheDir is shared by the tests of this process.
//
//nolint:gochecknoglobals // set by TestMain
var cacheDir string

func TestMain(m *testing.M) {
	testsize.ExitUnderRace()
	debug.SetGCPercent(400) // these tests keep little and make much garbage
	os.Exit(plugintest.RunWithCache(m, &cacheDir))
}
