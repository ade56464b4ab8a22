package rest

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/kv"
)

// errOnlyHead ends the entries of a request that takes none.
var errOnlyHead = errors.New("only the head is asked for")

// entryStream writes entries as they come: as lines when NDJSON is accepted, and otherwise as one JSON
// document. Nothing is sent before the first one, so that an early error is still an HTTP status.
type entryStream struct {
	w     *responseWriter
	r     *http.Request
	buf   *bufio.Writer // keeps its first error
	lines bool
	begun bool
}

func newEntryStream(w *responseWriter, r *http.Request) *entryStream {
	return &entryStream{w: w, r: r, buf: bufio.NewWriterSize(w, 32<<10), lines: accepts(r, typeNDJSON)}
}

// add writes an entry as j. It takes room until the client has taken it.
func (s *entryStream) add(e kv.Entry, j EntryJSON) error {
	if s.r.Method == http.MethodHead {
		return errOnlyHead
	}
	if err := s.r.Context().Err(); err != nil {
		return err
	}
	size := lineBytes(e)
	if err := s.w.server.admission.ReserveStream(s.r.Context(), size); err != nil {
		return err
	}
	defer s.w.server.admission.ReleaseStream(size)
	return s.write(j)
}

// end ends the stream with the token of the next page, if any, or with an error. Lines say that in a
// last line; a document cannot, and is cut.
func (s *entryStream) end(next string, err error) error {
	if errors.Is(err, context.Canceled) {
		err = cmp.Or(context.Cause(s.r.Context()), err)
	}
	switch {
	case s.r.Method == http.MethodHead && (err == nil || errors.Is(err, errOnlyHead)):
		s.begin()
		s.w.WriteHeader(http.StatusOK)
		return nil
	case err != nil && (!s.begun || !s.lines):
		return err
	case err != nil:
		err = s.write(ChangeJSON{Type: "end", Error: newErrorJSON(err)})
	case next != "" && s.lines:
		err = s.write(NextJSON{Type: "next", Next: next})
	case next != "":
		s.punctuate(fmt.Sprintf("],\"next\":%q}\n", next))
	default:
		s.begin()
		s.punctuate("]}\n")
	}
	if err = cmp.Or(err, s.buf.Flush()); err != nil {
		return fmt.Errorf("write entries: %w", err)
	}
	return nil
}

func (s *entryStream) write(item any) error {
	line, err := encodeJSON(item)
	if err != nil {
		return err
	}
	if s.begun {
		s.punctuate(",")
	}
	if s.begin(); !s.lines {
		line = line[:len(line)-1]
	}
	if _, err := s.buf.Write(line); err != nil {
		return fmt.Errorf("write entry: %w", err)
	}
	return nil
}

func (s *entryStream) begin() {
	if s.begun {
		return
	}
	s.begun = true
	s.w.Header().Set("X-Content-Type-Options", "nosniff")
	s.w.Header().Set("Content-Type", "application/json")
	if s.lines {
		s.w.Header().Set("Content-Type", typeNDJSON)
	}
	s.punctuate(`{"entries":[`)
}

// punctuate writes what only a document has.
func (s *entryStream) punctuate(text string) {
	if !s.lines {
		_, _ = s.buf.WriteString(text)
	}
}
