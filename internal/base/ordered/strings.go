package ordered

// Strings is a sorted set. The zero value is empty and ready to use.
type Strings struct {
	keys Map[string, struct{}] // nil until the first key
}

// Len returns the number of keys.
func (s *Strings) Len() int {
	if s.keys == nil {
		return 0
	}
	return s.keys.Len()
}

// Insert adds a key.
func (s *Strings) Insert(key string) { s.writable().Set(key, struct{}{}) }

// Load is like Insert, and is faster for a new maximum.
func (s *Strings) Load(key string) { s.writable().Load(key, struct{}{}) }

// Delete removes a key, if the set has it.
func (s *Strings) Delete(key string) {
	if s.keys != nil {
		s.keys.Delete(key)
	}
}

// Copy takes constant time. The copy may be read while the original changes.
func (s *Strings) Copy() Strings {
	if s.keys == nil {
		return Strings{}
	}
	return Strings{CopyMap(s.keys)}
}

// Scan visits all keys in ascending order, until visit returns false.
func (s *Strings) Scan(visit func(string) bool) { s.Walk(Range[string]{}, visit) }

// Walk visits the keys in a range, until visit returns false.
func (s *Strings) Walk(r Range[string], visit func(string) bool) {
	if s.keys != nil {
		WalkMap(s.keys, r, func(key string, _ struct{}) bool { return visit(key) })
	}
}

func (s *Strings) writable() Map[string, struct{}] {
	if s.keys == nil {
		s.keys = NewMap[string, struct{}](DefaultDegree)
	}
	return s.keys
}
