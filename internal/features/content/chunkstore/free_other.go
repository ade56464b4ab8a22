//go:build !linux && !darwin && !freebsd

package chunkstore

// freeBytes cannot tell on this system, so only the store's own limit applies.
func freeBytes(string) (free uint64, isKnown bool) { return 0, false }
