package lock_test

import (
	"flag"
	"testing"
)

func TestMain(m *testing.M) {
	// The tests of clusters mostly wait for timeouts. The command line can override this.
	if err := flag.Set("test.parallel", "3"); err != nil {
		panic(err)
	}
	m.Run()
}
