package follower

// Storage keeps a device's copy as records, whose keys and values the follower encodes (records.go).
// The follower makes one call at a time, and does not close it.
type Storage interface {
	// Load visits all records in the order of their keys, and returns the first error of visit. The
	// slices are valid only during the visit.
	Load(visit func(key, value []byte) error) error
	// LoadHidden is like Load for the copy of another user, which Load skips and the first Commit deletes.
	LoadHidden(visit func(key, value []byte) error) error
	// Commit applies the operations in order and atomically, and returns once they are synced to disk.
	// If it fails, they may or may not be stored, and a later call includes them again.
	Commit(ops []Op) error
}

// Op is one change of the records.
type Op struct {
	Kind       OpKind
	Key, Value []byte
}

// OpKind says what an Op does.
type OpKind uint8

// The kinds of Op.
const (
	// Set stores Value under Key.
	Set OpKind = iota + 1
	// Delete removes the record of Key, if there is one.
	Delete
	// DeletePrefix removes all records whose keys start with Key, which may be a whole table. Key has a
	// byte below 0xff. It is empty only to remove everything.
	DeletePrefix
)
