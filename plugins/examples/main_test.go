package examples_test

import (
	"os"
	"runtime/debug"
	"testing"

	"github.com/kvnode/kvnode/internal/dev/plugintest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// cacheDir holds compiled modules for all tests of this process.
var cacheDir string

func TestMain(m *testing.M) {
	testsize.ExitUnderRace()
	debug.SetGCPercent(400) // these tests keep little and make much garbage
	os.Exit(plugintest.RunWithCache(m, &cacheDir))
}
