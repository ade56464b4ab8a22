package cli

import (
	"crypto/sha256"
	"encoding/hex"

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

// toKV is what the entry stores: its value or, where that is only what readers saw of a conflict, the siblings.
func (j entryJSON) toKV() (kv.KV, error) {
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

func hashOf(value []byte) string {
	sum := sha256.Sum256(value)
	return hex.EncodeToString(sum[:])
}
