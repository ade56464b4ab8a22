// Package summary has the types with which a feed compares an eventual table with a device's copy, without reading values.
package summary

// Bookmarks divide the XXH3 hashes of keys into equal ranges.
const (
	HashRangeBits = 7
	HashRanges    = 1 << HashRangeBits
)

// Entry identifies an entry that has one version and does not expire.
type Entry struct {
	// Exists and Persistent are as in the entry.
	Exists, Persistent bool
	// Tag is the kv.Tag of its context, and ValueHash the XXH3 hash of its value.
	Tag       []byte
	ValueHash uint64
}

// Bookmark is a point in the history of some prefixes.
type Bookmark interface {
	// ChangedSince reports in which ranges keys may have changed after an earlier bookmark of the same prefixes. The result
	// covers at least the time up to this one. Both must be open.
	ChangedSince(earlier Bookmark) [HashRanges]bool
	// Close releases the bookmark.
	Close()
}
