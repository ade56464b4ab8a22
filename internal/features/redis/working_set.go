package redis

import (
	"fmt"
	"unsafe"

	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxUsedKeys bounds the keys that a batch with writes has read or written.
	maxUsedKeys = 100_000
	// fewKeys is the number of keys up to which a search is faster than a map.
	fewKeys = 32
	// keyOverheadBytes is what a write costs beyond its key and the size of its value.
	keyOverheadBytes = 64
	// largeValueBytes is the size from which a command on a value may take long.
	largeValueBytes = 16 << 10
)

// workingSet holds the keys that a batch has used.
type workingSet struct {
	keyspace   Keyspace
	isReadOnly bool
	// now is the same for the whole batch, so no key expires during a transaction or script.
	now int64
	// defaultExpiry is the expiry time that the table's time to live gives, or 0.
	defaultExpiry int64
	// largeBytes is Tx.LargeBytes, and commandBytes the length of the batch.
	largeBytes, commandBytes int
	// hasAbsoluteExpiry is set once a command has named a point in time.
	hasAbsoluteExpiry bool
	// countsReads is set during a command that only reads.
	countsReads        bool
	numHits, numMisses int
	// failure stops the batch after the current command.
	failure    error
	mayBeLate  bool
	matchSteps int // see Pattern.match
	memory     account
	// scriptWork is the work of the commands of the current script, if isInScript is set.
	scriptWork int
	isInScript bool

	items []*item
	index map[string]*item // nil while there are few
	// transient is the only item of a batch that only reads.
	transient                item
	numWritten, writtenBytes int
}

// item is the current state of one key.
type item struct {
	Row

	key       string
	isLoaded  bool
	existed   bool // before the current change
	author    value.Author
	hasAuthor bool
	// size is its share of writtenBytes, or 0 if it has not been written.
	size int
}

// Writes yields the keys that the last Run has written, each once, with their final state.
func (s *workingSet) Writes(yield func(key string, row *Row) bool) {
	for _, it := range s.items {
		if it.size > 0 && !yield(it.key, &it.Row) {
			return
		}
	}
}

// Reads returns how often the reading commands of the last Run have found a key, and how often not.
func (s *workingSet) Reads() (hits, misses int) { return s.numHits, s.numMisses }

// HasAbsoluteExpiry reports whether a command has given an expiry time as a point in time.
func (s *workingSet) HasAbsoluteExpiry() bool { return s.hasAbsoluteExpiry }

func (s *workingSet) reset() {
	for _, it := range s.items {
		*it = item{}
	}
	if len(s.items) > 8*fewKeys {
		s.items = nil
	}
	keyspace, memory, items := s.keyspace, s.memory, s.items[:0]
	*s = workingSet{} // a literal with these fields would be built elsewhere and copied
	s.keyspace, s.memory, s.items = keyspace, memory, items
}

func (s *workingSet) fail(err error) {
	if s.failure == nil {
		s.failure = err
	}
}

// read returns the state of a key. In a batch that only reads, it is valid until the next call.
func (s *workingSet) read(key []byte) *item {
	it := s.item(key)
	if !it.isLoaded && it.size == 0 {
		it.Row = s.load(it)
		it.existed = it.Exists()
	}
	if s.countsReads && it.existed {
		s.numHits++
	} else if s.countsReads {
		s.numMisses++
	}
	s.mayBeLate = s.mayBeLate || it.Size() >= largeValueBytes
	return it
}

func (s *workingSet) load(it *item) Row {
	if s.failure != nil {
		return Row{}
	}
	row, err := s.keyspace.Load(it.key)
	if it.isLoaded = true; err != nil {
		s.fail(err)
	}
	row.ExpireAt(s.now)
	return row
}

// item returns the place for a key, without loading it.
func (s *workingSet) item(key []byte) *item {
	s.spend(keyWork + len(key)/BytesPerWork)
	if s.isReadOnly || s.failure != nil {
		// The key is not copied, so that a GET allocates nothing; see Keyspace.
		s.transient = item{key: unsafe.String(unsafe.SliceData(key), len(key))}
		return &s.transient
	}
	if it := s.index[string(key)]; it != nil {
		return it
	}
	for i := 0; s.index == nil && i < len(s.items); i++ {
		if s.items[i].key == string(key) {
			return s.items[i]
		}
	}
	return s.addItem(string(key))
}

func (s *workingSet) addItem(key string) *item {
	s.charge(usedKeyBytes + len(key))
	n := len(s.items)
	if n < cap(s.items) && s.items[:n+1][n] != nil {
		s.items = s.items[:n+1] // left by an earlier batch
	} else {
		s.items = append(s.items, &item{})
	}
	s.items[n].key = key
	if n == fewKeys {
		s.index = map[string]*item{}
	}
	for i := len(s.index); s.index != nil && i <= n; i++ {
		s.index[s.items[i].key] = s.items[i]
	}
	if n == maxUsedKeys {
		s.fail(limitError(fmt.Sprintf("a command, transaction or script that writes may use at most %d keys", maxUsedKeys)))
	}
	return s.items[n]
}

// version returns what WATCH compares, which is 0 for every key that does not exist.
func (s *workingSet) version(key []byte) uint64 {
	switch it := s.read(key); {
	case !it.Exists():
		return 0
	case it.size > 0: // an earlier batch of the group has written it
		return ^s.keyspace.Version(it.key)
	case it.IsUndecided:
		// The client gets only the newest sibling. Once they are all merged, its write would undo the others' changes.
		return s.keyspace.Version(it.key) + 1
	default:
		return s.keyspace.Version(it.key)
	}
}

func (s *workingSet) authorOf(it *item) value.Author {
	if !it.isLoaded { // it was overwritten without being read
		it.Handle = s.load(it).Handle
	}
	if !it.hasAuthor && s.failure == nil {
		it.author, it.hasAuthor = s.keyspace.Author(it.key, &it.Row), true
	}
	return it.author
}

// replace writes a value that does not depend on the previous one.
func (s *workingSet) replace(it *item, v value.Value) {
	it.Value, it.IsUndecided, it.HasNewExpiry, it.existed = v, false, true, true // v has its expiry time
	s.changed(it)
}

// set writes a string or a tombstone. A zero is special, because counting begins with it.
func (s *workingSet) set(it *item, v value.Value) {
	if string(v.Text()) == "0" && s.keyspace.Deletion() != value.LeaveTombstone {
		if !it.isLoaded && it.size == 0 {
			it.Row = s.load(it)
		}
		it.SetZero(s.authorOf(it))
		it.Expires = v.Expires
		v = it.Value
	}
	s.replace(it, v)
}

// remove deletes a key that has been read.
func (s *workingSet) remove(it *item) {
	var by value.Author
	if s.keyspace.Deletion() != value.LeaveTombstone && it.IsMergeable() {
		by = s.authorOf(it)
	}
	it.Delete(by)
	s.replace(it, it.Value)
}

// newString returns a string with the table's time to live.
func (s *workingSet) newString(text []byte) value.Value {
	v := value.NewString(text)
	v.Expires = s.defaultExpiry
	return v
}

// changed must be called after each change of a value.
func (s *workingSet) changed(it *item) {
	if !it.existed && it.Exists() && s.defaultExpiry != 0 {
		it.Expires, it.HasNewExpiry = s.defaultExpiry, true
	}
	it.existed = it.Exists()
	if it.size == 0 {
		s.numWritten++
	}
	size := keyOverheadBytes + len(it.key) + it.Size()
	s.writtenBytes, it.size = s.writtenBytes+size-it.size, size
	switch limit := s.keyspace.MaxWriteBytes(); {
	case s.failure != nil:
	case it.Size() > MaxValueBytes:
		s.fail(limitError(ErrLargeValue.Error()))
	case s.numWritten > kv.MaxBatch || s.writtenBytes > limit:
		s.fail(limitError(fmt.Sprintf("a command, transaction or script writes at most %d keys and %d MiB: split it", kv.MaxBatch, limit>>20)))
	case s.isLarge(it.Size()):
		s.fail(&LargeWriteError{Key: it.key, Bytes: it.Size()})
	default:
		s.chargeGrowth(&s.memory.writes, s.writtenBytes, writeCopies)
	}
}
