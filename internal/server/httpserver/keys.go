package httpserver

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/partial"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// keyOf returns the request's key, from the query or the path.
func keyOf(r *http.Request) string {
	if key, isGiven := param(r, "key"); isGiven {
		return key
	}
	return r.PathValue("key")
}

// getKey responds with the raw value, or with the whole entry as JSON if siblings are requested.
// The values of a bag are a JSON array.
func (s *Server) getKey(w *responseWriter, r *http.Request) error {
	siblings, err := boolParam(r, "siblings")
	switch {
	case err != nil:
		return err
	case hasParam(r, httpwire.ParamSibling):
		return getSibling(w, r)
	}
	e, stream, err := s.readKey(w, r, !siblings)
	if stream != nil {
		defer func() { _ = stream.Close() }() // it was only read
	}
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	if err := w.pinResult(r.Context(), &e); err != nil {
		return err
	}
	hasShortAnswer := siblings && err == nil && namesHeldValue(r)
	tag := etagIfUsed(r, e, hasShortAnswer)
	if !siblings {
		e.Context = partial.Context(e)
	}
	if !hasShortAnswer {
		setReadHeaders(w, e, tag)
	}
	switch mismatch := checkReadMatches(r, tag); {
	case err != nil && (!siblings || len(e.Siblings) == 0):
		return err
	case mismatch != nil:
		return mismatch
	case isTagged(headerLines(r, "If-None-Match"), tag):
		w.WriteHeader(http.StatusNotModified)
		return nil
	case siblings:
		return writeEntry(w, r, e)
	case stream != nil:
		return sendRange(w, r, stream, *e.Content, tag)
	case len(e.Values) > 0:
		return writeJSON(w, httpwire.NewValuesJSON(e.Values))
	default:
		return writeBytes(w, httpwire.TypeOctets, e.Value)
	}
}

func setReadHeaders(w *responseWriter, e kv.Entry, tag string) {
	if setEntryHeaders(w, e, tag); len(e.Siblings) > 1 && partial.Is(e.Context) {
		w.setHeader("Etag", "W/"+tag) // a write with If-Match would replace siblings that the reader has not merged
	}
}

func setEntryHeaders(w *responseWriter, e kv.Entry, tag string) {
	if e.Context != "" {
		w.setHeader(httpwire.HeaderContext, e.Context)
		w.setHeader("Etag", tag)
	}
	if e.Content != nil {
		setContentHeaders(w, e.Content)
		setUploadedHeader(w, e.Siblings)
	}
	if e.Type != "" {
		w.setHeader(httpwire.HeaderType, string(e.Type))
	}
	if e.State != "" {
		w.setHeader(httpwire.HeaderState, string(e.State))
	}
	if e.Pending {
		w.setHeader(httpwire.HeaderPending, "true")
	}
	if e.NumOverlaps > 0 {
		w.setHeader(httpwire.HeaderOverlaps, strconv.Itoa(e.NumOverlaps))
	}
	if !e.Expires.IsZero() {
		w.setHeader(httpwire.HeaderExpires, e.Expires.UTC().Format(time.RFC3339Nano))
		w.setHeader(httpwire.HeaderTTL, strconv.FormatInt(e.TTL.Milliseconds(), 10))
	}
	w.setHeader(httpwire.HeaderSiblings, strconv.Itoa(len(e.Siblings)))
}

// etagIfUsed returns "" if the tag is neither sent nor compared. It costs a hash of the whole merged value.
func etagIfUsed(r *http.Request, e kv.Entry, hasShortAnswer bool) string {
	hasCondition := r.Header["If-Match"] != nil || r.Header["If-None-Match"] != nil
	if hasShortAnswer && !hasCondition {
		return ""
	}
	return etag(e)
}

// etag identifies the versions that were read. For a key with siblings it adds a hash of the
// resolved view, which can change while the versions do not.
func etag(e kv.Entry) string {
	if len(e.Siblings) < 2 {
		return httpwire.Quote(kv.Tag(e.Context))
	}
	if e.Content != nil {
		e.Value = []byte(e.Content.Hash) // the value is not always loaded
	}
	view := sha256.New()
	_, _ = fmt.Fprintf(view, `%s %t %q "`, e.State, e.Deleted, e.Reason) // a hash does not fail
	var quoted []byte
	for piece := range piecesOf(httpwire.AsString(e.Value)) { // quoted at once, it could take four times its size
		quoted = strconv.AppendQuote(quoted[:0], piece)
		view.Write(quoted[1 : len(quoted)-1])
	}
	view.Write([]byte(`"`))
	return `"` + kv.Tag(e.Context) + "~" + hex.EncodeToString(view.Sum(nil)[:8]) + `"`
}

// putKey stores the body as the key's value.
func (s *Server) putKey(w *responseWriter, r *http.Request) error {
	expires, err := expiresParam(r)
	if err != nil {
		return err
	}
	tooLarge, read := valueio.ErrNeedsCopies, readValue
	switch isPatch, err := boolParam(r, httpwire.ParamPatch); {
	case err != nil:
		return err
	case isPatch:
		read = readPatch
	case s.gateway.IsContentTable(r.PathValue("table")):
		if saveOf(r) != caller.NoSave {
			return kinds.RefuseSave(r.PathValue("table"))
		}
		if expires.IsZero() {
			return s.putStream(w, r)
		}
		tooLarge = errNeedsTTL
	}
	value, base, err := read(w, r, tooLarge)
	if err != nil {
		return valueio.PreferNoTable(r.Context(), w.store(), r.PathValue("table"), err)
	}
	table, key := r.PathValue("table"), strings.Clone(keyOf(r)) // so that the stored key does not pin the request line
	return s.putTyped(w, r, key, func(ctx context.Context, mediaType string, o kv.WriteOptions) (kv.Written, error) {
		return w.store().Put(ctx, table, []kv.KV{{Key: key, Value: value, Expires: expires, ContentType: mediaType}}, withBase(o, base))
	})
}

// readValue reads the body of a put: the value and, if there is one, the base before it.
func readValue(w *responseWriter, r *http.Request, tooLarge error) (value []byte, base *[]byte, err error) {
	if r, base, err = takeBase(w, r, kv.MaxValueBytes, tooLarge); err != nil {
		return nil, nil, err
	}
	value, err = readBody(w, r, kv.MaxValueBytes, tooLarge)
	return value, base, err
}

func (s *Server) deleteKey(w *responseWriter, r *http.Request) error {
	base, err := takeOnlyBase(w, r)
	if err != nil {
		return err
	}
	if value, isGiven := param(r, "value"); isGiven { // only for strong tables, which ignore a base
		return removeValue(w, r, []byte(value))
	}
	table, key := r.PathValue("table"), keyOf(r)
	return s.writeKey(w, r, key, func(ctx context.Context, o kv.WriteOptions) (kv.Written, error) {
		return w.store().Delete(ctx, table, []string{key}, withBase(o, base))
	})
}

// remove removes the value in the body, which may be too large for the parameter of deleteKey.
func (s *Server) remove(w *responseWriter, r *http.Request) error {
	if !hasParam(r, "key") {
		return fmt.Errorf("%w: name the key in the query, as in ?key=anna", rest.ErrBadRequest)
	}
	value, err := readBody(w, r, kv.MaxValueBytes, kv.ErrValueTooLarge)
	if err != nil {
		return err
	}
	return removeValue(w, r, value)
}

func removeValue(w *responseWriter, r *http.Request, value []byte) error {
	var removal kv.Removal
	written, previous, err := writeAsRequested(r, func(ctx context.Context, o kv.WriteOptions) (_ kv.Written, err error) {
		removal, err = w.store().Remove(ctx, r.PathValue("table"), keyOf(r), value, o)
		return removal.Written, err
	})
	if err != nil {
		return err
	}
	setWrittenHeaders(w, written)
	return writeJSON(w, httpwire.RemovalJSON{WrittenJSON: httpwire.NewWrittenJSON([]string{keyOf(r)}, written, previous), Removed: removal.Removed})
}

type writeFunc func(ctx context.Context, o kv.WriteOptions) (kv.Written, error)

// writeKey is the common part of putKey and deleteKey.
func (s *Server) writeKey(w *responseWriter, r *http.Request, key string, write writeFunc) error {
	written, previous, err := writeAsRequested(r, write)
	if err != nil {
		return err
	}
	return writeWritten(w, key, written, previous)
}

// writeAsRequested writes one key with the request's options and condition. It also reports whether
// the response is to include the previous entry.
func writeAsRequested(r *http.Request, write writeFunc) (written kv.Written, previous bool, err error) {
	o, optionsErr := optionsOf(r)
	condition, conditionErr := conditionOf(r)
	previous, previousErr := boolParam(r, "previous")
	allowsUnresolved, allowErr := boolParam(r, httpwire.ParamAllowUnresolved)
	if err := cmp.Or(optionsErr, conditionErr, previousErr, allowErr); err != nil {
		return written, false, err
	}
	o.AllowUnresolved = allowsUnresolved
	written, err = writeIf(r, condition, o, write)
	return written, previous, err
}

// writeWritten responds with the result of writing one key.
func writeWritten(w *responseWriter, key string, written kv.Written, previous bool) error {
	setWrittenHeaders(w, written)
	if r, ok := httpwire.ShortWrittenOf(key, written); ok && !previous {
		return writeBytes(w, "application/json", r.Encode())
	}
	return writeJSON(w, httpwire.NewWrittenJSON([]string{key}, written, previous))
}

func setWrittenHeaders(w *responseWriter, written kv.Written) {
	if len(written.Contexts) == 1 && written.Contexts[0] != "" {
		w.setHeader(httpwire.HeaderContext, written.Contexts[0])
		w.setHeader("Etag", httpwire.Quote(kv.Tag(written.Contexts[0])))
	}
	setLateHeader(w, written)
}

func setLateHeader(w *responseWriter, written kv.Written) {
	if written.Late {
		w.setHeader(httpwire.HeaderLate, "true")
	}
}

// optionsOf returns the write options in the query and the headers, except for the condition. The route has refused
// those that it does not take.
func optionsOf(r *http.Request) (o kv.WriteOptions, err error) {
	if o.Ack, err = ackParam(r); err != nil {
		return o, err
	}
	if hasParam(r, "ttl") {
		ttl, err := ttlParam(r)
		if err != nil {
			return o, err
		}
		o.TTL = &ttl
	}
	o.Internal.Save = saveOf(r)
	o.Internal.Claim, err = claimOf(r)
	return o, err
}

func ackParam(r *http.Request) (kv.AckLevel, error) {
	name, isGiven := param(r, "ack")
	level := kv.AckLevel(name)
	if isGiven && !tablerules.IsAckLevel(level) {
		return "", fmt.Errorf("%w: ack is %s, not %q", rest.ErrBadRequest, tablerules.AckNames, level)
	}
	return level, nil
}

// ttlParam parses the parameter ttl. It refuses an empty value, so that an unset shell variable
// does not make a key permanent.
func ttlParam(r *http.Request) (time.Duration, error) {
	ttl, _ := param(r, "ttl")
	if ttl == "" {
		return 0, fmt.Errorf("%w; give it in the query, as in ttl=30m", kv.ErrBadTTL)
	}
	return kv.TTL(ttl).Duration()
}

// expiresParam parses the parameter expires. It returns the zero time if it is absent.
func expiresParam(r *http.Request) (time.Time, error) {
	expires, isGiven := param(r, "expires")
	switch {
	case !isGiven:
		return time.Time{}, nil
	case hasParam(r, "ttl"):
		return time.Time{}, fmt.Errorf("%w: give ttl or expires, not both", rest.ErrBadRequest)
	}
	expiry, err := time.Parse(time.RFC3339, strings.ReplaceAll(expires, " ", "+")) // an unescaped + in the zone offset arrives as a space
	if err != nil || expiry.IsZero() {
		return time.Time{}, fmt.Errorf("%w: expires is a time such as 2030-01-31T12:00:00Z, not %.40q", rest.ErrBadRequest, expires)
	}
	return expiry, nil
}

// update holds the arguments that the verbs of kv.Updater share.
type update struct {
	table, key string
	options    kv.WriteOptions
	previous   bool
}

// updateOf parses those arguments from the query.
func updateOf(r *http.Request) (u update, err error) {
	if !hasParam(r, "key") {
		return u, fmt.Errorf("%w: name the key in the query, as in ?key=visits", rest.ErrBadRequest)
	}
	u = update{table: r.PathValue("table"), key: keyOf(r)}
	if u.options, err = optionsOf(r); err != nil {
		return u, err
	}
	u.previous, err = boolParam(r, "previous")
	return u, err
}

// incr adds to the number at a key.
func (s *Server) incr(w *responseWriter, r *http.Request) error {
	u, err := updateOf(r)
	if err != nil {
		return err
	}
	by := int64(1)
	if query := r.URL.Query(); query.Has("by") {
		if by, err = strconv.ParseInt(query.Get("by"), 10, 64); err != nil {
			return fmt.Errorf("%w: by is a whole number of 64 bits, not %.40q", rest.ErrBadRequest, query.Get("by"))
		}
	}
	counted, err := w.store().Incr(r.Context(), u.table, u.key, by, u.options)
	if err != nil {
		return err
	}
	setWrittenHeaders(w, counted.Written)
	return writeJSON(w, httpwire.CountedJSON{WrittenJSON: httpwire.NewWrittenJSON([]string{u.key}, counted.Written, u.previous), Number: counted.Number})
}

// expire sets a key's time to live.
func (s *Server) expire(w *responseWriter, r *http.Request) error {
	u, err := updateOf(r)
	if err != nil {
		return err
	}
	ttl, err := ttlParam(r)
	if err != nil {
		return err
	}
	written, err := w.store().Expire(r.Context(), u.table, u.key, ttl, u.options)
	if err != nil {
		return err
	}
	return writeWritten(w, u.key, written, u.previous)
}

// persist removes a key's expiry time.
func (s *Server) persist(w *responseWriter, r *http.Request) error {
	u, err := updateOf(r)
	if err != nil {
		return err
	}
	written, err := w.store().Expire(r.Context(), u.table, u.key, kv.Forever, u.options)
	if err != nil {
		return err
	}
	return writeWritten(w, u.key, written, u.previous)
}

func (s *Server) explain(w *responseWriter, r *http.Request) error {
	if !r.URL.Query().Has("key") {
		return fmt.Errorf("%w: name the key in the query, as in ?key=anna", rest.ErrBadRequest)
	}
	x, err := w.store().Explain(r.Context(), r.PathValue("table"), keyOf(r))
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewExplanationJSON(x))
}
