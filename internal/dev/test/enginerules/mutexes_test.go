package enginerules_test

import (
	"go/types"
	"maps"
	"slices"
	"strings"
)

// checkMutexes reports the use of a mutex outside the methods of its struct. For the store and the event loop, it also
// reports the use of what their mutexes guard in a method that neither takes the lock nor says that it needs it.
func checkMutexes(s *source) {
	for field := range s.owners {
		if isMutex(s, field) && field.(*types.Var).Embedded() {
			s.report(field.Pos(), "embeds a mutex, which anybody could take: give the field a name")
		}
	}
	guarded := guardedBy(s, "store", "dropped")
	maps.Copy(guarded, guardedBy(s, "eventLoop", "batch"))
	for _, f := range s.functions {
		checkMutexesIn(s, f, guarded)
	}
}

func checkMutexesIn(s *source, f function, guarded map[types.Object]string) {
	receiver := f.receiver
	if f.Name.Name == "updateAll" { // a method of several partitions at once
		receiver = "partition"
	}
	runsAlone := receiver == "Driver" || slices.Contains([]string{"newStore", "newEventLoop", "NewDriver"}, f.Name.Name)
	hasLock := strings.HasSuffix(f.Name.Name, "Locked")
	for id, used := range s.uses(f.Body) {
		if owner, isField := s.owners[used]; isField && isMutex(s, used) {
			hasLock = hasLock || id.Name == "mu"
			if receiver != owner {
				s.report(id.Pos(), "takes the mutex of %s: give %[1]s a method that says what is wanted", owner)
			}
		}
		owner, isGuarded := guarded[used]
		isSafe := runsAlone || receiver == owner && hasLock
		if isGuarded && !isSafe {
			s.report(id.Pos(), "%s needs the mutex of %s: use it in a method that takes it", id.Name, owner)
		}
	}
}

func isMutex(s *source, o types.Object) bool {
	return slices.Contains([]string{"sync.Mutex", "sync.RWMutex"}, s.nameOf(o.Type()))
}

// guardedBy maps to a type's name its fields from mu to lastField, and its methods that need the lock held.
func guardedBy(s *source, name, lastField string) map[types.Object]string {
	owner := s.pkg.Scope().Lookup(name).Type().(*types.Named)
	_, first, _ := types.LookupFieldOrMethod(owner, true, s.pkg, "mu")
	_, last, _ := types.LookupFieldOrMethod(owner, true, s.pkg, lastField)
	guarded := map[types.Object]string{}
	for field := range s.owners {
		found, index, _ := types.LookupFieldOrMethod(owner, true, s.pkg, field.Name()) // this finds embedded fields too
		isBelowMutex := found == field && first[0] < index[0] && index[0] <= last[0]
		if isBelowMutex && !strings.HasPrefix(s.nameOf(field.Type()), "atomic.") {
			guarded[field] = name
		}
	}
	for method := range owner.Methods() {
		if strings.HasSuffix(method.Name(), "Locked") {
			guarded[method] = name
		}
	}
	return guarded
}
