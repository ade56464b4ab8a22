// Package testsize lets a long test run at two sizes: a small one by default, so that
// `go test ./...` stays quick, and the full one when KVNODE_FULL_TESTS=1, as in CI.
package testsize

import "os"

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
