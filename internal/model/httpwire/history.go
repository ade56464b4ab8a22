package httpwire

import (
	"cmp"

	"github.com/kvnode/kvnode/internal/model/difference"
	"github.com/kvnode/kvnode/kv"
)

// RevisionJSON is a kv.Revision in JSON.
type RevisionJSON struct {
	kv.Edit
	ValueJSON

	Base       *text  `json:"base,omitempty"`
	BaseBase64 []byte `json:"base_base64,omitempty"`
	// Version is present only if it was asked for, and the key had a value.
	Version       *text  `json:"version,omitempty"`
	VersionBase64 []byte `json:"version_base64,omitempty"`
	// Changes is empty if the base is not known.
	Changes []difference.Change `json:"changes,omitempty"`
}

// NewRevisionJSON encodes a revision.
func NewRevisionJSON(r kv.Revision) RevisionJSON {
	j := RevisionJSON{Edit: r.Edit}
	j.Value, j.ValueBase64 = splitBytes(r.Value)
	j.Base, j.BaseBase64 = splitBytes(r.Base)
	if r.Base != nil || r.Kind == kv.EditCreate {
		j.Changes = difference.Between(r.Base, r.Value)
	}
	return j
}

// WithVersion adds the result of kv.VersionStore.Version.
func (j RevisionJSON) WithVersion(version []byte) RevisionJSON {
	j.Version, j.VersionBase64 = splitBytes(version)
	return j
}

// VersionBytes is the inverse of WithVersion.
func (j RevisionJSON) VersionBytes() ([]byte, error) {
	return joinBytes("version", j.Version, j.VersionBase64)
}

// ChangedJSON is the result of going back, and of restoring an edit.
type ChangedJSON struct {
	Changed bool `json:"changed"`
}

// Revision converts j to a kv.Revision.
func (j RevisionJSON) Revision() (kv.Revision, error) {
	base, baseErr := joinBytes("base", j.Base, j.BaseBase64)
	value, valueErr := joinBytes("value", j.Value, j.ValueBase64)
	return kv.Revision{Edit: j.Edit, Base: base, Value: value}, cmp.Or(baseErr, valueErr)
}

// EditFeedJSON is a kv.EditFeedPage in JSON.
type EditFeedJSON struct {
	Edits []FeedEditJSON `json:"edits"`
	Next  string         `json:"next"`
	More  bool           `json:"more"`
	Gap   bool           `json:"gap"`
}

// FeedEditJSON is a kv.FeedEdit in JSON.
type FeedEditJSON struct {
	KeyJSON
	RevisionJSON

	Ahead bool `json:"ahead,omitempty"`
}

// NewFeedEditJSON encodes an edit of a feed.
func NewFeedEditJSON(e *kv.FeedEdit) FeedEditJSON {
	return FeedEditJSON{NewKeyJSON(e.Key), NewRevisionJSON(e.Revision), e.Ahead}
}

// NewEditFeedJSON encodes a page of a feed.
func NewEditFeedJSON(page kv.EditFeedPage) EditFeedJSON {
	j := EditFeedJSON{Edits: make([]FeedEditJSON, len(page.Edits)), Next: page.Next, More: page.More, Gap: page.Gap}
	for i := range page.Edits {
		j.Edits[i] = NewFeedEditJSON(&page.Edits[i])
	}
	return j
}

// Page converts j to a kv.EditFeedPage.
func (j EditFeedJSON) Page() (kv.EditFeedPage, error) {
	page := kv.EditFeedPage{Edits: make([]kv.FeedEdit, len(j.Edits)), Next: j.Next, More: j.More, Gap: j.Gap}
	for i := range j.Edits {
		e := &j.Edits[i]
		key, keyErr := joinBytes("key", e.Key, e.KeyBase64)
		revision, err := e.Revision()
		if err := cmp.Or(keyErr, err); err != nil {
			return kv.EditFeedPage{}, err
		}
		page.Edits[i] = kv.FeedEdit{Revision: revision, Key: string(key), Ahead: e.Ahead}
	}
	return page, nil
}

// TrashJSON is a kv.TrashPage in JSON.
type TrashJSON struct {
	Keys    []DeletedKeyJSON `json:"keys"`
	Next    string           `json:"next"`
	Missing []string         `json:"missing"`
}

// DeletedKeyJSON is a kv.DeletedKey in JSON.
type DeletedKeyJSON struct {
	KeyJSON
	kv.Edit
}

// NewTrashJSON encodes a page of the trash.
func NewTrashJSON(page kv.TrashPage) TrashJSON {
	j := TrashJSON{Keys: make([]DeletedKeyJSON, len(page.Keys)), Next: page.Next, Missing: OrEmpty(page.Missing)}
	for i, deleted := range page.Keys {
		j.Keys[i] = DeletedKeyJSON{NewKeyJSON(deleted.Key), deleted.Edit}
	}
	return j
}

// Page converts j to a kv.TrashPage.
func (j TrashJSON) Page() (kv.TrashPage, error) {
	page := kv.TrashPage{Next: j.Next, Missing: j.Missing}
	for _, deleted := range j.Keys {
		key, err := joinBytes("key", deleted.Key, deleted.KeyBase64)
		if err != nil {
			return kv.TrashPage{}, err
		}
		page.Keys = append(page.Keys, kv.DeletedKey{Edit: deleted.Edit, Key: string(key)})
	}
	return page, nil
}

// UndoPageJSON is a kv.UndoPage in JSON.
type UndoPageJSON struct {
	Keys    []UndoneKeyJSON `json:"keys"`
	Next    string          `json:"next"`
	Missing []string        `json:"missing"`
}

// UndoneKeyJSON is a kv.UndoneKey in JSON.
type UndoneKeyJSON struct {
	KeyJSON
	kv.UndoneKey
}

// NewUndoPageJSON encodes a result of UndoAll.
func NewUndoPageJSON(page kv.UndoPage) UndoPageJSON {
	j := UndoPageJSON{Keys: make([]UndoneKeyJSON, len(page.Keys)), Next: page.Next, Missing: OrEmpty(page.Missing)}
	for i, undone := range page.Keys {
		j.Keys[i] = UndoneKeyJSON{NewKeyJSON(undone.Key), undone}
	}
	return j
}

// Page converts j to a kv.UndoPage.
func (j UndoPageJSON) Page() (kv.UndoPage, error) {
	page := kv.UndoPage{Next: j.Next, Missing: j.Missing}
	for _, undone := range j.Keys {
		key, err := joinBytes("key", undone.KeyJSON.Key, undone.KeyBase64)
		if err != nil {
			return kv.UndoPage{}, err
		}
		undone.UndoneKey.Key = string(key)
		page.Keys = append(page.Keys, undone.UndoneKey)
	}
	return page, nil
}
