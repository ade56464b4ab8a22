package rest

import (
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/kv"
)

const (
	typeNDJSON = "application/x-ndjson"
	typeSSE    = "text/event-stream"
)

// EntriesJSON is the body of a batch of puts, and the answer of a match.
type EntriesJSON struct {
	Entries []EntryJSON `json:"entries"`
}

// KeysJSON is the body of a batch of deletes or reads.
type KeysJSON struct {
	Keys []KeyJSON `json:"keys"`
}

// withoutSoleSibling drops the siblings of an entry that has only one: they repeat the value.
func withoutSoleSibling(j EntryJSON) EntryJSON {
	if len(j.Siblings) < 2 && !j.Deleted {
		j.Siblings = nil
	}
	return j
}

// entryJSONFor encodes an entry, with its base where that is asked for: nodes of the first release take no entry that has one.
func entryJSONFor(r *http.Request, e kv.Entry) EntryJSON {
	if r.Header.Get(headerBase) != "true" {
		e.Base, e.New = nil, false
	}
	return NewEntryJSON(e)
}

// putEntries stores many entries at once.
func (s *Server) putEntries(w *responseWriter, r *http.Request) error {
	var body EntriesJSON
	if err := readJSON(w, r, maxBatchBytes, false, &body); err != nil {
		return err
	}
	kvs := make([]kv.KV, len(body.Entries))
	keys := make([]string, len(body.Entries))
	for i, j := range body.Entries {
		item, err := j.KV()
		if err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		if (j.Deleted || j.Absent) && item.Value != nil {
			return fmt.Errorf("entry %d: %w: it has a value and is marked as deleted or absent; POST .../entries/delete deletes keys", i, ErrBadRequest)
		}
		kvs[i], keys[i] = item, item.Key
	}
	return s.writeMany(w, r, keys, func(opts []kv.WriteOption) (kv.Written, error) {
		return w.store().Put(r.Context(), r.PathValue("table"), kvs, opts...)
	})
}

// deleteEntries deletes many keys at once.
func (s *Server) deleteEntries(w *responseWriter, r *http.Request) error {
	keys, err := readKeys(w, r)
	if err != nil {
		return err
	}
	return s.writeMany(w, r, keys, func(opts []kv.WriteOption) (kv.Written, error) {
		return w.store().Delete(r.Context(), r.PathValue("table"), keys, opts...)
	})
}

var errClearsAll = fmt.Errorf("%w: this deletes every key of the table, and takes no body and no query; "+
	"delete some keys with POST .../entries/delete or POST .../entries/delete-matching", ErrBadRequest)

func readKeys(w *responseWriter, r *http.Request) ([]string, error) {
	var body KeysJSON
	if err := readJSON(w, r, maxBatchBytes, false, &body); err != nil {
		return nil, err
	}
	if len(body.Keys) > kv.MaxBatch {
		return nil, fmt.Errorf("%w: %d keys, at most %d", ErrRequestTooLarge, len(body.Keys), kv.MaxBatch)
	}
	return keysOf(body.Keys)
}

// writeMany is what putting and deleting many keys have in common.
func (s *Server) writeMany(w *responseWriter, r *http.Request, keys []string, write func([]kv.WriteOption) (kv.Written, error)) error {
	if len(keys) > kv.MaxBatch {
		return fmt.Errorf("%w: %d entries, at most %d", ErrRequestTooLarge, len(keys), kv.MaxBatch)
	}
	opts, err := optionsOf(r)
	if err != nil {
		return err
	}
	previous, err := boolParam(r, "previous")
	if err != nil {
		return err
	}
	written, err := write(opts)
	if err != nil {
		return err
	}
	return writeJSON(w, NewWrittenJSON(keys, written, previous))
}
