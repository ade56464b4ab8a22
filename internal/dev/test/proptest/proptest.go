// Package proptest runs property tests with a fixed seed, so that a test that passes once passes
// every time. KVNODE_FRESH_SEEDS=1 draws a new seed for each test instead. A failure prints the flag
// -rapid.seed that replays it, and that flag overrides both.
package proptest

import (
	"flag"
	"os"
	"sync"

	"pgregory.net/rapid"
)

const fixedSeed = "1"

// chooseSeed runs once, because parallel tests read the flag.
//
//nolint:gochecknoglobals // the flag is global too
var chooseSeed = sync.OnceValue(func() error {
	seed := flag.Lookup("rapid.seed").Value
	if seed.String() != "0" || os.Getenv("KVNODE_FRESH_SEEDS") == "1" {
		return nil
	}
	return seed.Set(fixedSeed)
})

// Check is [rapid.Check] with the seed that the package comment describes.
func Check(t rapid.TB, property func(*rapid.T)) {
	t.Helper()
	if err := chooseSeed(); err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, property)
}
