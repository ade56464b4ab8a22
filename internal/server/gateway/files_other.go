//go:build !unix

package gateway

import "math"

// maxOpenFiles returns no limit on systems where sockets and files do not share one.
func maxOpenFiles() int { return math.MaxInt32 }
