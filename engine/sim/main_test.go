package sim_test

import (
	"runtime/debug"
	"testing"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestMain(m *testing.M) {
	testsize.ExitUnderRace()
	debug.SetGCPercent(800) // these tests keep little and make much garbage
	m.Run()
}
