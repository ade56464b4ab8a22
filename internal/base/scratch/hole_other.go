//go:build !linux

package scratch

func punchHole(medium, int64, int64) bool { return false }
