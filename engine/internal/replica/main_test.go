package replica_test

import (
	"runtime/debug"
	"testing"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestMain(m *testing.M) {
	testsize.ExitUnderRace()
	debug.SetGCPercent(400) // these tests have a small heap and make much garbage
	m.Run()
}
