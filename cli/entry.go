package cli

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"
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
	j := entryJSON{EntryJSON: rest.NewEntryJSON(e)}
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

	// TTL is a number of seconds, or a string as for --ttl. No export has it, so it overrules what one says of the end.
	TTL *json.RawMessage `json:"ttl"`
}

// imported is what an entry of a file stores, with its own time to live; 0 when it has none.
type imported struct {
	kv.KV

	ttl time.Duration
}

func (j importedJSON) imported() (item imported, err error) {
	if j.TTL != nil {
		if item.ttl, err = parseTTL(strings.Trim(string(*j.TTL), `"`)); err != nil {
			return item, err
		}
		j.Expires, j.TTLMillis, j.Persistent = time.Time{}, 0, false
		for i := range j.Siblings {
			j.Siblings[i].Expires = time.Time{}
		}
	}
	item.KV, err = j.kv()
	return item, err
}

func hashOf(value []byte) string {
	sum := sha256.Sum256(value)
	return hex.EncodeToString(sum[:])
}
