// Package listeners keeps callbacks by name, so that a change for one name costs nothing for the others.
package listeners

import (
	"maps"
	"slices"
	"sync"
)

// ByName is a set of callbacks. The zero ByName is ready, and safe for concurrent use.
type ByName struct {
	mu        sync.Mutex
	callbacks map[string][]*func()
}

// Add registers a callback. It may still be running when remove returns.
func (l *ByName) Add(name string, changed func()) (remove func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.callbacks == nil {
		l.callbacks = map[string][]*func(){}
	}
	l.callbacks[name] = append(l.callbacks[name], &changed)
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.callbacks[name] = slices.DeleteFunc(l.callbacks[name], func(other *func()) bool { return other == &changed })
		if len(l.callbacks[name]) == 0 {
			delete(l.callbacks, name)
		}
	}
}

// Names returns the names that have callbacks.
func (l *ByName) Names() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.callbacks))
}

// Notify calls the callbacks of a name, without a lock.
func (l *ByName) Notify(name string) {
	l.mu.Lock()
	callbacks := slices.Clone(l.callbacks[name])
	l.mu.Unlock()
	for _, changed := range callbacks {
		(*changed)()
	}
}
