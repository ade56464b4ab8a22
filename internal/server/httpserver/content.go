package httpserver

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var errNeedsTTL = reword.As("value too large for ?expires=: above 8 MiB, use ?ttl=", kv.ErrValueTooLarge)

func (s *Server) registerContent() {
	s.on("GET "+httpwire.ContentStatusPath, gateway.ContentStatus, route{handle: contentStatus})
	s.on("GET /v1/tables/{table}"+httpwire.ContentCheckPath, gateway.CheckContent, route{handle: checkContent, query: []string{"verify"}, stream: true})
}

func contentStatus(w *responseWriter, r *http.Request) error {
	nodes, err := w.store().ContentStatus(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.ContentStatusJSON{Nodes: nodes})
}

func checkContent(w *responseWriter, r *http.Request) error {
	verifies, err := boolParam(r, "verify")
	if err != nil {
		return err
	}
	run := w.store().CheckContent
	if verifies {
		run = w.store().VerifyContent
	}
	check, err := run(r.Context(), r.PathValue("table"))
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewContentCheckJSON(check))
}

// putStream is putKey for a content table.
func (s *Server) putStream(w *responseWriter, r *http.Request) error {
	r, _, err := takeBase(w, r, kv.MaxContentBytes, valueio.ErrTooLarge) // a content table has no use for it
	if err != nil {
		return err
	}
	body, err := streamedBody(w, r)
	if err != nil {
		return err
	}
	key := strings.Clone(keyOf(r))
	return s.putTyped(w, r, key, func(ctx context.Context, mediaType string, o kv.WriteOptions) (kv.Written, error) {
		o.ContentType = mediaType
		o.Internal.AnnouncedBytes = max(r.ContentLength, 0)
		return w.store().PutFrom(ctx, r.PathValue("table"), key, body, o)
	})
}

// streamedBody returns a body that may take any time, as long as it keeps arriving.
func streamedBody(w *responseWriter, r *http.Request) (io.Reader, error) {
	if r.ContentLength > kv.MaxContentBytes {
		return nil, valueio.ErrTooLarge
	}
	w.allowLongBody()
	return clientBody{r.Body}, nil
}

// clientBody attributes the errors of reading a body to the client.
type clientBody struct{ io.Reader }

func (b clientBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, rest.ErrBadRequest) {
		err = fmt.Errorf("%w: %w", rest.ErrBadRequest, err)
	}
	return n, err
}

// readKey is Get. If isStreamed is set and the key has a value in a content table, it opens that
// value instead of loading it, and the caller must close it.
func (s *Server) readKey(w *responseWriter, r *http.Request, isStreamed bool) (kv.Entry, io.ReadSeekCloser, error) {
	table, key := r.PathValue("table"), keyOf(r)
	if isStreamed && s.gateway.IsContentTable(table) {
		from, err := w.store().OpenValue(r.Context(), table, key)
		switch v, isOpened := from.(valueio.Opened); {
		case isOpened:
			return v.Entry, v, nil
		case err == nil:
			_ = from.Close() // another kind of table has just taken the name
		case !errors.Is(err, kv.ErrNotFound):
			return kv.Entry{}, nil, err
		}
	}
	e, err := w.store().Get(r.Context(), table, key)
	switch isTooLarge := errors.Is(err, kv.ErrValueTooLarge); {
	case !isStreamed && (isTooLarge || len(e.Siblings) > 1 && httpwire.LacksChunk(err)):
		return e, nil, nil // the entry has the hash and size, and its other siblings may be intact
	case isTooLarge && s.gateway.IsContentTable(table):
		return s.readKey(w, r, true) // the key has just been created
	}
	return e, nil, err
}

// getSibling responds with the value of one version of a key. It sends no causal context, since a write
// with one would replace siblings that the client has not seen.
func getSibling(w *responseWriter, r *http.Request) error {
	dot, _ := param(r, httpwire.ParamSibling)
	if dot == "" || hasParam(r, "siblings") {
		return fmt.Errorf("%w: give either siblings=true, or sibling with one of the dots that it lists", rest.ErrBadRequest)
	}
	from, err := w.store().OpenSibling(r.Context(), r.PathValue("table"), keyOf(r), dot)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // it was only read
	content := kv.ContentOf(from)
	if content == nil {
		return gateway.ErrNotImplemented
	}
	tag := httpwire.Quote(content.Hash)
	w.setHeader("Etag", tag)
	setContentHeaders(w, content)
	if err := checkReadMatches(r, tag); err != nil {
		return err
	}
	if isTagged(headerLines(r, "If-None-Match"), tag) {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	return sendRange(w, r, from, *content, tag)
}

// sendRange sends the part of a value that the request asks for. Only GET has ranges (RFC 9110, section 14.2).
func sendRange(w *responseWriter, r *http.Request, from io.ReadSeeker, c kv.Content, tag string) error {
	size := c.Size
	w.setHeader("Accept-Ranges", "bytes")
	start, end, isPartial := parseRange(r.Header.Get("Range"), size)
	if ifRange := r.Header.Get("If-Range"); !isPartial || r.Method != http.MethodGet || ifRange != "" && ifRange != tag {
		return sendValue(w, r, from, size, c.Type, "")
	}
	if start >= end {
		w.setHeader("Content-Range", fmt.Sprintf("bytes */%d", size))
		err := fmt.Errorf("%w: the range is outside the value: ask for bytes below %d", rest.ErrBadRequest, size)
		return writeJSONStatus(w, http.StatusRequestedRangeNotSatisfiable, newErrorJSON(err))
	}
	if _, err := from.Seek(start, io.SeekStart); err != nil {
		return err
	}
	return sendValue(w, r, from, end-start, c.Type, fmt.Sprintf("bytes %d-%d/%d", start, end-1, size))
}

// parseRange returns the half-open interval of a header with one range of bytes. Any other header
// is to be ignored (RFC 9110, section 14.2). So is a suffix of an empty value: that range is satisfiable
// (section 14.1.2), but Content-Range cannot describe it.
func parseRange(header string, size int64) (start, end int64, ok bool) {
	spec, isBytes := strings.CutPrefix(strings.ToLower(header), "bytes=")
	from, to, hasDash := strings.Cut(strings.TrimSpace(spec), "-")
	first, firstErr := strconv.ParseUint(from, 10, 63)
	last, lastErr := strconv.ParseUint(to, 10, 63)
	switch {
	case !isBytes || !hasDash:
		return 0, 0, false
	case from == "":
		return max(size-int64(last), 0), size, lastErr == nil && (size > 0 || last == 0)
	case to == "":
		return int64(first), size, firstErr == nil
	}
	return int64(first), min(int64(last), size-1) + 1, firstErr == nil && lastErr == nil && first <= last
}

// sendValue sends size bytes. It reads the first of them before it responds, so that a missing chunk
// there still gets a status. A later error aborts the connection.
func sendValue(w *responseWriter, r *http.Request, from io.Reader, size int64, mediaType, contentRange string) error {
	if r.Method == http.MethodHead {
		from = http.NoBody
	}
	bufferSize := min(size, writeChunkBytes)
	if err := w.memory.Grow(bufferSize); err != nil {
		return err
	}
	body := bufio.NewReaderSize(io.LimitReader(from, size), int(bufferSize))
	if _, err := body.Peek(1); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	w.setBodyHeaders(httpwire.TypeOctets, nil)
	setTypeHeaders(w, r, mediaType)
	w.setHeader("Content-Length", strconv.FormatInt(size, 10))
	if size > kv.MaxValueBytes {
		w.setHeader("X-Accel-Buffering", "no") // without this, nginx spools the value to its disk
	}
	status := http.StatusOK
	if contentRange != "" {
		status = http.StatusPartialContent
		w.setHeader("Content-Range", contentRange)
	}
	w.WriteHeader(status)
	if _, err := body.WriteTo(w); err != nil {
		_ = w.controller.Flush() // so that the client can ask for the rest, and learn the reason
		return fmt.Errorf("send the value: %w", err)
	}
	return nil
}
