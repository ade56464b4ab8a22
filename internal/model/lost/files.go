package lost

// A browser also asks about the files that it has cached from a content table. Files are not merged, so the newest upload
// wins. The browser recovers one by a conditional upload, and then confirms that. The cluster remembers the confirmation,
// because a delete leaves no trace in such a table, and the next browser would bring the file back again.

import (
	"slices"
	"time"
)

const (
	// NumLists is how many RecoveredFiles a cluster has. With maxRecovered elements each, they take under 512 KiB.
	NumLists, maxRecovered = 256, 64
	// minRemembered is the age at which a RecoveredFile makes room in a full list.
	minRemembered = 30 * 24 * time.Hour
)

// Found is what the key of a lost file has.
type Found string

// The values of Found.
const (
	FoundNothing Found = "nothing"
	FoundOlder   Found = "older"
)

// IsFile reports whether an entry is a cached file. Browsers know no ID of a content table, and upload its values separately.
func (e *Entry) IsFile() bool { return e.TableID == 0 && e.SeenAt != 0 && len(e.Value) == 0 }

// RecoveredFile records that a lost file was uploaded again. It is stored in the catalogue.
type RecoveredFile struct {
	_ struct{} `cbor:",toarray"`
	// Key is a hash of the table, its epoch and the key.
	Key uint64
	// EditedAt is that of the Entry.
	EditedAt, RecoveredAt int64
}

// CompareFile decides on a file whose upload was lost. uploadedAt is the time of the key's present file, and last the
// key's last recovery. Each is zero if there is none.
func CompareFile(e *Entry, uploadedAt int64, last RecoveredFile) Answer {
	switch {
	case uploadedAt == 0 && last.RecoveredAt > e.EditedAt: // it was recovered, and then deleted
		return Answer{Verdict: Gone}
	case uploadedAt == 0:
		return Answer{Verdict: Lost, Found: FoundNothing}
	case uploadedAt <= last.RecoveredAt:
		// Ben has recovered Monday's photo on Friday. Anna's is from Tuesday, and so still the newer one.
		uploadedAt = last.EditedAt
	}
	if uploadedAt < e.EditedAt {
		return Answer{Verdict: Lost, Found: FoundOlder}
	}
	return Answer{Verdict: Present}
}

// RecoveredFiles is a list of recoveries.
type RecoveredFiles []RecoveredFile

// Last returns the recovery of a key's newest file, or the zero value.
func (list RecoveredFiles) Last(key uint64) (last RecoveredFile) {
	for _, f := range list {
		if f.Key == key && f.EditedAt > last.EditedAt {
			last = f
		}
	}
	return last
}

// Union joins the lists of two nodes. It may modify list.
func (list RecoveredFiles) Union(other RecoveredFiles) RecoveredFiles {
	for _, f := range other {
		if !slices.Contains(list, f) {
			list = append(list, f)
		}
	}
	return list
}

// With adds a recovery, and may modify list. A list that is full of recent ones takes no more, so that clients can
// neither replace those of others nor keep changing the catalogue.
func (list RecoveredFiles) With(f RecoveredFile) (_ RecoveredFiles, isAdded bool) {
	if len(list) >= maxRecovered {
		list = slices.DeleteFunc(list, func(old RecoveredFile) bool { return f.RecoveredAt-old.RecoveredAt > minRemembered.Milliseconds() })
	}
	if len(list) >= maxRecovered || list.Last(f.Key).EditedAt >= f.EditedAt {
		return list, false
	}
	return append(list, f), true
}
