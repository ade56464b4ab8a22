package engine

// The edits of unresolved keys in backups. merge/saved.go has the overview.

import (
	"slices"

	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/model/archive"
)

// editOverhead is about the memory of a restored record without its values.
const editOverhead = 400

// restoredEdits converts the edits of an entry, whose versions have become the siblings.
func restoredEdits(e *archive.Entry, siblings []replica.Version) (edits []replica.RestoredEdit) {
	for i, saved := range e.Edits {
		edit := replica.RestoredEdit{
			Sibling: saved.Sibling, IsSibling: saved.Replaced == nil, IsForBase: saved.IsForBase, BaseIsPrevious: saved.BaseIsPrevious, Read: saved.Read,
		}
		if edit.IsSibling {
			edit.Version = siblings[saved.Sibling].ForMerge()
		} else {
			edit.Version = restoredVersion(*saved.Replaced).ForMerge()
		}
		if saved.IsExpiry {
			edit.Value.Kind = merge.Expired
		}
		switch {
		case saved.BaseIsPrevious:
			edit.Base = edits[i-1].Value
		case saved.Base != nil:
			edit.Base = restoredVersion(*saved.Base).ForMerge().Value
		default:
			edit.Base.Kind = merge.Unknown
		}
		merge.SetNotes(&edit.Version, merge.RestoredNotes(fieldstamp.Join(saved.Stamps, saved.Writers), merge.Role(saved.Role)))
		edits = append(edits, edit)
	}
	return edits
}

// reduceToLevel16 removes from an entry what the members of version 0.4.0 cannot read, or would merge to another result.
func reduceToLevel16(e *archive.Entry) {
	if slices.ContainsFunc(e.Edits, func(edit archive.Edit) bool { return edit.IsForBase }) {
		e.Edits = nil
	}
	e.Notes().Writers = nil
	for i := range e.Edits {
		e.Edits[i].Writers = nil
	}
}

// memoryOfEdits estimates what the edits of a key take once they are restored.
func memoryOfEdits(e *archive.Entry) int { return len(e.Edits)*editOverhead + e.EditBytes() }

// archivedEdits is the inverse of restoredEdits.
func archivedEdits(edits []merge.SavedEdit, siblings []merge.Version) (out []archive.Edit) {
	for _, e := range edits {
		notes := merge.NotesOf(e.Version)
		saved := archive.Edit{
			IsExpiry: e.Value.Kind == merge.Expired, IsForBase: e.IsForBase, BaseIsPrevious: e.BaseIsPrevious, Read: e.Read, Role: uint8(notes.Mark()),
		}
		saved.Stamps, saved.Writers = notes.Stamps().CutWriters()
		if e.IsSibling {
			saved.Sibling = slices.IndexFunc(siblings, func(v merge.Version) bool { return v.Dot == e.Dot })
		} else {
			saved.Replaced = new(archivedVersion(handlerVersion(e.Version)))
		}
		if !e.BaseIsPrevious && e.Base.Kind != merge.Unknown {
			saved.Base = new(archivedVersion(handlerVersion(merge.Version{Value: e.Base})))
		}
		out = append(out, saved)
	}
	return out
}
