package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/input"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// batchEntries and batchBytes bound one request of an import. A larger entry goes alone: so it is no batch, whose size a table may bound.
	batchEntries = 1000
	batchBytes   = 4 << 20
	// maxEntryBytes bounds the JSON of one entry: no node takes more in one request.
	maxEntryBytes = 64 << 20
	// entriesField is where the document that GET /v1/tables/TABLE/entries answers has its entries.
	entriesField = "entries"
)

// putFrom stores the entries of a file of JSON, in batches.
func (sh *shell) putFrom(c *cli.Context, opts []rest.WriteOption) error {
	args, err := operandsBeside(c, "TABLE", "--from FILE")
	if err != nil {
		return err
	}
	source, err := sh.open(c)
	if err != nil {
		return err
	}
	return sh.stream(c, func(ctx context.Context, client *rest.Client) error {
		replaced := 0
		b := &batches{at: map[string]int{}, store: func(batch []kv.KV) error {
			ctx, cancel := within(ctx, c)
			defer cancel()
			written, err := client.Put(ctx, args[0], batch, opts...)
			for _, n := range written.Replaced {
				replaced += n
			}
			return err
		}}
		bar := sh.newImportCount(c, source)
		err := errors.Join(b.read(&metered{Reader: source, bar: bar}), source.Close())
		bar.end()
		sh.say("put %d entries into %s", b.done, args[0])
		if b.ended > 0 {
			sh.say("left out %d whose time to live is over by the clock of this machine", b.ended)
		}
		if b.isPage {
			sh.say("the file ends before the next page of a scan: without --limit an export has all entries")
		}
		if b.misspelt > 0 {
			sh.say(`line %d has a field that is passed over: a key ends by --ttl, or by "expires":"2030-01-31T12:00:00Z"`, b.misspelt)
		}
		if replaced > 0 {
			sh.say("replaced %d siblings: 'kvnode conflict ls --table %s' lists the conflicts that they were", replaced, args[0])
		}
		return err
	})
}

// newImportCount counts the bytes of an import, unless somebody types them.
func (sh *shell) newImportCount(c *cli.Context, source io.Reader) *count {
	if c.String("from") == "-" {
		source = sh.stdin
	}
	if isTerminal(source) {
		return startCount(nil, 0, nil)
	}
	size, _ := sizeOf(source)
	return sh.newByteCount("importing", size)
}

// open opens the file of --from.
func (sh *shell) open(c *cli.Context) (io.ReadCloser, error) {
	name := c.String("from")
	if name == "-" {
		return io.NopCloser(interruptible(c.Context, sh.stdin)), nil
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, fmt.Errorf("--from: %w", err)
	}
	return file, nil
}

// batches gathers entries and stores many at once.
type batches struct {
	store func([]kv.KV) error
	// batch are the entries to store, and at their places by key: of those with one key the last counts. They are gathered from so many entries, of size
	// bytes, that begin in the lines first to last.
	batch                       []kv.KV
	at                          map[string]int
	gathered, size, first, last int
	// done counts the entries that are stored, ended those that would only remove what is there. misspelt is the first line that seems to name an end.
	done, ended, misspelt int
	// isPage says that the last line has named a next page.
	isPage bool
}

// read stores the entries of a text. One that is wrong ends it; those before it are stored.
func (b *batches) read(source io.Reader) error {
	for v, err := range input.Values(source, entriesField, maxEntryBytes) {
		var item imported
		if err == nil {
			item, err = parseEntry(v)
		}
		switch {
		case errors.Is(err, context.Canceled):
			return err
		case err != nil:
			return errors.Join(b.bad(err), b.flush())
		}
		if err := b.add(item, v); err != nil {
			return err
		}
	}
	return b.flush()
}

// bad is the mistake in a file, or why it cannot be read.
func (b *batches) bad(err error) error {
	if unread, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("--from: %w", unread)
	}
	message := err.Error()
	if b.done+b.gathered == 0 {
		message += `; --from reads entries like {"key":"k","value":"v"}, one after the other or in an array`
	}
	return &fileError{message}
}

func (b *batches) add(item imported, v input.Value) error {
	if b.isPage = item.endsPage; item.endsPage || item.isAbsent {
		return nil
	}
	if item.isMisspelt && b.misspelt == 0 {
		b.misspelt = v.Line
	}
	if item.hasEnded(time.Now()) {
		b.ended++
		return nil
	}
	if b.size+len(v.Raw) > batchBytes {
		if err := b.flush(); err != nil {
			return err
		}
	}
	if b.gathered == 0 {
		b.first = v.Line
	}
	if at, again := b.at[item.Key]; again {
		b.batch[at] = item.KV
	} else {
		b.at[item.Key] = len(b.batch)
		b.batch = append(b.batch, item.KV)
	}
	b.gathered, b.size, b.last = b.gathered+1, b.size+len(v.Raw), v.Line
	if b.gathered == batchEntries || b.size >= batchBytes {
		return b.flush()
	}
	return nil
}

func (b *batches) flush() error {
	if b.gathered == 0 {
		return nil
	}
	if err := b.store(b.batch); err != nil {
		return fmt.Errorf("put %s: %w", b.lines(), err)
	}
	b.done += b.gathered
	b.gathered, b.size, b.batch = 0, 0, b.batch[:0]
	clear(b.at)
	return nil
}

// lines says where the entries of the batch begin.
func (b *batches) lines() string {
	if b.first == b.last {
		return fmt.Sprintf("line %d", b.first)
	}
	return fmt.Sprintf("lines %d to %d", b.first, b.last)
}

// parseEntry decodes an entry. Its error is an *input.Error.
func parseEntry(v input.Value) (imported, error) {
	if v.Raw[0] != '{' {
		return imported{}, &input.Error{Line: v.Line, Err: fmt.Errorf("%s is no entry", cut(string(v.Raw)))}
	}
	var entry importedJSON
	err := json.Unmarshal(v.Raw, &entry)
	if wrong, ok := errors.AsType[*time.ParseError](err); ok {
		err = fmt.Errorf("%s is no moment such as 2030-01-31T12:00:00Z", quoted(wrong.Value))
	} else if err != nil && strings.HasPrefix(err.Error(), "Time.UnmarshalJSON") { // it has no type
		err = errors.New(`a moment is a string, as in "expires":"2030-01-31T12:00:00Z"; --ttl gives a time from now`)
	}
	if err != nil {
		return imported{}, &input.Error{Line: v.Line, Err: errors.New(withoutCode(err))}
	}
	item, err := entry.imported()
	if err != nil {
		err = &input.Error{Line: v.Line, Err: errors.New(withoutCode(err))}
	}
	return item, err
}

// withoutCode is the text of an error without what a node would call it.
func withoutCode(err error) string {
	return strings.TrimPrefix(err.Error(), rest.ErrBadRequest.Error()+": ")
}
