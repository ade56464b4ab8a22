//go:build !unix

package plain

// canProbe is false where only a read that waits finds out that the other end has closed.
const canProbe = false

func isQuiet(uintptr) bool { return false }
