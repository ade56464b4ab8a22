package conflict

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/overlap"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// maxExcerptLines bounds the lines that are printed of one side of an overlap.
const maxExcerptLines = 20

// fillOverlaps lists the places of a conflict, and what each side had there.
func fillOverlaps(w *shell.TableWriter, f kv.Conflict) {
	if f.NumOverlaps == 0 {
		return
	}
	if w.Row("overlaps", placesOf(f)); f.EarlierOverlaps {
		w.Row("", "reported by an earlier handler or configuration")
	}
	for i, o := range f.Details {
		title := shell.Place(o.Place)
		if f.NumCalls > 1 {
			title += fmt.Sprintf(" in call %d", o.Call)
		}
		w.Row(fmt.Sprintf("overlap %d", i+1), title)
		fillExcerpt(w, "base", o, o.Base)
		for n, side := range o.Sides {
			fillExcerpt(w, fmt.Sprintf("side %d", n+1), o, side)
			w.Row("", writerOf(side))
		}
		fillExcerpt(w, "result", o, o.Result)
	}
}

// placesOf formats the places of a conflict's overlaps.
func placesOf(f kv.Conflict) string {
	places := shell.Places(f.Overlaps, f.NumOverlaps)
	if f.Discarded {
		return places + " (discarded)"
	}
	return places
}

func fillExcerpt(w *shell.TableWriter, name string, o kv.Overlap, x kv.Excerpt) {
	switch name = "  " + name; {
	case x.Deleted:
		w.Row(name, "(deleted)")
		return
	case x.Absent:
		w.Row(name, "(nothing)")
		return
	}
	lines := bytes.Split(bytes.TrimSuffix(x.Value, []byte("\n")), []byte("\n"))
	for _, line := range lines[:min(len(lines), maxExcerptLines)] {
		if len(line) <= shell.MaxCell && shell.IsPlain(string(line)) && json.Valid(line) && !isLine(o.Place) {
			w.Row(name, string(line)) // a JSON string has its own quotes
		} else {
			w.Row(name, shell.Cell(line))
		}
		name = ""
	}
	if len(lines) > maxExcerptLines || x.Cut {
		w.Row("", "(and more)")
	}
	if x.At != o.Place {
		w.Row("", "at "+shell.Place(x.At))
	}
}

func isLine(place string) bool { return place != "" && place[0] != '/' }

func writerOf(x kv.Excerpt) string {
	if x.Merged {
		return "merged from earlier edits"
	}
	return shell.Written(x.Version)
}

// noteOverlaps says where to find what the table of a conflict leaves out.
func (sh *commands) noteOverlaps(f kv.Conflict) {
	if f.Discarded {
		sh.noteDiscarded(f)
		return
	}
	var notes []string
	isLong := func(x kv.Excerpt) bool {
		return len(x.Value) > shell.MaxCell || bytes.Count(x.Value, []byte("\n")) > maxExcerptLines
	}
	if len(f.Details) < f.NumOverlaps || f.NumOverlaps > 0 && f.NumCalls > len(f.Calls) || hasSide(f.Details, isLong) {
		notes = append(notes, "some discarded changes are not shown: --output json has all versions and edits in full")
	}
	if f.MergedAt != "" {
		notes = append(notes, "this node did not run the merge: node "+shell.Printable(f.MergedAt)+" has the calls of the handler and all edits")
	}
	if len(notes) > 0 {
		sh.Notef("%s", strings.Join(notes, "; "))
	}
}

// noteProse names the rule that would have merged the long strings at a conflict's overlaps.
func (sh *commands) noteProse(ctx context.Context, client *rest.Client, f kv.Conflict) {
	if len(f.Details) == 0 {
		return
	}
	t, _ := client.Table(ctx, f.Table) // only for a note; the rules may have changed since the conflict
	advice := overlap.AdviseProse(f, f.Details, t.Active)
	if advice == nil {
		return
	}
	sh.Notef("kvnode: note: by default, one side's string wins whole; to merge text that people type, set the rule prose at %s",
		shell.Places(advice.Paths, len(advice.Paths)))
	sh.Notef("  next: kvnode table alter %s --handler-config %s", t.Name, shell.QuoteArg(shell.EscapeJSON(advice.Config)))
}

// noteDiscarded says how to get back what a write has discarded.
func (sh *commands) noteDiscarded(f kv.Conflict) {
	where := "--output json has them whole"
	if len(f.Versions) == 0 && f.MergedAt != "" {
		where = "node " + shell.Printable(f.MergedAt) + " has them"
	}
	sh.Notef("a write has replaced these versions although they were not merged: %s; to bring a change back, edit the key again", where)
}

func hasSide(details []kv.Overlap, is func(kv.Excerpt) bool) bool {
	return slices.ContainsFunc(details, func(o kv.Overlap) bool { return slices.ContainsFunc(o.Sides, is) })
}
