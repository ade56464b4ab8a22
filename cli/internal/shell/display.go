package shell

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
)

// FillVersions writes numbered rows for the versions of a key.
func FillVersions(w *TableWriter, versions []kv.Version) {
	for i, v := range versions {
		FillVersion(w, fmt.Sprintf("version %d", i+1), v)
	}
}

// FillVersion writes the rows of one version.
func FillVersion(w *TableWriter, name string, v kv.Version) {
	w.Row(name, VersionCell(v))
	if mediaType := v.Content.MediaType(); mediaType != "" {
		w.Row("", "type "+Cell(mediaType))
	}
	if v.Time.Unix() > 0 { // strong tables record no write time, nor does the base of a late edit
		w.Row("", Written(v))
	}
	if !v.Expires.IsZero() {
		w.Row("", "expires "+v.Expires.Format(time.RFC3339Nano))
	}
}

// Written says when a version was written, and by whom.
func Written(v kv.Version) string {
	text := "written " + v.Time.Format(time.RFC3339Nano) + ByAuthor(v.Author)
	if v.Dot == (clock.Dot{}).String() { // the sides of a rebase were never stored as siblings
		return text
	}
	return text + ", " + v.Dot
}

// VersionCell formats the value of a version as a table cell.
func VersionCell(v kv.Version) string {
	if v.Deleted {
		return "(deleted)"
	}
	return ValueCell(v.Value, v.Content)
}

// ValueCell formats a value as a table cell, or its size and hash if a content table has omitted it.
func ValueCell(value []byte, c *kv.Content) string {
	if valueio.IsOmitted(value, c) {
		return fmt.Sprintf("(%d bytes, content %s)", c.Size, Printable(c.Hash))
	}
	return Cell(value)
}

// Outcome describes the outcome of a conflict in one line.
func Outcome(o kv.Outcome) string {
	line := string(o.State)
	if o.Verdict != "" {
		line += " (" + o.Verdict + ")"
	}
	if o.Value != nil {
		line += " " + Cell(o.Value)
	}
	if o.Reason != "" {
		line += ": " + ReasonCell(o.Reason)
	}
	return line
}

// Reason returns the reason of a failed conflict for people. WebAssembly names the trap of a panic after
// its instruction "unreachable", which would read like a fault of the network.
func Reason(reason string) string {
	details, isAbort := strings.CutPrefix(reason, "unreachable")
	switch {
	case isAbort && strings.HasPrefix(details, ": panic"):
		return strings.TrimPrefix(details, ": ")
	case isAbort && (details == "" || strings.HasPrefix(details, " (")):
		return "the handler panicked or aborted (WebAssembly's 'unreachable' instruction)" + details
	}
	return reason
}

// ReasonCell formats a [Reason] as a table cell. It is not truncated, because a crash's source line comes last.
func ReasonCell(reason string) string {
	text := Reason(reason)
	if IsUnambiguous(text) {
		return text
	}
	return strconv.Quote(text)
}

// StorageOf returns a table's storage, with the default filled in.
func StorageOf(o kv.TableOptions) kv.Storage { return cmp.Or(o.Storage, kv.InMemory) }

// StorageCell is a table's storage in a list, with the number of copies or shards if it has any.
func StorageCell(o kv.TableOptions) string {
	if kinds.Has(o, kinds.References) {
		return fmt.Sprintf("%s,copies=%d", kinds.StorageName(o.Storage), o.Copies)
	}
	if kinds.Has(o, kinds.KeyRanges) {
		return fmt.Sprintf("%s,shards=%d..%d", kinds.StorageName(o.Storage), o.Shards.Min, o.Shards.Max)
	}
	return kinds.StorageName(o.Storage)
}

// BoundCell formats a bound of a key range. It is a dash if the range is unbounded there.
func BoundCell(key string) string {
	switch key {
	case "":
		return "-"
	case "-":
		return `"-"`
	}
	return KeyWord(key)
}

// ShowRestored prints the result of a restore or an adoption.
func (sh *Shell) ShowRestored(c *cli.Context, out kv.Restored, mode kv.RestoreMode) error {
	return sh.Show(c, out, func(w *TableWriter) {
		w.Row("TABLE", "WRITTEN", "CONFLICTS", "EQUAL")
		for _, t := range out.Tables {
			w.Row(t.Name, t.Written, max(t.Conflicts, t.Beside), t.Equal) // a node of version 0.4.0 sends only Beside
			sh.noteRestored(t)
		}
		if mode == kv.RestoreMerge {
			sh.WarnOfAbsent(out.Unreached, "they get the restored keys when they return, and what they have written meanwhile is merged with those")
		} else if len(out.Unreached) > 0 {
			sh.Notef("kvnode: warning: not connected: %s. Until they return, they keep their eventual tables; what they write to a "+
				"replaced table meanwhile is later saved to a file, which 'kvnode cluster health' names", strings.Join(out.Unreached, ", "))
		}
	})
}

// noteRestored says what a restore has left out of a table, and whether it had to drop it first.
func (sh *Shell) noteRestored(t kv.RestoredTable) {
	if t.Expired > 0 {
		sh.Notef("skipped in %s: %s that had expired", t.Name, Plural(t.Expired, "key"))
	}
	if t.Erased > 0 {
		sh.Notef("skipped in %s: %s that the cluster has erased since the backup", t.Name, Plural(t.Erased, "key"))
	}
	if t.DroppedFirst {
		sh.Notef("%s was dropped before it was restored, because there was no room for both tables", t.Name)
	}
	if t.Kept > 0 {
		sh.Notef("skipped in %s: %s with a different value, which a three-way or strong table keeps", t.Name, Plural(t.Kept, "key"))
	}
}

// WarnFewVoters warns if strong tables cannot survive the loss of a voter.
func (sh *Shell) WarnFewVoters(voters []string) {
	switch len(voters) {
	case 1:
		sh.Notef("kvnode: warning: %s is the only voter: strong tables depend on that node and its disk; choose three with 'kvnode cluster voters NODE...'", Quoted(voters[0]))
	case 2:
		sh.Notef("kvnode: warning: %s and %s are the only voters: strong tables depend on both nodes and both disks", Quoted(voters[0]), Quoted(voters[1]))
	}
}

// AreStrings reports whether none of the versions is a counter, a hash or a set of a Redis table. Those
// cannot be merged in the form in which they are displayed.
func AreStrings(versions []kv.Version) bool {
	for _, v := range versions {
		if v.Type != "" && v.Type != kv.StringValue {
			return false
		}
	}
	return true
}

// Size rounds a number of bytes for people, as in "1.5 GiB".
func Size(bytes int64) string { return humanize.IBytes(uint64(max(bytes, 0))) }
