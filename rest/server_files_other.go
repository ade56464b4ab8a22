//go:build !unix

package rest

import "math"

// maxOpenFiles is no bound where sockets and files do not share one.
func maxOpenFiles() int { return math.MaxInt32 }
