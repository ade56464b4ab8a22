package httpserver

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// entryJSONFor encodes an entry. It includes the base only if the request asks for it, because
// nodes of the first release refuse an imported entry that has one.
func entryJSONFor(r *http.Request, e kv.Entry) httpwire.EntryJSON {
	if r.Header.Get(httpwire.HeaderBase) != "true" {
		e.Base, e.New = nil, false
	}
	return httpwire.NewEntryJSON(e)
}

var errTooManyEntries = fmt.Errorf("%w: a batch has at most %d entries or keys", rest.ErrRequestTooLarge, kv.MaxBatch)

// putEntries stores many entries at once.
func (s *Server) putEntries(w *responseWriter, r *http.Request) error {
	var body putsBody
	if err := readBatch(w, r, httpwire.MaxBatchBytes, errTooManyEntries, &body); err != nil {
		return err
	}
	kvs, err := body.items()
	if err != nil {
		return err
	}
	keys := make([]string, len(kvs))
	for i := range kvs {
		keys[i] = kvs[i].Key
	}
	return s.writeMany(w, r, keys, func(o kv.WriteOptions) (kv.Written, error) {
		return w.store().Put(r.Context(), r.PathValue("table"), kvs, o)
	})
}

// putsBody is the body of putEntries.
type putsBody struct {
	general httpwire.EntriesJSON
	// plain takes the place of the entries if httpwire.ParsePlainBatch has decoded them.
	plain []kv.KV
}

func (b *putsBody) items() ([]kv.KV, error) {
	if b.plain != nil {
		return b.plain, nil
	}
	kvs := make([]kv.KV, len(b.general.Entries))
	for i, j := range b.general.Entries {
		item, err := j.KV()
		if err != nil {
			return nil, fmt.Errorf("entry %d: %w", i, err)
		}
		if (j.Deleted || j.Absent) && (item.Value != nil || item.Values != nil) {
			return nil, fmt.Errorf("entry %d: %w: it has a value and is marked as deleted or absent; POST .../entries/delete deletes keys", i, rest.ErrBadRequest)
		}
		kvs[i] = item
	}
	return kvs, nil
}

// deleteEntries deletes many keys at once.
func (s *Server) deleteEntries(w *responseWriter, r *http.Request) error {
	keys, err := readKeys(w, r)
	if err != nil {
		return err
	}
	return s.writeMany(w, r, keys, func(o kv.WriteOptions) (kv.Written, error) {
		return w.store().Delete(r.Context(), r.PathValue("table"), keys, o)
	})
}

func (s *Server) eraseEntries(w *responseWriter, r *http.Request) error {
	keys, err := readKeys(w, r)
	if err != nil {
		return err
	}
	return s.writeMany(w, r, keys, func(o kv.WriteOptions) (kv.Written, error) {
		return w.store().Erase(r.Context(), r.PathValue("table"), keys, o)
	})
}

var errClearsAll = fmt.Errorf("%w: this deletes every key of the table, and takes no body and no query but erase; "+
	"delete some keys with POST .../entries/delete or POST .../entries/delete-matching", rest.ErrBadRequest)

func readKeys(w *responseWriter, r *http.Request) ([]string, error) {
	var body httpwire.KeysJSON
	if err := readBatch(w, r, httpwire.MaxBatchBytes, errTooManyEntries, &body); err != nil {
		return nil, err
	}
	return httpwire.KeysOf(body.Keys)
}

// writeMany is the common part of putEntries and deleteEntries.
func (s *Server) writeMany(w *responseWriter, r *http.Request, keys []string, write func(kv.WriteOptions) (kv.Written, error)) error {
	o, err := optionsOf(r)
	if err != nil {
		return err
	}
	previous, err := boolParam(r, "previous")
	if err != nil {
		return err
	}
	written, err := write(o)
	if err != nil {
		return err
	}
	setLateHeader(w, written)
	if !previous {
		// The memory that was reserved for each key of the request covers its part of this.
		if body, isPlain := httpwire.EncodePlainWritten(keys, written); isPlain {
			return writeBytes(w, "application/json", body)
		}
	}
	return writeJSON(w, httpwire.NewWrittenJSON(keys, written, previous))
}

// match streams the selected entries in any order; scan streams them in key order.
func (s *Server) match(w *responseWriter, r *http.Request) error { return s.page(w, r, true) }

func (s *Server) scan(w *responseWriter, r *http.Request) error { return s.page(w, r, false) }

func (s *Server) page(w *responseWriter, r *http.Request, anyOrder bool) error {
	q, err := queryOf(r)
	if err != nil {
		return err
	}
	q.AnyOrder = anyOrder
	stream := newEntryStream(w, r)
	if stream.previewBytes, err = previewParam(r); err != nil {
		return err
	}
	return stream.end(w.store().Page(r.Context(), r.PathValue("table"), q, stream.add))
}

func (s *Server) count(w *responseWriter, r *http.Request) error {
	q, err := queryOf(r)
	if err != nil {
		return err
	}
	n, err := w.store().Count(r.Context(), r.PathValue("table"), q)
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.CountJSON{Count: n})
}

// getEntries streams an entry for each key of the body.
func (s *Server) getEntries(w *responseWriter, r *http.Request) error {
	siblings, err := boolParam(r, "siblings")
	if err != nil {
		return err
	}
	keys, err := readKeys(w, r)
	if err != nil {
		return err
	}
	entries, err := w.store().GetMany(r.Context(), r.PathValue("table"), keys)
	stream := newEntryStream(w, r)
	stream.marksAbsent, stream.hasSoleSiblings = true, siblings
	for i := 0; err == nil && i < len(entries); i++ {
		err = stream.add(entries[i])
	}
	return stream.end("", err)
}

func (s *Server) erasePrefix(w *responseWriter, r *http.Request) error {
	o, err := optionsOf(r)
	if err != nil {
		return err
	}
	n, err := w.store().ErasePrefix(r.Context(), r.PathValue("table"), r.URL.Query().Get("prefix"), o)
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.CountJSON{Count: n})
}

func (s *Server) deleteMatching(w *responseWriter, r *http.Request) error {
	if err := refuseEmptyParams(r, "json_key", "value"); err != nil { // an empty filter would delete too much
		return err
	}
	o, err := optionsOf(r)
	if err != nil {
		return err
	}
	p := patternOf(r)
	p.Key = r.URL.Query().Get("key") // here a missing key does not mean all keys
	if query := r.URL.Query(); query.Has("prefix") {
		if query.Get("prefix") == "" || query.Has("key") {
			return fmt.Errorf("%w: give either key or a prefix that is not empty; key=* deletes all keys", rest.ErrBadRequest)
		}
		p.Key = rest.PrefixGlob(query.Get("prefix"))
	}
	n, err := w.store().DeleteMatching(r.Context(), r.PathValue("table"), p, o)
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.CountJSON{Count: n})
}

// queryParams returns the names of the parameters that queryOf reads, followed by the given ones.
func queryParams(more ...string) []string {
	return append([]string{"key", "json_key", "value", "deleted", "prefix", "from", "to", "limit", "index", "equal", "content", "without_pending"}, more...)
}

func patternOf(r *http.Request) kv.Pattern {
	query := r.URL.Query()
	p := kv.Pattern{Key: "*", Value: query.Get("value"), JSONKey: query.Get("json_key")}
	if query.Has("key") {
		p.Key = query.Get("key")
	}
	return p
}

// queryOf parses the parameters of a query. It is the inverse of valuesOf.
func queryOf(r *http.Request) (kv.Query, error) {
	v := r.URL.Query()
	q := kv.Query{Pattern: patternOf(r), Prefix: v.Get("prefix"), From: v.Get("from"), To: v.Get("to"), After: v.Get("after")}
	var errs [7]error
	q.WithoutPending, errs[6] = boolParam(r, "without_pending")
	q.Content, errs[5] = v.Get("content"), refuseEmptyParams(r, "content")
	q.Deleted, errs[0] = boolParam(r, "deleted")
	q.Reverse, errs[1] = boolParam(r, "reverse")
	q.KeysOnly, errs[2] = boolParam(r, "keys_only")
	if v.Has("limit") {
		if q.Limit, errs[3] = strconv.Atoi(v.Get("limit")); errs[3] != nil {
			errs[3] = fmt.Errorf("%w: limit is a whole number, not %.40q", rest.ErrBadRequest, v.Get("limit"))
		}
	}
	if q.Index, errs[4] = indexQueryOf(v); v.Has("index") {
		q.From, q.To = "", ""
	}
	return q, errors.Join(errs[:]...)
}

// selectedBy is queryOf for checking rights. The handler reports a bad query.
func selectedBy(r *http.Request) kv.Query {
	q, _ := queryOf(r)
	return q
}

// indexQueryOf parses the parameters that read an index. With them, from and to are values and not
// keys. An empty equal is the empty string. An empty bound is refused, because in a range of keys it
// means that there is none.
func indexQueryOf(v url.Values) (q kv.IndexQuery, _ error) {
	switch q.Field = v.Get("index"); {
	case !v.Has("index") && v.Has("equal"):
		return q, httpwire.ErrEqualWithoutIndex
	case !v.Has("index"):
		return q, nil
	case q.Field == "":
		return q, httpwire.ErrEmptyIndex
	case v.Has("from") && v.Get("from") == "", v.Has("to") && v.Get("to") == "":
		return q, fmt.Errorf(`%w: from or to is empty: leave it out for no bound, or write "" for the empty string`, rest.ErrBadRequest)
	}
	for name, value := range map[string]*any{"equal": &q.Equal, "from": &q.From, "to": &q.To} {
		if v.Has(name) {
			*value = jsonindex.ParseScalar(v.Get(name))
		}
	}
	return jsonindex.OrListing(q), jsonindex.CheckEqual(q)
}

// errOnlyHead stops the iteration for a HEAD request.
var errOnlyHead = errors.New("only the head is asked for")

// entryStream streams entries, as NDJSON if the client accepts it and otherwise as one JSON
// document. Nothing is sent before the first entry, so an early error still gets an HTTP status.
type entryStream struct {
	w     *responseWriter
	r     *http.Request
	buf   *bufio.Writer // errors are sticky
	lines bool
	begun bool
	// marksAbsent and hasSoleSiblings are for entries that were requested by name.
	marksAbsent, hasSoleSiblings bool
	// previewBytes, if not 0, replaces the values by previews of that size.
	previewBytes int
	// line is reused for each plain entry.
	line []byte
}

func newEntryStream(w *responseWriter, r *http.Request) *entryStream {
	return &entryStream{w: w, r: r, buf: bufio.NewWriterSize(w, bufferBytes), lines: accepts(r, httpwire.TypeNDJSON)}
}

// add writes an entry. It reserves memory for it until the write returns.
func (s *entryStream) add(e kv.Entry) error {
	if s.r.Method == http.MethodHead {
		return errOnlyHead
	}
	if err := s.r.Context().Err(); err != nil {
		return err
	}
	size := entryBytes(e)
	if s.w.conn.accountBytes() == 0 { // otherwise the store has reserved all entries
		if err := s.w.pinEntry(s.r.Context(), e, size); err != nil {
			return err
		}
		defer s.w.unpin()
	}
	if err := s.w.server.admission.ReserveStream(s.r.Context(), size); err != nil {
		return err
	}
	defer s.w.server.admission.ReleaseStream(size)
	if s.previewBytes > 0 {
		return s.write(newPreviewedJSON(e, s.previewBytes))
	}
	if size > smallJSONBytes {
		return s.writeLarge(s.encode(e))
	}
	if !s.hasSoleSiblings {
		var isPlain bool
		if s.line, isPlain = httpwire.AppendPlainEntry(s.line[:0], &e); isPlain {
			s.line = append(s.line, '\n')
			return s.writeLine(s.line)
		}
	}
	return s.write(s.encode(e))
}

func (s *entryStream) encode(e kv.Entry) httpwire.EntryJSON {
	j := entryJSONFor(s.r, e)
	if s.marksAbsent {
		j = j.OrAbsent()
	}
	if !s.hasSoleSiblings {
		return httpwire.WithoutSoleSibling(j)
	}
	sendValueOnce(s.w, s.r, &j)
	return j
}

// end finishes the stream with the cursor of the next page, if any, or with an error. NDJSON
// reports an error in a final line. A JSON document cannot, so the error is returned and the
// response aborted.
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
		err = s.write(httpwire.ChangeJSON{Type: "end", Error: s.w.errorJSON(err)})
	case next != "" && s.lines:
		err = s.write(httpwire.NextJSON{Type: "next", Next: next})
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
	line, err := httpwire.EncodeJSON(item)
	if err != nil {
		return err
	}
	return s.writeLine(line)
}

// writeLine writes JSON that ends in a newline.
func (s *entryStream) writeLine(line []byte) error {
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

// writeLarge is write for an entry that is too large to encode at once.
func (s *entryStream) writeLarge(j httpwire.EntryJSON) error {
	if s.begun {
		s.punctuate(",")
	}
	s.begin()
	if _, err := streamJSON(s.buf, j); err != nil {
		return fmt.Errorf("write entry: %w", err)
	}
	if s.lines {
		_ = s.buf.WriteByte('\n') // the error is sticky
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
		s.w.Header().Set("Content-Type", httpwire.TypeNDJSON)
	}
	s.punctuate(`{"entries":[`)
}

// punctuate writes text only if the output is a JSON document.
func (s *entryStream) punctuate(text string) {
	if !s.lines {
		_, _ = s.buf.WriteString(text)
	}
}

// writeEntry responds with one entry.
func writeEntry(w *responseWriter, r *http.Request, e kv.Entry) error {
	j := entryJSONFor(r, e)
	sendValueOnce(w, r, &j)
	if namesHeldValue(r) {
		w.vary(httpwire.HeaderPrefer)
		w.vary(httpwire.HeaderHave)
	}
	if prefers(r, httpwire.PreferPatches) {
		defer w.server.config.Memory.Release(sendPatches(r.Context(), w, r, &j, heldValueOf(r)))
	}
	if entryBytes(e) <= smallJSONBytes {
		return writeSmallJSON(w, j)
	}
	return writeJSON(w, j)
}
