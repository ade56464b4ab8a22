package httpserver

// The plain HTTP API serves one table as GET, PUT and DELETE of /KEY, with the status codes and
// headers of seppen. Its entity tags are content hashes, and only a response with status 200 has a
// body. It shares logins, rights and admission with the other routes, and is never forwarded.

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// rawPathOf returns the path as the client has sent it.
func rawPathOf(u *url.URL) string { return cmp.Or(u.RawPath, u.EscapedPath()) }

// isPlainAPI reports whether a request is for the plain API. The node's own paths win, unless a
// letter of them is percent-encoded.
func (s *Server) isPlainAPI(r *http.Request) bool {
	if s.config.PlainTable == nil {
		return false
	}
	path := rawPathOf(r.URL)
	return !strings.HasPrefix(path, "/v1/") && !slices.Contains([]string{"/healthz", "/readyz", "/metrics"}, path)
}

func (s *Server) servePlainAPI(w *responseWriter, r *http.Request) {
	w.stats = cmp.Or(s.plainStats[r.Method], s.otherStats).Begin(s.config.PlainTable.Name())
	role := access.Read // on the whole table, and not for end users, since the requests bypass the gateway's view
	if r.Method == http.MethodPut || r.Method == http.MethodDelete {
		role = access.Write
	}
	r = r.WithContext(r.Context())
	r.URL = &url.URL{Path: r.URL.Path, RawPath: r.URL.RawPath} // the query is ignored
	rt := route{
		need:   func(*http.Request) (access.Right, bool) { return access.On(role, s.config.PlainTable.Name()), true },
		handle: s.handlePlain, conditional: true, isNeverForwarded: true, stream: r.URL.Path == "/",
	}
	switch err := s.authorize(w, r, rt); {
	case errors.Is(err, kv.ErrNoTable):
		s.fail(r.Context(), w, kv.ErrNotReady) // 404 would claim that the key is absent
	case err != nil:
		s.fail(r.Context(), w, err)
	}
}

func (s *Server) handlePlain(w *responseWriter, r *http.Request) error {
	segment := strings.TrimSuffix(strings.TrimPrefix(rawPathOf(r.URL), "/"), "/")
	key, err := url.PathUnescape(segment)
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	switch {
	case err != nil || strings.Contains(segment, "/"):
		return rest.ErrNoResource
	case key == "" && !isRead:
		w.setHeader("Allow", "GET")
		return rest.ErrBadMethod
	case !isRead && r.Method != http.MethodPut && r.Method != http.MethodDelete:
		w.setHeader("Allow", "GET, PUT, DELETE")
		return rest.ErrBadMethod
	case !acceptsOctets(headerLines(r, "Accept")):
		return w.writeStatus(http.StatusNotAcceptable)
	case !s.gateway.Ready() || !s.config.PlainTable.Exists():
		return kv.ErrNotReady
	case key == "":
		return s.listPlain(w, r)
	}
	c, err := plainConditionOf(r)
	switch {
	case err != nil:
		return err
	case isRead:
		return s.getPlain(w, r, key, c)
	case r.Method == http.MethodPut:
		return s.putPlain(w, r, strings.Clone(key), c.forWrite())
	}
	existed, err := s.config.PlainTable.Delete(r.Context(), key, c.forWrite())
	if err == nil && !existed {
		return kv.ErrNotFound
	}
	return noContent(w, err)
}

// writeStatus sends a response without a body.
func (rw *responseWriter) writeStatus(status int) error {
	rw.setHeader("Content-Length", "0")
	rw.WriteHeader(status)
	return nil
}

// acceptsOctets lets the most specific media range that matches decide (RFC 9110, section 12.5.1).
func acceptsOctets(lines []string) bool {
	best, isAccepted := -1, len(lines) == 0
	for item := range strings.SplitSeq(strings.Join(lines, ","), ",") {
		mediaType, params, _ := mime.ParseMediaType(item) // a malformed item matches nothing
		if rank := slices.Index([]string{"*/*", "application/*", httpwire.TypeOctets}, mediaType); rank > best {
			quality, _ := strconv.ParseFloat(cmp.Or(params["q"], "1"), 64)
			best, isAccepted = rank, quality > 0
		}
	}
	return isAccepted
}

func (s *Server) listPlain(w *responseWriter, r *http.Request) error {
	w.setHeader("Content-Type", httpwire.TypeOctets)
	w.setHeader("X-Content-Type-Options", "nosniff")
	out, separator := bufio.NewWriter(w), ""
	_, err := w.store().Page(r.Context(), s.config.PlainTable.Name(), kv.Query{KeysOnly: true}, func(e kv.Entry) error {
		_, err := out.WriteString(separator + e.Key)
		separator = "\n"
		return err
	})
	if err != nil {
		return err
	}
	return out.Flush()
}

func (s *Server) getPlain(w *responseWriter, r *http.Request, key string, c plainCondition) error {
	v, err := s.config.PlainTable.Open(r.Context(), key)
	if errors.Is(err, kv.ErrNotFound) && !c.matches(nil) {
		return kv.ErrConflict
	}
	if err != nil {
		return err
	}
	defer func() { _ = v.Close() }() // it was only read
	if !c.matches(v.Entry.Content) {
		return kv.ErrConflict
	}
	w.setHeader("Etag", httpwire.Quote(v.Entry.Content.Hash))
	if namesContent(c.noneMatch, v.Entry.Content) {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	if err := w.pinEntry(r.Context(), v.Entry, entryBytes(v.Entry)); err != nil {
		return err
	}
	return sendValue(w, r, v, v.Entry.Content.Size, "", "")
}

func (s *Server) putPlain(w *responseWriter, r *http.Request, key string, holds valueio.Condition) error {
	if err := s.config.PlainTable.Check(r.Context(), key, holds); err != nil {
		return err
	}
	if !strings.EqualFold(strings.Join(r.Header["Content-Type"], ","), httpwire.TypeOctets) {
		return rest.ErrBadMediaType
	}
	body, err := s.plainBody(w, r)
	if err != nil {
		return err
	}
	existed, err := s.config.PlainTable.Put(r.Context(), key, body, holds)
	if err == nil && !existed {
		return w.writeStatus(http.StatusCreated)
	}
	return noContent(w, err)
}

// plainBody counts a value that is not streamed towards the memory of request bodies.
func (s *Server) plainBody(w *responseWriter, r *http.Request) (io.Reader, error) {
	if s.gateway.IsContentTable(s.config.PlainTable.Name()) {
		return streamedBody(w, r)
	}
	value, err := readBody(w, r, kv.MaxValueBytes, kv.ErrValueTooLarge)
	return bytes.NewReader(value), err
}

// plainCondition holds the lines of If-Match and If-None-Match.
type plainCondition struct{ match, noneMatch []string }

func plainConditionOf(r *http.Request) (plainCondition, error) {
	c := plainCondition{match: headerLines(r, "If-Match"), noneMatch: headerLines(r, "If-None-Match")}
	tags, matchErr := parseTags(c.match)
	_, noneMatchErr := parseTags(c.noneMatch)
	isWeak := slices.ContainsFunc(tags, func(tag string) bool { return strings.HasPrefix(tag, "W/") })
	if isWeak || matchErr != nil && !isStar(c.match) || noneMatchErr != nil && !isStar(c.noneMatch) || r.Header[httpwire.HeaderContext] != nil {
		return c, rest.ErrBadRequest
	}
	return c, nil
}

func namesContent(lines []string, current *kv.Content) bool {
	return current != nil && isTagged(lines, httpwire.Quote(current.Hash))
}

func (c plainCondition) matches(current *kv.Content) bool {
	return len(c.match) == 0 || namesContent(c.match, current)
}

func (c plainCondition) forWrite() valueio.Condition {
	if len(c.match)+len(c.noneMatch) == 0 {
		return nil
	}
	return func(current *kv.Content) bool { return c.matches(current) && !namesContent(c.noneMatch, current) }
}
