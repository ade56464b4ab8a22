package data

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/input"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// batchEntries and batchBytes bound one request of an import. A larger entry goes alone: so it is no batch, whose size a table may bound.
	batchEntries = 1000
	batchBytes   = 4 << 20
	// concurrentTTLs is how many requests are under way for a batch whose rows have different times to live.
	concurrentTTLs = 16
)

// putFrom stores the entries of a file, in batches.
func (sh *commands) putFrom(c *cli.Context, opts []rest.WriteOption) error {
	args, err := shell.OperandsWithFlag(c, "TABLE", "--from FILE")
	if err != nil {
		return err
	}
	layout, err := sh.layoutOf(c)
	if err != nil {
		return err
	}
	source, err := sh.open(c)
	if err != nil {
		return err
	}
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		sender := &batchSender{command: c, client: client, table: args[0], opts: opts}
		b := &batcher{
			at: map[string]int{}, stored: newStoredKeys(maxRememberedKeys),
			store:  func(batch []kv.KV, ttl time.Duration) error { return sender.put(ctx, batch, ttl) },
			remove: func(keys []string) error { return sender.remove(ctx, keys) },
		}
		bar := sh.newImportCounter(c, source)
		err := errors.Join(b.read(layout.entries(&shell.CountingReader{Reader: source, Bar: bar})), source.Close())
		bar.Stop()
		sh.Notef("put %d entries into %s", b.done, args[0])
		sh.noteExpiredRows(b)
		if b.isPage {
			sh.Notef("the file is only one page of a scan: export without --limit to get all entries")
		}
		if replaced := sender.replaced.Load(); replaced > 0 {
			sh.Notef("replaced %d siblings: 'kvnode conflict ls --table %s' lists their conflicts", replaced, args[0])
		}
		return err
	})
}

func (sh *commands) noteExpiredRows(b *batcher) {
	if b.expired > 0 {
		sh.Notef("skipped %d that had already expired according to this machine's clock", b.expired)
	}
	if b.cancelling > 0 {
		sh.Notef("%d of those had the same key as an earlier row, which was discarded too", b.cancelling)
	}
	if b.unchecked > 0 {
		sh.Notef("%d of those came after the first %d keys: if one repeats a later key, the earlier row is kept", b.unchecked, b.stored.limit)
	}
}

// newImportCounter counts the bytes of an import, unless somebody types them.
func (sh *commands) newImportCounter(c *cli.Context, source io.Reader) *shell.Counter {
	if c.String("from") == "-" {
		source = sh.Stdin
	}
	if shell.IsTerminal(source) {
		return shell.StartCounter(nil, 0, nil)
	}
	size, _ := shell.SizeOf(source)
	return sh.NewByteCounter("importing", size)
}

// open opens the file of --from.
func (sh *commands) open(c *cli.Context) (io.ReadCloser, error) {
	name := c.String("from")
	if name == "-" {
		return io.NopCloser(shell.Interruptible(c.Context, sh.Stdin)), nil
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, fmt.Errorf("--from: %w", err)
	}
	return file, nil
}

// batcher gathers entries and stores many at once.
type batcher struct {
	// store gets a ttl of zero for entries without their own. It is called concurrently.
	store func(batch []kv.KV, ttl time.Duration) error
	// remove deletes keys among stored whose last row has expired.
	remove func(keys []string) error
	stored storedKeys
	// batch are the entries to store, and at their places by key: of those with one key the last counts. They are gathered from so many entries, of size
	// bytes, that begin in the lines first to last.
	batch                       []importEntry
	at                          map[string]int
	gathered, size, first, last int
	// live counts the gathered entries that have not expired, and done those that are stored.
	live, done int
	// expired counts the entries that are left out. Of these, cancelling ones repeat a key of the file, and unchecked ones may.
	expired, cancelling, unchecked int
	// isPage says that the last line has named a next page.
	isPage bool
}

// read stores entries. A mistake in the file ends it; the entries before it are stored.
func (b *batcher) read(entries iter.Seq2[importEntry, error]) error {
	for item, err := range entries {
		switch {
		case errors.Is(err, context.Canceled):
			return err
		case err != nil:
			return errors.Join(badImport(err), b.flush())
		}
		if err := item.checkSizes(); err != nil {
			return errors.Join(&input.Error{Line: item.line, Err: err}, b.flush())
		}
		if err := b.add(item); err != nil {
			return err
		}
	}
	return b.flush()
}

// badImport is the mistake in a file, or why it cannot be read.
func badImport(err error) error {
	if unread, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("--from: %w", unread)
	}
	return &shell.FileError{Message: err.Error()}
}

func (b *batcher) add(item importEntry) error {
	if b.isPage = item.endsPage; item.endsPage || item.isAbsent {
		return nil
	}
	if item.isExpired = item.hasExpired(time.Now()); item.isExpired {
		if !b.noteExpired(item.Key) {
			return nil
		}
		item.KV, item.size = kv.KV{Key: item.Key}, len(item.Key)
	}
	if _, isGathered := b.at[item.Key]; b.size+item.size > batchBytes && (!item.isExpired || !isGathered) {
		if err := b.flush(); err != nil {
			return err
		}
	}
	return b.gather(item)
}

// gather puts a row into the batch, in place of an earlier one of its key, and sends a batch that is full.
func (b *batcher) gather(item importEntry) error {
	if !item.isExpired {
		b.live++
	}
	if b.gathered == 0 {
		b.first = item.line
	}
	if at, again := b.at[item.Key]; again {
		b.batch[at] = item
	} else {
		b.at[item.Key] = len(b.batch)
		b.batch = append(b.batch, item)
	}
	b.gathered, b.size, b.last = b.gathered+1, b.size+item.size, item.line
	if b.gathered == batchEntries || b.size >= batchBytes {
		return b.flush()
	}
	return nil
}

// noteExpired counts an expired row, and reports whether it cancels an earlier one. It never touches a key that only others have written.
func (b *batcher) noteExpired(key string) bool {
	_, isGathered := b.at[key]
	isStored := b.stored.has(key)
	b.expired++
	if !isStored && b.stored.isIncomplete {
		b.unchecked++
	}
	if isGathered || isStored {
		b.cancelling++
	}
	return isGathered || isStored
}

func (b *batcher) flush() error {
	if b.gathered == 0 {
		return nil
	}
	if err := b.storeByTTL(); err != nil {
		return fmt.Errorf("put %s: %w", b.lines(), err)
	}
	b.done += b.live
	if err := b.removeCancelled(); err != nil {
		return fmt.Errorf("delete the keys that have expired in %s: %w", b.lines(), err)
	}
	clear(b.batch)
	b.gathered, b.live, b.size, b.batch = 0, 0, 0, b.batch[:0]
	clear(b.at)
	return nil
}

// removeCancelled deletes what earlier batches have stored for the expired keys of this one, and remembers its other keys.
func (b *batcher) removeCancelled() error {
	var cancelled []string
	for _, item := range b.batch {
		if !item.isExpired {
			b.stored.add(item.Key)
		} else if b.stored.has(item.Key) {
			cancelled = append(cancelled, item.Key)
		}
	}
	if len(cancelled) == 0 {
		return nil
	}
	return b.remove(cancelled)
}

// storeByTTL sends a request for each time to live in the batch, since a request has only one. Turning them into
// expiry times instead would make them depend on the clock of this machine.
func (b *batcher) storeByTTL() error {
	groups := map[time.Duration][]kv.KV{}
	for _, item := range b.batch {
		if !item.isExpired {
			groups[item.ttl] = append(groups[item.ttl], item.KV)
		}
	}
	var (
		requests sync.WaitGroup
		failure  atomic.Pointer[error]
	)
	slots := make(chan struct{}, concurrentTTLs)
	for ttl, group := range groups {
		if slots <- struct{}{}; failure.Load() != nil {
			break
		}
		requests.Go(func() {
			if err := b.store(group, ttl); err != nil {
				failure.CompareAndSwap(nil, &err)
			}
			<-slots
		})
	}
	requests.Wait()
	return *cmp.Or(failure.Load(), new(error))
}

// lines says where the entries of the batch begin.
func (b *batcher) lines() string {
	if b.first == b.last {
		return fmt.Sprintf("line %d", b.first)
	}
	return fmt.Sprintf("lines %d to %d", b.first, b.last)
}

// maxRememberedKeys bounds the keys that an import remembers, to some 40 MB.
const maxRememberedKeys = 1_000_000

// storedKeys are the first keys that an import has stored, as hashes. The zero value remembers none.
type storedKeys struct {
	limit  int
	hashes map[keyHash]struct{}
	// isIncomplete says that a key has not fitted.
	isIncomplete bool
}

type keyHash [16]byte

func newStoredKeys(limit int) storedKeys {
	return storedKeys{limit: limit, hashes: map[keyHash]struct{}{}}
}

func hashKey(key string) keyHash {
	sum := sha256.Sum256([]byte(key))
	return keyHash(sum[:])
}

func (s *storedKeys) add(key string) {
	if len(s.hashes) < s.limit {
		s.hashes[hashKey(key)] = struct{}{}
	} else if !s.isIncomplete {
		s.isIncomplete = !s.has(key)
	}
}

func (s *storedKeys) has(key string) bool {
	_, ok := s.hashes[hashKey(key)]
	return ok
}
