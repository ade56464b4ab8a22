package memlimit

// Process is the program in which a node runs alone, and which tunes the Go runtime for it. Its
// methods are called concurrently.
type Process interface {
	// AddOffHeap is told the argument of [Limit.AddOffHeap]. It may block.
	AddOffHeap(bytes int64)
	// IsShortOfMemory reports whether the process has measured so much memory in use that large
	// reservations should wait, although the counts allow them. That must pass by itself. It covers
	// what nobody can count exactly, such as compactions and memory that is released but not yet collected.
	IsShortOfMemory() bool
}

// UseProcess makes the limit consult a process, which may be nil. Call it before the limit is shared.
func (l *Limit) UseProcess(p Process) { l.process = p }

// AddOffHeap announces memory that is about to be taken outside the Go heap, or with a negative
// number, that has been freed. It does not reserve that memory.
func (l *Limit) AddOffHeap(bytes int64) {
	if l != nil && l.process != nil {
		l.process.AddOffHeap(bytes)
	}
}
