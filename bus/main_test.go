package bus_test

import (
	"flag"
	"testing"

	"go.uber.org/goleak"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestMain(m *testing.M) {
	// The parallel tests mostly wait for timeouts. The command line can override this.
	if err := flag.Set("test.parallel", testsize.UnderRace("4", "12")); err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m)
}
