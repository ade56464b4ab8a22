package datadir_test

import (
	"flag"
	"testing"
)

func TestMain(m *testing.M) {
	// The tests mostly wait for a periodic check. The command line can override this.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	m.Run()
}
