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
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/input"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// batchEntries and batchBytes limit one request of an import. A larger entry is sent alone, so
	// that a table's limit on the size of batches does not apply to it.
	batchEntries = 1000
	batchBytes   = 4 << 20
	// concurrentTTLs limits the concurrent requests for a batch whose rows have different TTLs.
	concurrentTTLs = 16
)

// putFrom implements 'put --from'.
func (sh *commands) putFrom(c *cli.Context, opts []rest.WriteOption) error {
	args, err := shell.OperandsWithFlag(c, "TABLE", "--from FILE")
	if err != nil {
		return err
	}
	if c.IsSet("content-type") {
		return shell.Usagef("--content-type is for one value: omit it, or run 'kvnode put TABLE KEY - < FILE' with it")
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
			isBag:  sync.OnceValues(func() (bool, error) { return sender.isBag(ctx) }),

			hasKeyColumn:    layout.peer == nil,
			needsUniqueKeys: (c.Bool("records") || layout.peer != nil) && !c.Bool("repeated-keys"),
			keyPrefix:       c.String("key-prefix"),
			reportRefusal:   sh.refusalReporter(c),
		}
		bar := sh.newImportCounter(c, source)
		entries := layout.entries(&shell.CountingReader{Reader: source, Bar: bar})
		if sh.mayReadAhead(c, source, layout) {
			entries = layout.readAhead(entries)
		}
		err := errors.Join(b.read(entries), source.Close())
		bar.Stop()
		sh.Notef("%s", b.summary(args[0]))
		layout.printPeerNotes()
		sh.noteExpiredRows(b)
		if b.needsUniqueKeys && b.stored.isIncomplete {
			sh.Notef("only the first %d keys were checked for duplicates: if a later key was repeated, its last record was stored", b.stored.limit)
		}
		if b.isPage {
			sh.Notef("the file is only one page of a scan: export without --limit to get all entries")
		}
		if replaced := sender.replaced.Load(); replaced > 0 {
			sh.Notef("replaced %d siblings: 'kvnode conflict ls --table %s' lists their conflicts", replaced, args[0])
		}
		return cmp.Or(err, b.errOfRefusals())
	})
}

// refusalReporter returns nil without --keep-going.
func (sh *commands) refusalReporter(c *cli.Context) func(line int, err error) {
	if !c.Bool("keep-going") {
		return nil
	}
	return func(line int, err error) { sh.Notef("refused line %d: %s", line, err) }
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

// newImportCounter shows how many bytes have been imported, unless they are typed on a terminal.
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

// mayReadAhead reports whether the source of an import never waits for a writer. The notes on another database's export
// would count the rows that were only parsed.
func (sh *commands) mayReadAhead(c *cli.Context, source io.Reader, l *layout) bool {
	if c.String("from") == "-" {
		source = sh.Stdin
	}
	_, isFile := shell.SizeOf(source)
	return isFile && l.peer == nil
}

// open opens the file given by --from.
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

// batcher groups the entries of an import into batches. The last row for a key wins. If that row
// has already expired, it cancels the earlier rows, even those that an earlier batch has stored.
//
// In a bag, each row adds its values instead, and an expired row is only skipped.
type batcher struct {
	// store writes entries that share a TTL, which is zero if they have none. It is called
	// concurrently.
	store func(batch []kv.KV, ttl time.Duration) error
	// remove deletes keys that were stored earlier in this import and whose last row has expired.
	remove func(keys []string) error
	// isBag is asked only when a key repeats, since it costs a request. Nil means false.
	isBag  func() (bool, error)
	stored storedKeys
	// needsUniqueKeys makes a repeated key an error. Among records, it is more likely a sign of the wrong
	// key column than a correction.
	needsUniqueKeys bool
	// hasKeyColumn says that the user can choose other keys.
	hasKeyColumn bool
	// keyPrefix is put before each key of the file.
	keyPrefix string
	// reportRefusal is told of each entry that the table refuses. If it is nil, such an entry stops the import.
	reportRefusal func(line int, err error)
	// numRefused counts the reported entries, and firstRefusal is the error of the first.
	numRefused   int
	firstRefusal error
	// batch has the pending entries, one per key unless the table is a bag, and the map at gives the
	// index of each key's last entry in it. The other fields describe the rows that went into the
	// batch: gathered is their number, size their total bytes, and first and last their range of lines.
	batch                       []importEntry
	at                          map[string]int
	gathered, size, first, last int
	// toStore is reused for the unexpired entries of each batch.
	toStore []importEntry
	// live counts the gathered rows that have not expired, and done the rows stored so far. perhapsDone counts
	// those of the failed requests that may have been applied.
	live, done, perhapsDone int
	outcomes                outcomes
	// expired counts the rows that were skipped because they had expired. cancelling counts those
	// among them that repeat an earlier key of the file. unchecked counts those for which this is
	// unknown, because the set of stored keys was full.
	expired, cancelling, unchecked int
	// isPage is set if the last line was the cursor of a next page.
	isPage bool
}

// read stores all entries. It stops at the first error in the file, after storing the entries
// before it.
func (b *batcher) read(entries iter.Seq2[importEntry, error]) error {
	for item, err := range entries {
		switch {
		case errors.Is(err, context.Canceled):
			return err
		case err != nil:
			return errors.Join(badImport(err), b.flush())
		}
		if item.Key != "" { // an empty key is a mistake in the file, which the prefix must not hide
			item.Key = b.keyPrefix + item.Key
		}
		badSize := item.checkSizes()
		if badSize != nil && b.reportRefusal != nil {
			b.noteRefusal(item.line, badSize)
			continue
		}
		if err := cmp.Or(badSize, b.checkUnique(item.Key)); err != nil {
			return errors.Join(&input.Error{Line: item.line, Err: err}, b.flush())
		}
		if err := b.add(item); err != nil {
			return err
		}
	}
	return b.flush()
}

func (b *batcher) checkUnique(key string) error {
	if _, isGathered := b.at[key]; !b.needsUniqueKeys || !isGathered && !b.stored.has(key) {
		return nil
	}
	advice := "give it another ID"
	if b.hasKeyColumn {
		advice = "choose a unique --key-column"
	}
	return &shell.FileError{Message: fmt.Sprintf("an earlier record has the key %s too: %s, or add --repeated-keys to let the last win", shell.Quoted(key), advice)}
}

// badImport wraps an I/O error or a syntax error in the file.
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
	item.isExpired = item.hasExpired(time.Now())
	if _, isRepeated := b.at[item.Key]; b.isBag != nil && (isRepeated || item.isExpired && b.done > 0) {
		switch isBag, err := b.isBag(); {
		case err != nil:
			return fmt.Errorf("put line %d: %w", item.line, err)
		case isBag:
			return b.addToBag(item)
		}
	}
	return b.addToSet(item)
}

// addToBag adds a row without replacing the earlier rows of its key. Rows with different TTLs are
// sent concurrently, so a key's rows must not share a batch then: the last row sets the expiry.
func (b *batcher) addToBag(item importEntry) error {
	if item.isExpired {
		b.expired++
		return nil
	}
	if b.size+item.size > batchBytes || b.batch[b.at[item.Key]].ttl != item.ttl {
		if err := b.flush(); err != nil {
			return err
		}
	}
	delete(b.at, item.Key)
	return b.gather(item)
}

// addToSet adds a row that replaces or cancels the earlier rows of its key.
func (b *batcher) addToSet(item importEntry) error {
	if item.isExpired {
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

// gather adds a row to the batch, replacing any earlier row with the same key, and flushes a full
// batch.
func (b *batcher) gather(item importEntry) error {
	if !item.isExpired {
		b.live++
	}
	if b.gathered == 0 {
		b.first = item.line
	}
	if at, again := b.at[item.Key]; again {
		item.numReplaced = b.batch[at].numLiveRows()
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

// noteExpired counts an expired row, and reports whether it cancels an earlier row of this import.
// Only then may its key be deleted: an import never deletes a key that it has not written.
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
	live := slices.DeleteFunc(append(b.toStore[:0], b.batch...), func(item importEntry) bool { return item.isExpired })
	b.toStore = live
	b.outcomes = outcomes{}
	if err := b.storeInParts(live, lineRange(b.first, b.last)); err != nil {
		b.done += b.outcomes.count(live, isStored)
		b.perhapsDone = b.outcomes.count(live, perhapsStored)
		return err
	}
	b.done += b.live
	if err := b.removeCancelled(); err != nil {
		return fmt.Errorf("delete the keys that have expired in %s: %w", lineRange(b.first, b.last), err)
	}
	clear(b.batch)
	b.gathered, b.live, b.size, b.batch = 0, 0, 0, b.batch[:0]
	clear(b.at)
	return nil
}

// removeCancelled deletes the keys that an earlier batch stored and this batch cancels. It adds the
// batch's unexpired keys to b.stored.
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

// storeInParts stores entries, whose range of lines is given for errors.
//
// A node may refuse a batch because it is too large, for its memory or with its index rows, or because
// of one entry. Both halves are then stored separately, so the second case ends at that entry's line,
// with all earlier ones stored.
func (b *batcher) storeInParts(items []importEntry, lines string) error {
	err := b.storeByTTL(items)
	switch {
	case err == nil:
		return nil
	case !slices.ContainsFunc([]error{kv.ErrTxnTooLarge, rest.ErrRequestTooLarge, kv.ErrDuplicate, kv.ErrValueTooLarge, kv.ErrInvalidValue},
		func(refusal error) bool { return errors.Is(err, refusal) }):
		return fmt.Errorf("put %s: %w", lines, err)
	case len(items) == 1:
		return b.handleRefusal(items[0], err)
	}
	slices.SortStableFunc(items, func(x, y importEntry) int { return cmp.Compare(x.line, y.line) })
	for half := range slices.Chunk(items, (len(items)+1)/2) {
		if err := b.storeInParts(half, lineRange(half[0].line, half[len(half)-1].line)); err != nil {
			return err
		}
	}
	return nil
}

// handleRefusal returns the error with which a refused entry stops the import, or nil if the import continues.
func (b *batcher) handleRefusal(item importEntry, err error) error {
	if b.reportRefusal == nil {
		return &shell.KeyError{
			Step: fmt.Sprintf("put line %d", item.line), Err: err,
			Hint: "correct it and import again, or add --keep-going to list all refused entries and store the others",
		}
	}
	if item.numReplaced > 0 {
		err = fmt.Errorf("%w (it replaces %s of that key)", err, shell.Plural(item.numReplaced, "earlier row"))
	}
	b.noteRefusal(item.line, err)
	b.live -= item.numLiveRows()
	// The import has not written this key, so a later row that has expired must not delete it.
	b.batch = slices.DeleteFunc(b.batch, func(other importEntry) bool { return other.Key == item.Key })
	return nil
}

func (b *batcher) noteRefusal(line int, err error) {
	b.reportRefusal(line, err)
	b.numRefused++
	b.firstRefusal = cmp.Or(b.firstRefusal, err)
}

// errOfRefusals fails an import that has continued after refusals, with the code of the first.
func (b *batcher) errOfRefusals() error {
	if b.numRefused == 0 {
		return nil
	}
	return &shell.KeyError{
		Step: "import", Err: reword.As(fmt.Sprintf("the table has refused %d of the entries", b.numRefused), b.firstRefusal),
		Hint: "correct them and import again",
	}
}

// storeByTTL sends one request per distinct TTL, since a request carries only one. Converting TTLs
// to expiry times instead would make them depend on this machine's clock.
func (b *batcher) storeByTTL(items []importEntry) error {
	if len(items) > 0 && !slices.ContainsFunc(items, func(item importEntry) bool { return item.ttl != items[0].ttl }) {
		return b.storeGroup(items, items[0].ttl)
	}
	groups := map[time.Duration][]importEntry{}
	for _, item := range items {
		groups[item.ttl] = append(groups[item.ttl], item)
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
			if err := b.storeGroup(group, ttl); err != nil {
				failure.CompareAndSwap(nil, &err)
			}
			<-slots
		})
	}
	requests.Wait()
	return *cmp.Or(failure.Load(), new(error))
}

// storeGroup sends one request, and notes its outcome.
func (b *batcher) storeGroup(items []importEntry, ttl time.Duration) error {
	batch := make([]kv.KV, len(items))
	for i, item := range items {
		batch[i] = item.KV
	}
	err := b.store(batch, ttl)
	b.outcomes.note(items, err)
	return err
}

// lineRange describes a range of lines for an error message.
func lineRange(first, last int) string {
	if first == last {
		return fmt.Sprintf("line %d", first)
	}
	return fmt.Sprintf("lines %d to %d", first, last)
}

// maxRememberedKeys limits storedKeys to about 40 MB.
const maxRememberedKeys = 1_000_000

// storedKeys is a bounded set of hashes of the keys that an import has stored. The zero value
// remembers nothing.
type storedKeys struct {
	limit  int
	hashes map[keyHash]struct{}
	// isIncomplete is set once a key has been left out because the set was full.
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
