// Package chunkstore keeps the chunks of one node, for all of its content tables.
//
// A chunk is named by its SHA-256 and never changes. The bytes are in [Files], on disk or in memory.
// The store adds an index in memory, a limit in bytes, and the candidates for garbage collection.
//
// Every read verifies the chunk. One that is corrupt, unreadable or gone is damaged: it no longer
// counts as a copy. Its file stays, because the fault may pass and there may be no other copy. It
// counts again as soon as a read succeeds, and only verified bytes replace it.
//
// A file is deleted in two steps: [Store.Mark] makes it a candidate, and [Store.Sweep] deletes it
// unless [Store.Keep] was called in between. So a chunk that exists after Keep has returned outlives
// the collection that is running.
package chunkstore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/kvnode/kvnode/internal/model/ref"
)

// Errors of a store.
var (
	ErrMissing = errors.New("the chunk is not here")
	ErrFull    = errors.New("the chunk store is full")
	// ErrNotMounted means that the files are not where they were, and may come back.
	ErrNotMounted = errors.New("the disk of the chunks seems not to be mounted")

	errCorrupt = errors.New("the bytes do not match their hash")
)

// minChargeBytes is the least that a chunk counts towards the limit, since a file takes a block.
const minChargeBytes = 4 << 10

// indexBytes is the memory for knowing of one chunk: in the index, and during a collection.
const indexBytes = 160

// samplesPerFolder is how many chunks with the same first byte Recheck looks for.
const samplesPerFolder = 16

// Files stores the bytes of chunks. It must be safe for concurrent use.
type Files interface {
	// Check returns an error, such as ErrNotMounted, while no other method may be relied on.
	Check() error
	// List visits all chunks, with the size 0 if that is unknown. Only Check and Free precede it.
	// It is called again after ErrNotMounted.
	List(visit func(h ref.Hash, size int)) error
	// Read returns a chunk, which the caller must not modify, or fs.ErrNotExist.
	Read(h ref.Hash) ([]byte, error)
	// Size returns the size of a chunk without reading it, or 0 if it is not there.
	Size(h ref.Hash) int
	// Write stores a chunk durably, or returns an error such as ErrFull. It replaces an existing file
	// atomically, and does not retain data.
	Write(h ref.Hash, data []byte) error
	// Remove deletes a chunk. It is not an error if there is none.
	Remove(h ref.Hash) error
	// Free returns the bytes that chunks may still take, or Unlimited.
	Free() int64
}

// Store is a node's chunk store. It is safe for concurrent use.
type Store struct {
	files    Files
	maxBytes int64
	onDamage func(error)
	// hasLostFiles is set when a file was damaged, and isFull when a write found no room.
	hasLostFiles, isFull atomic.Bool
	// wasDiskFull says that the free space explains isFull.
	wasDiskFull atomic.Bool
	memoryBytes atomic.Int64
	// fault is the error of the last Check, or nil.
	fault atomic.Pointer[error]

	// stripes serializes the changes to a chunk, by the first byte of its hash. Taken first.
	stripes [256]sync.Mutex

	checking sync.Mutex // held during Check, and guards isListed; taken before mu
	isListed bool

	mu    sync.Mutex // guards the fields below; never held during I/O
	index map[ref.Hash]entry
	// chunks and bytes leave out the damaged chunks. charged includes them, since their files take room.
	chunks         int
	bytes, charged int64
}

type entry struct {
	size                   int32
	isCandidate, isDamaged bool
}

// Open indexes the chunks in files. If those are not mounted, it returns a store with a [Store.Fault].
// If maxBytes is 0, there is no limit. onDamage is told of each chunk that becomes damaged, and must
// not call the store.
func Open(files Files, maxBytes int64, onDamage func(error)) (*Store, error) {
	s := &Store{files: files, maxBytes: maxBytes, onDamage: onDamage, index: map[ref.Hash]entry{}}
	if err := s.Check(); err != nil && !errors.Is(err, ErrNotMounted) {
		return s, err
	}
	return s, nil
}

// Check finds out whether the files as a whole can be used. While they cannot, the store refuses all
// changes and concludes nothing about any chunk.
func (s *Store) Check() error {
	s.checking.Lock()
	defer s.checking.Unlock()
	err := s.files.Check()
	if err == nil && !s.isListed {
		err = s.files.List(func(h ref.Hash, size int) {
			if !s.MayHave(h) {
				s.set(h, entry{size: int32(size), isDamaged: size == 0})
			}
		})
		s.isListed = err == nil
	}
	if errors.Is(err, ErrNotMounted) {
		s.isListed = false // another disk may take its place
	}
	s.fault.Store(&err)
	return err
}

// Fault returns the error of the last Check, without any I/O.
func (s *Store) Fault() error { return *s.fault.Load() }

// set adds or replaces the entry of a chunk.
func (s *Store) set(h ref.Hash, e entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setLocked(h, e)
}

func (s *Store) setLocked(h ref.Hash, e entry) {
	if old, ok := s.index[h]; ok {
		s.countLocked(old, -1)
	}
	s.index[h] = e
	s.countLocked(e, 1)
}

// countLocked adds an entry to the totals, or subtracts it if sign is -1.
func (s *Store) countLocked(e entry, sign int64) {
	s.charged += sign * chargeOf(int(e.size))
	s.memoryBytes.Add(sign * s.MemoryFor(int(e.size)))
	if !e.isDamaged {
		s.chunks += int(sign)
		s.bytes += sign * int64(e.size)
	}
}

func chargeOf(size int) int64 { return int64(max(size, minChargeBytes)) }

// IsInMemory reports whether the bytes of the chunks are kept in memory.
func (s *Store) IsInMemory() bool {
	_, is := s.files.(interface{ keepsBytesInMemory() })
	return is
}

// MemoryFor estimates the memory that a chunk of this size takes in the store.
func (s *Store) MemoryFor(size int) int64 {
	if !s.IsInMemory() {
		return indexBytes
	}
	return memoryOf(size)
}

// memoryOf is MemoryFor for a store in memory.
func memoryOf(size int) int64 {
	const page = 8 << 10 // the runtime rounds a large allocation up to this, and a small one by about a sixteenth
	if size > 4*page {
		return 2*indexBytes + int64(size+page-1)/page*page
	}
	return 2*indexBytes + int64(size+size/16)
}

// MemoryBytes estimates the memory that all chunks take. It takes no lock.
func (s *Store) MemoryBytes() int64 { return s.memoryBytes.Load() }

// Usage describes how much a store holds, without its damaged chunks.
type Usage struct {
	Chunks          int
	Bytes, MaxBytes int64
	// IsFull reports that the last write found no room, and that none was freed since.
	IsFull bool
}

// Usage returns how much the store holds.
func (s *Store) Usage() Usage {
	// Another program has filled the disk, and its files are gone. The next upload may be days away.
	isRelieved := s.wasDiskFull.Load() && s.files.Free() >= ref.ChunkBytes
	s.mu.Lock()
	defer s.mu.Unlock()
	return Usage{Chunks: s.chunks, Bytes: s.bytes, MaxBytes: s.maxBytes, IsFull: s.isFull.Load() && !isRelieved}
}

// Each visits all chunks, also the damaged ones, in no particular order. visit must not call the store.
func (s *Store) Each(visit func(h ref.Hash, size int32)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for h, e := range s.index {
		visit(h, e.size)
	}
}

// IsIndexed reports whether the store has a chunk that is not known to be damaged, without any I/O.
func (s *Store) IsIndexed(h ref.Hash) bool {
	e, ok := s.lookUp(h)
	return ok && !e.isDamaged
}

// IsIndexedAs is IsIndexed for a chunk whose size is known. A file that was cut short while the store
// was closed has another.
func (s *Store) IsIndexedAs(h ref.Hash, size int32) bool {
	e, ok := s.lookUp(h)
	return ok && !e.isDamaged && e.size == size
}

// MayHave reports whether the store has a chunk, or a damaged one that may become readable again.
func (s *Store) MayHave(h ref.Hash) bool {
	_, ok := s.lookUp(h)
	return ok
}

// IsDestroyed reports whether a chunk's file is gone or has the wrong size, so that no later read can
// succeed. It is false while the file cannot be examined.
func (s *Store) IsDestroyed(h ref.Hash, size int32) bool {
	if s.files.Size(h) == int(size) {
		return false
	}
	data, err := s.files.Read(h) // Size hides its errors
	return (errors.Is(err, fs.ErrNotExist) || err == nil && len(data) != int(size)) && s.Check() == nil
}

func (s *Store) lookUp(h ref.Hash) (entry, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, ok := s.index[h]
	return e, ok
}

// Has reports whether a chunk's file exists, and still has its size. It does not verify the bytes.
func (s *Store) Has(h ref.Hash) bool {
	e, _ := s.lookUp(h)
	return s.HasAs(h, e.size)
}

// HasAs is Has for a chunk whose size is known.
func (s *Store) HasAs(h ref.Hash, size int32) bool {
	if s.IsIndexedAs(h, size) && s.files.Size(h) == int(size) {
		return true
	}
	_, err := s.Read(h) // corrects the index
	return err == nil
}

// Recheck looks at a sample of the files. If any file was damaged, it looks at all, since others
// probably were too. It also takes back the damaged chunks that have become readable again. It
// returns the error of Check.
func (s *Store) Recheck() error {
	if err := s.Check(); err != nil {
		return err
	}
	for _, h := range s.sample() {
		s.Has(h)
	}
	needsAll := s.hasLostFiles.Swap(false)
	for _, h := range s.hashes(func(e entry) bool { return needsAll || e.isDamaged }) {
		s.Has(h)
	}
	return nil
}

// sample returns some chunks of each folder. The order of the map varies them from call to call.
func (s *Store) sample() (hashes []ref.Hash) {
	var counts [256]uint8
	s.Each(func(h ref.Hash, _ int32) {
		if counts[h[0]] < samplesPerFolder {
			counts[h[0]]++
			hashes = append(hashes, h)
		}
	})
	return hashes
}

// Read returns a verified chunk, which the caller must not modify, or ErrMissing. Any other error says
// nothing about the chunk.
func (s *Store) Read(h ref.Hash) ([]byte, error) {
	switch e, ok := s.lookUp(h); {
	case !ok:
		return nil, cmp.Or(s.Fault(), ErrMissing)
	case !e.isDamaged:
		if data, err := s.readVerified(h); err == nil {
			return data, nil
		}
	}
	defer s.lock(h).Unlock()
	return s.readLocked(h) // again, because the chunk may have been deleted or replaced meanwhile
}

func (s *Store) lock(h ref.Hash) *sync.Mutex {
	stripe := &s.stripes[h[0]]
	stripe.Lock()
	return stripe
}

func (s *Store) readVerified(h ref.Hash) ([]byte, error) {
	data, err := s.files.Read(h)
	if err == nil && ref.Sum(data) != h {
		return nil, errCorrupt
	}
	return data, err
}

// readLocked reads a chunk, and records whether it is damaged.
func (s *Store) readLocked(h ref.Hash) ([]byte, error) {
	e, ok := s.lookUp(h)
	if !ok {
		return nil, ErrMissing
	}
	data, err := s.readVerified(h)
	switch {
	case err == nil && e.isDamaged:
		s.set(h, entry{size: int32(len(data))})
		return data, nil
	case err == nil, isTransient(err):
		return data, err
	}
	if fault := s.Check(); fault != nil {
		return nil, fault
	}
	if !e.isDamaged {
		if errors.Is(err, fs.ErrNotExist) {
			e.size = 0
			s.isFull.Store(false)
		}
		s.set(h, entry{size: e.size, isDamaged: true})
		s.hasLostFiles.Store(true)
		s.onDamage(fmt.Errorf("chunk %s: %w", h, err))
	}
	return nil, ErrMissing
}

// isTransient reports whether the error of a read says nothing about the file.
func isTransient(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

// Ensure leaves a good copy of a chunk in the store: it verifies the one that is there, or else
// writes data. If it needs data and that is empty, it returns ErrMissing.
func (s *Store) Ensure(h ref.Hash, data []byte) error {
	defer s.lock(h).Unlock()
	if err := s.Check(); err != nil {
		return err
	}
	if _, err := s.readLocked(h); !errors.Is(err, ErrMissing) || len(data) == 0 {
		return err
	}
	if ref.Sum(data) != h {
		return errCorrupt
	}
	err := s.writeLocked(h, data)
	s.wasDiskFull.Store(errors.Is(err, ErrFull) && s.files.Free() < ref.ChunkBytes)
	s.isFull.Store(errors.Is(err, ErrFull))
	return err
}

func (s *Store) writeLocked(h ref.Hash, data []byte) error {
	growth := chargeOf(len(data))
	if damaged, ok := s.lookUp(h); ok {
		growth = max(growth-chargeOf(int(damaged.size)), 0)
	}
	if !s.charge(growth) {
		return ErrFull
	}
	err := s.files.Write(h, data)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.charged -= growth
	if err == nil {
		s.setLocked(h, entry{size: int32(len(data))})
	}
	return err
}

func (s *Store) charge(bytes int64) (fits bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if fits = s.maxBytes == 0 || bytes == 0 || s.charged+bytes <= s.maxBytes; fits {
		s.charged += bytes
	}
	return fits
}

func (s *Store) unindex(h ref.Hash) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.countLocked(s.index[h], -1)
	delete(s.index, h)
	s.isFull.Store(false)
}

// Mark replaces the set of candidates for deletion. isCandidate must not call the store.
func (s *Store) Mark(isCandidate func(ref.Hash) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for h, e := range s.index {
		e.isCandidate = isCandidate(h)
		s.index[h] = e
	}
}

// Candidates returns the candidates, sorted.
func (s *Store) Candidates() []ref.Hash {
	return s.hashes(func(e entry) bool { return e.isCandidate })
}

func (s *Store) hashes(isWanted func(entry) bool) (all []ref.Hash) {
	s.mu.Lock()
	for h, e := range s.index {
		if isWanted(e) {
			all = append(all, h)
		}
	}
	s.mu.Unlock()
	slices.SortFunc(all, ref.Hash.Compare)
	return all
}

// Keep removes a chunk from the candidates.
func (s *Store) Keep(h ref.Hash) {
	defer s.lock(h).Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.index[h]; e.isCandidate {
		e.isCandidate = false
		s.index[h] = e
	}
}

// Sweep deletes a chunk if it is still a candidate, and returns the number of bytes freed.
func (s *Store) Sweep(h ref.Hash) (int64, error) {
	defer s.lock(h).Unlock()
	e, _ := s.lookUp(h)
	if !e.isCandidate {
		return 0, nil
	}
	if err := s.Check(); err != nil {
		return 0, err
	}
	if err := s.files.Remove(h); err != nil {
		return 0, err
	}
	s.unindex(h)
	return int64(e.size), nil
}
