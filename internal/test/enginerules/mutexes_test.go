package enginerules_test

import (
	"go/types"
	"slices"
	"strings"
)

// checkMutexes reports the use of a mutex outside the methods of its struct. It does the same for what
// the store's mutex guards.
func checkMutexes(s *source) {
	guarded := guardedByStore(s)
	for _, f := range s.functions {
		receiver := f.receiver
		switch f.Name.Name {
		case "updateAll": // a method of several partitions at once
			receiver = "partition"
		case "newStore":
			receiver = "store"
		}
		for id, used := range s.uses(f.Body) {
			owner, isField := s.owners[used]
			isMutex := slices.Contains([]string{"sync.Mutex", "sync.RWMutex"}, s.nameOf(used.Type()))
			if isField && isMutex && receiver != owner {
				s.report(id.Pos(), "takes the mutex of %s: give %[1]s a method that says what is wanted", owner)
			}
			// Nothing runs concurrently with a Driver, so it needs no lock.
			if guarded[used] && receiver != "store" && receiver != "Driver" {
				s.report(id.Pos(), "%s needs the store's mutex: use it in a method of store", id.Name)
			}
		}
	}
}

// guardedByStore returns the store's fields from mu to dropped, and its methods that need the lock held.
func guardedByStore(s *source) map[types.Object]bool {
	store := s.pkg.Scope().Lookup("store").Type().(*types.Named)
	first, _, _ := types.LookupFieldOrMethod(store, true, s.pkg, "mu")
	last, _, _ := types.LookupFieldOrMethod(store, true, s.pkg, "dropped")
	guarded := map[types.Object]bool{}
	for field, owner := range s.owners {
		isBelowMutex := owner == "stagedTables" || first.Pos() < field.Pos() && field.Pos() <= last.Pos()
		guarded[field] = isBelowMutex && !strings.HasPrefix(s.nameOf(field.Type()), "atomic.")
	}
	for method := range store.Methods() {
		guarded[method] = strings.HasSuffix(method.Name(), "Locked")
	}
	return guarded
}
