// Package testsize lets a long test run at two sizes: a small one by default, so that
// `go test ./...` stays quick, and the full one when KVNODE_FULL_TESTS=1, as in `make test-full`.
//
// It also keeps `go test -race ./...` quick. The race detector slows computation about tenfold,
// and can find something only where goroutines share memory. So a test that runs on one goroutine,
// compiles a large WebAssembly module, counts allocations or only adds volume to what other tests
// cover skips itself under it, and a concurrent test that repeats its work does so less often.
package testsize

import (
	"fmt"
	"os"
)

const raceSkipReason = "gains nothing from the race detector: run it without -race"

// Pick returns full if the environment asks for full-size tests, and short otherwise.
func Pick[T any](short, full T) T {
	if os.Getenv("KVNODE_FULL_TESTS") == "1" {
		return full
	}
	return short
}

// SkipUnlessFull skips a test that has no small size, such as one that builds and loads a plugin
// written in Go.
func SkipUnlessFull(t interface{ Skip(reason ...any) }) {
	if Pick(true, false) {
		t.Skip("this test takes long at any size: run it with KVNODE_FULL_TESTS=1")
	}
}

// SkipUnlessFullOrRace skips a concurrent test that has no small size, and whose subject a cheaper test
// covers. The race detector still runs it, since that runs no tests at the full size.
func SkipUnlessFullOrRace(t interface{ Skip(reason ...any) }) {
	if !isRace {
		SkipUnlessFull(t)
	}
}

// UnderRace returns small under the race detector, and usual otherwise.
func UnderRace[T any](small, usual T) T {
	if isRace {
		return small
	}
	return usual
}

// SkipUnderRace skips a test that gains nothing from the race detector.
func SkipUnderRace(t interface{ Skip(reason ...any) }) {
	if isRace {
		t.Skip("this test " + raceSkipReason)
	}
}

// ExitUnderRace skips all tests of a package in which nothing runs concurrently, such as a
// simulation. TestMain calls it first.
func ExitUnderRace() {
	if isRace {
		fmt.Fprintln(os.Stderr, "this package "+raceSkipReason)
		os.Exit(0)
	}
}
