package engine

import (
	"slices"
	"strings"
)

// checkImports refuses a module that some member could not load. That member would postpone every write
// to the module's tables, and leave their conflicts unresolved.
func (sh *sharedState) checkImports(imports []string) error {
	i := slices.IndexFunc(imports, isImportOfLevel17)
	if i < 0 {
		return nil
	}
	return sh.requireProtocolLevel(level17, "a module that imports "+imports[i])
}

// isImportOfLevel17 reports whether version 0.4.0 lacks a host function.
func isImportOfLevel17(name string) bool {
	if function, isWASI := strings.CutPrefix(name, "wasi_snapshot_preview1."); isWASI {
		return strings.HasPrefix(function, "path_") || strings.HasPrefix(function, "sock_") || function == "proc_raise"
	}
	return name == "env.Date.now"
}
