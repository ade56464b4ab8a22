package httpserver_test

import (
	"flag"
	"testing"

	"github.com/kvnode/kvnode/internal/dev/test/transporttest"
)

func TestMain(m *testing.M) {
	// The longest tests wait for timeouts. The command line can override this.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	transporttest.KeepIdleConnections()
	m.Run()
}
