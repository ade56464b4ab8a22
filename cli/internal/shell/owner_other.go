//go:build !unix

package shell

import "os"

// inheritOwner has nothing to do where a file takes its rights from its folder.
func inheritOwner(*os.File, os.FileInfo) error { return nil }
