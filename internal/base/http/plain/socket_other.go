//go:build !unix

package plain

// canProbe is false where only a blocking read can detect that the peer has closed. The client then
// uses net/http.
const canProbe = false

func isQuiet(uintptr) bool { return false }
