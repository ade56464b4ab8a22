package merge

// Author is the user and the device that made a write. Either may be missing, but not both. An Author is
// immutable, and no merge depends on it.
type Author struct {
	User string
	// Device is zero unless a device has pushed the write.
	Device [16]byte
}

// HasDevice reports whether a device has pushed the write.
func (a *Author) HasDevice() bool { return a.Device != [16]byte{} }

// Bytes returns about the memory that the author takes. It is 0 for nil.
func (a *Author) Bytes() int {
	const overhead = 48 // the struct, and the rounding of the name
	if a == nil {
		return 0
	}
	return overhead + len(a.User)
}
