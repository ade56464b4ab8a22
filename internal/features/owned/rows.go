package owned

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

const (
	// MaxBytes limits the rows of one owner, in all tables together.
	MaxBytes = 64 << 20
	// rowBytes is what a row counts in addition to its key and value.
	rowBytes = 128
	// repairKeys and repairBytes limit one write of a repair or cleanup. The last row may exceed
	// the limit in bytes.
	repairKeys  = 1000
	repairBytes = 1 << 20
)

var (
	// errBusy means that another write of one of the keys has to finish first.
	errBusy = errors.New("another write of the key is in progress")
	errFull = reword.As(fmt.Sprintf("this node's rows in owned tables would exceed %d MiB: delete some, or use an ordinary table", MaxBytes>>20), kv.ErrValueTooLarge)
)

// Rows is what one owner wants one table to contain under its name. It is a pure state machine.
// Each write that [Rows.Begin] accepts or [Rows.BeginRepair] returns must be passed to
// [Rows.Finish].
type Rows struct {
	values map[string][]byte
	// busy has the keys with a write in progress, and the bytes that are reserved for each.
	busy map[string]int
	// bytes is the size of values plus the reservations.
	bytes int
	// compared is the version of the copy at the start of the last comparison, or nil if another
	// comparison is due whatever the version.
	compared any
	// differing has the keys that the last comparison found, and that have not been repaired yet.
	differing []string
}

// NewRows returns the rows of an owner that has just started.
func NewRows() *Rows { return &Rows{values: map[string][]byte{}, busy: map[string]int{}} }

// Begin starts a client's write, which may add at most room bytes.
func (r *Rows) Begin(w Write, room int) error {
	growth, total := make(map[string]int, len(w.Rows)), 0
	for _, row := range w.Rows {
		if r.isBusy(row.Key) {
			return errBusy
		}
		total -= growth[row.Key] // the last value of a repeated key wins
		if growth[row.Key] = 0; !w.IsDelete {
			growth[row.Key] = max(0, sizeOf(row.Key, row.Value)-r.size(row.Key))
		}
		total += growth[row.Key]
	}
	if total > room {
		return errFull
	}
	maps.Copy(r.busy, growth)
	r.bytes += total
	return nil
}

// Finish ends a write, given the error of [Store.Write]. The rows adopt it unless it was refused.
func (r *Rows) Finish(w Write, err error) {
	isKept := err == nil || errors.Is(err, kv.ErrNotAcknowledged)
	for _, row := range w.Rows {
		r.bytes -= r.busy[row.Key]
		delete(r.busy, row.Key)
		if !isKept {
			continue
		}
		r.bytes -= r.size(row.Key)
		if delete(r.values, row.Key); !w.IsDelete {
			r.values[strings.Clone(row.Key)] = bytes.Clone(row.Value)
		}
		r.bytes += r.size(row.Key)
	}
	r.compared = nil // the write may never reach the copy
}

// BeginCompare reports whether a copy with this version has to be compared. If so, the caller reads
// the copy and passes it to [Rows.Compare].
func (r *Rows) BeginCompare(version any) (isDue bool) {
	isDue = r.compared == nil || r.compared != version
	r.compared = version
	return isDue
}

// Copy is an owner's part of a table as the local copy has it.
type Copy map[string]copiedRow

type copiedRow struct {
	value []byte
	// isPlain is false for a row with siblings or an expiry time.
	isPlain bool
}

// Add adds an entry, and returns true so that it can be passed to [Store.Scan].
func (c Copy) Add(e kv.Entry) bool {
	c[e.Key] = copiedRow{value: e.Value, isPlain: len(e.Siblings) < 2 && e.Expires.IsZero()}
	return true
}

// Compare notes the keys to repair, given the copy and the error of reading it. The copy may be
// outdated by now. That causes only needless writes, since a repair takes its values from the rows.
func (r *Rows) Compare(c Copy, err error) {
	if r.differing = nil; err != nil {
		r.compared = nil
		return
	}
	for key, value := range r.values {
		if row := c[key]; !row.isPlain || !bytes.Equal(row.value, value) {
			r.differing = append(r.differing, key)
		}
	}
	numPuts := len(r.differing)
	for key := range c {
		if _, isWanted := r.values[key]; !isWanted {
			r.differing = append(r.differing, key)
		}
	}
	slices.Sort(r.differing[:numPuts])
	slices.Sort(r.differing[numPuts:])
}

// BeginRepair starts the next write of a repair, if there is one. It skips keys with a write in
// progress, whose end causes another comparison.
func (r *Rows) BeginRepair() (w Write, ok bool) {
	for size := 0; len(r.differing) > 0 && len(w.Rows) < repairKeys && size < repairBytes; r.differing = r.differing[1:] {
		key := r.differing[0]
		if r.isBusy(key) {
			continue
		}
		value, isWanted := r.values[key]
		if len(w.Rows) > 0 && w.IsDelete == isWanted {
			break
		}
		w.Rows, w.IsDelete = append(w.Rows, kv.KV{Key: key, Value: value}), !isWanted
		r.busy[key] = 0
		size += sizeOf(key, value)
	}
	return w, len(w.Rows) > 0
}

// Withdraw forgets all rows, so that the next repair deletes them. It adds them to the copy, which
// may lag behind the table. No write may be in progress.
func (r *Rows) Withdraw(c Copy) {
	for key := range r.values {
		c[key] = copiedRow{}
	}
	clear(r.values)
	r.bytes = 0
}

func (r *Rows) isBusy(key string) bool {
	_, is := r.busy[key]
	return is
}

func (r *Rows) size(key string) int {
	if value, ok := r.values[key]; ok {
		return sizeOf(key, value)
	}
	return 0
}

func sizeOf(key string, value []byte) int { return rowBytes + len(key) + len(value) }
