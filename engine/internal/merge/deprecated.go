package merge

// Programs reach these methods through replica.Replica.Edits, and the releases disagree on their
// parameters. Each method accepts the arguments of every release, and panics on others. kvnode itself
// calls the functions of the same names, whose arguments the compiler can check.

import (
	"reflect"

	"github.com/kvnode/kvnode/clock"
)

// Collect calls [Collect]. Without mayBeRepeated, as in 0.2.0, no write counts as repeatable.
func (s *Store) Collect(limit int, versionsOf func(key string) []Version, isStable func(clock.Dot) bool, mayBeRepeated ...RepeatTest) (more bool) {
	if len(mayBeRepeated) == 0 {
		return Collect(s, limit, versionsOf, isStable, func(string, clock.Dot) bool { return false })
	}
	return Collect(s, limit, versionsOf, isStable, mayBeRepeated[0])
}

// CommitAlone calls [CommitAlone]. v is a Version, or only its clock.Dot, as in 0.2.0.
func (s *Store) CommitAlone(k *Key, d *Draft, v any) {
	if dot, ok := v.(clock.Dot); ok {
		v = Version{Dot: dot}
	}
	CommitAlone(s, k, d, argument[Version](v))
}

// EraseOverwritten calls [EraseOverwritten]. A single argument, as in 0.2.0, is the function of the hash.
func (s *Store) EraseOverwritten(until any, untilByHash ...func(key uint64) clock.Timestamp) {
	if len(untilByHash) == 0 {
		EraseOverwritten(s, func(string) clock.Timestamp { return 0 }, argument[func(uint64) clock.Timestamp](until))
		return
	}
	EraseOverwritten(s, argument[func(string) clock.Timestamp](until), untilByHash[0])
}

// NoteOverwritten calls [NoteOverwritten]. It takes two Versions, or a clock.Dot and its value's bytes, as in 0.1.0.
func (s *Store) NoteOverwritten(key string, v, next any) {
	if dot, ok := v.(clock.Dot); ok {
		NoteOverwritten(s, key, Version{Dot: dot, Value: Value{Bytes: argument[[]byte](next)}}, Version{})
		return
	}
	NoteOverwritten(s, key, argument[Version](v), argument[Version](next))
}

// ForgetOverwritten takes (now, maxBytes) like [ForgetOverwritten], or (now, before, maxBytes) as in
// 0.1.0. The latter also drops the values that were overwritten before that time.
func (s *Store) ForgetOverwritten(now int64, limits ...int64) {
	if len(limits) == 1 {
		ForgetOverwritten(s, now, limits[0])
		return
	}
	s.overwritten.forget(now, limits[0], limits[1], nil)
}

// Retire calls [Retire]. Without isLost, as in 0.1.0, every write of the actor counts as lost.
func (s *Store) Retire(a clock.Actor, isLost ...func(clock.Dot) bool) {
	if len(isLost) == 0 {
		Retire(s, a, func(clock.Dot) bool { return true })
		return
	}
	Retire(s, a, isLost[0])
}

// argument converts v as if it were passed to a parameter of type T. Unlike a type assertion, it
// accepts nil, and the caller's own function and slice types.
func argument[T any](v any) (converted T) {
	if v != nil {
		reflect.ValueOf(&converted).Elem().Set(reflect.ValueOf(v))
	}
	return converted
}
