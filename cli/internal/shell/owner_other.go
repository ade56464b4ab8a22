//go:build !unix

package shell

import "os"

// inheritOwner does nothing on systems where a file inherits its permissions from its directory.
func inheritOwner(*os.File, os.FileInfo) error { return nil }
