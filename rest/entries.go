package rest

import (
	"bufio"
	"fmt"
	"net/http"
	"strings"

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

// KeysJSON is the body of a batch of deletes.
type KeysJSON struct {
	Keys []KeyJSON `json:"keys"`
}

// brief drops the siblings of an entry that has only one: they repeat the value.
func brief(j EntryJSON) EntryJSON {
	if len(j.Siblings) < 2 && !j.Deleted {
		j.Siblings = nil
	}
	return j
}

// shownTo encodes an entry, with its base where that is asked for: nodes of the first release take no entry that has one.
func shownTo(r *http.Request, e kv.Entry) EntryJSON {
	if r.Header.Get(headerBase) != "true" {
		e.Base, e.New = nil, false
	}
	return NewEntryJSON(e)
}

func patternOf(r *http.Request) kv.Pattern {
	query := r.URL.Query()
	p := kv.Pattern{Key: "*", Value: query.Get("value")}
	if query.Has("key") {
		p.Key = query.Get("key")
	}
	return p
}

// match streams the matching entries: as lines when NDJSON is accepted, and otherwise as one JSON document.
func (s *Server) match(w *tracked, r *http.Request) error {
	deleted, err := boolParam(r, "deleted")
	if err != nil {
		return err
	}
	pattern := patternOf(r)
	pattern.Deleted = deleted
	stream := newEntryStream(w, r)
	for e, err := range s.store.Match(r.Context(), r.PathValue("table"), pattern) {
		if err == nil {
			err = r.Context().Err()
		}
		if err != nil {
			return stream.fail(err)
		}
		if r.Method == http.MethodHead {
			break
		}
		if err := s.writeEntry(stream, e); err != nil {
			return err
		}
	}
	if r.Method == http.MethodHead {
		stream.begin()
		w.WriteHeader(http.StatusOK)
		return nil
	}
	return stream.end()
}

// writeEntry adds an entry, which takes room until the client has taken it.
func (s *Server) writeEntry(stream *entryStream, e kv.Entry) error {
	size := lineBytes(e)
	if err := s.room.take(stream.r.Context(), size); err != nil {
		return stream.fail(err)
	}
	defer s.room.give(size)
	return stream.add(e)
}

// entryStream writes entries as they come. Nothing is sent before the first one, so that an early error is still an HTTP status.
type entryStream struct {
	w     *tracked
	r     *http.Request
	buf   *bufio.Writer
	lines bool
	begun bool
}

func newEntryStream(w *tracked, r *http.Request) *entryStream {
	return &entryStream{w: w, r: r, buf: bufio.NewWriterSize(w, 32<<10), lines: strings.Contains(r.Header.Get("Accept"), typeNDJSON)}
}

func (s *entryStream) begin() string {
	if s.begun {
		return ","
	}
	s.begun = true
	s.w.Header().Set("X-Content-Type-Options", "nosniff")
	if s.lines {
		s.w.Header().Set("Content-Type", typeNDJSON)
	} else {
		s.w.Header().Set("Content-Type", "application/json")
	}
	return `{"entries":[`
}

func (s *entryStream) add(e kv.Entry) error {
	line, err := encodeJSON(brief(shownTo(s.r, e)))
	if err != nil {
		return err
	}
	separator := s.begin()
	if !s.lines {
		line = append([]byte(separator), line[:len(line)-1]...)
	}
	return s.write(line)
}

func (s *entryStream) write(p []byte) error {
	if _, err := s.buf.Write(p); err != nil {
		return fmt.Errorf("write entry: %w", err)
	}
	return nil
}

// fail ends the stream early. Lines say why in a last line; a document cannot and is cut.
func (s *entryStream) fail(err error) error {
	if !s.begun || !s.lines {
		return err
	}
	line, encodeErr := encodeJSON(ChangeJSON{Type: "end", Error: newErrorJSON(err)})
	if encodeErr != nil {
		return encodeErr
	}
	if err := s.write(line); err != nil {
		return err
	}
	return s.flush()
}

func (s *entryStream) end() error {
	if !s.lines {
		tail := "]}\n"
		if !s.begun {
			tail = s.begin() + tail
		}
		if err := s.write([]byte(tail)); err != nil {
			return err
		}
	}
	s.begin()
	return s.flush()
}

func (s *entryStream) flush() error {
	if err := s.buf.Flush(); err != nil {
		return fmt.Errorf("write entries: %w", err)
	}
	return nil
}

// putEntries stores many entries at once.
func (s *Server) putEntries(w *tracked, r *http.Request) error {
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
		if hasMoment(item) && !s.hasUpdater() {
			return fmt.Errorf("entry %d: %w", i, errLacksExpiry)
		}
		kvs[i], keys[i] = item, item.Key
	}
	return s.writeMany(w, r, keys, func(opts []kv.WriteOption) (kv.Written, error) {
		return s.store.Put(r.Context(), r.PathValue("table"), kvs, opts...)
	})
}

// deleteEntries deletes many keys at once.
func (s *Server) deleteEntries(w *tracked, r *http.Request) error {
	var body KeysJSON
	if err := readJSON(w, r, maxBatchBytes, false, &body); err != nil {
		return err
	}
	keys, err := keysOf(body.Keys)
	if err != nil {
		return err
	}
	return s.writeMany(w, r, keys, func(opts []kv.WriteOption) (kv.Written, error) {
		return s.store.Delete(r.Context(), r.PathValue("table"), keys, opts...)
	})
}

// writeMany is what putting and deleting many keys have in common.
func (s *Server) writeMany(w *tracked, r *http.Request, keys []string, write func([]kv.WriteOption) (kv.Written, error)) error {
	if len(keys) > kv.MaxBatch {
		return fmt.Errorf("%w: %d entries, at most %d", ErrRequestTooLarge, len(keys), kv.MaxBatch)
	}
	if header := conditionHeader(r); header != "" {
		return fmt.Errorf("%w: %s is for writes of one key", ErrBadRequest, header)
	}
	opts, err := s.optionsOf(r)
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
