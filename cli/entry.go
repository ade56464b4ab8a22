package cli

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// entryJSON is an entry as 'get' and 'match' print it for programs, and as 'put --from' takes it back.
type entryJSON struct {
	rest.EntryJSON

	// ValueSHA256 tells of a conflict which value readers saw. The siblings are what comes back, but who has changed the value since means that.
	ValueSHA256 string `json:"value_sha256,omitempty"`
}

// numberJSON is an entry with its number, which is a string as in rest.CountedJSON.
type numberJSON struct {
	entryJSON

	Number int64 `json:"number,string"`
}

func newEntryJSON(e kv.Entry) entryJSON {
	j := entryJSON{EntryJSON: rest.NewEntryJSON(e).OrAbsent()}
	if len(e.Siblings) > 1 && !e.Deleted {
		j.ValueSHA256 = hashOf(e.Value)
	}
	return j
}

// kv is what the entry stores: its value or, where that is only what readers saw of a conflict, the siblings.
func (j entryJSON) kv() (kv.KV, error) {
	e, err := j.Entry()
	if err != nil {
		return kv.KV{}, err
	}
	isChanged := j.Deleted || j.ValueSHA256 != "" && j.ValueSHA256 != hashOf(e.Value)
	if len(e.Siblings) > 1 && !isChanged {
		j.ValueJSON = rest.ValueJSON{}
	}
	return j.KV()
}

// importedJSON is an entry in the file of 'put --from'.
type importedJSON struct {
	entryJSON

	// Other fields are passed over, but with one of these somebody means the key to end.
	TTL       any `json:"ttl"`
	Expire    any `json:"expire"`
	Expiry    any `json:"expiry"`
	ExpiresAt any `json:"expires_at"`
	// Type is "next" in the line that ends a page.
	Type any `json:"type"`
}

// imported is what an entry of a file stores.
type imported struct {
	kv.KV

	isMisspelt bool
	// isAbsent and endsPage mark the lines of 'get' and 'scan' that store nothing.
	isAbsent, endsPage bool
}

// hasEnded says whether all values of the entry have.
func (i imported) hasEnded(now time.Time) bool {
	lasts := func(v kv.Version) bool { return !v.Deleted && (v.Expires.IsZero() || v.Expires.After(now)) }
	if len(i.Siblings) == 0 {
		return !lasts(kv.Version{Expires: i.Expires})
	}
	return !slices.ContainsFunc(i.Siblings, lasts) && slices.ContainsFunc(i.Siblings, func(v kv.Version) bool { return !v.Deleted })
}

// isMisspelt says whether the entry seems to name an end, and will have none by that.
func (j importedJSON) isMisspelt() bool {
	return j.Expires.IsZero() && (j.TTL != nil || j.Expire != nil || j.Expiry != nil || j.ExpiresAt != nil)
}

func (j importedJSON) imported() (item imported, err error) {
	if j.Value == nil && j.ValueBase64 == nil && len(j.Siblings) == 0 && (j.Absent || j.Type == "next") {
		return imported{isAbsent: j.Absent, endsPage: !j.Absent}, nil
	}
	item.isMisspelt = j.isMisspelt()
	item.KV, err = j.kv()
	return item, err
}

func hashOf(value []byte) string {
	sum := sha256.Sum256(value)
	return hex.EncodeToString(sum[:])
}
