package httpserver

// A content table returns the media type that a value was written with. The web console has the same
// origin as the values, and keeps its login there, so no value may ever run as a page or a script:
//
//   - nosniff keeps a browser from choosing another type.
//   - Only passive types are displayed. All others are attachments.
//   - If one is displayed anyway, a sandbox gives it no scripts and an origin of its own.
//   - Neither of those applies to <script src>, so a browser never gets the type of a script.

import (
	"context"
	"mime"
	"net/http"
	"path"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/kvnode/kvnode/internal/base/http/plain"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/mediatype"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
)

const (
	// valuePolicy lets a browser display an image or a video that it has opened, and nothing else.
	valuePolicy = "sandbox; default-src 'none'; img-src 'self'; media-src 'self'; style-src 'unsafe-inline'"
	// typeForm is what curl and urllib send if the user has named no type.
	typeForm = "application/x-www-form-urlencoded"
)

// typedWrite is a put of one key with a media type, which may be empty.
type typedWrite func(ctx context.Context, mediaType string, o kv.WriteOptions) (kv.Written, error)

// putTyped is writeKey for a put, with the media type of the request.
//
// The parameter content_type is stored or refused. The header Content-Type is stored where that is
// possible: most programs send one unasked, and must keep working in other tables.
func (s *Server) putTyped(w *responseWriter, r *http.Request, key string, put typedWrite) error {
	mediaType, err := s.contentTypeOf(w, r)
	if err != nil {
		return err
	}
	return s.writeKey(w, r, key, func(ctx context.Context, o kv.WriteOptions) (kv.Written, error) {
		written, err := put(ctx, mediaType, o)
		if err == nil && s.gateway.IsContentTable(r.PathValue("table")) {
			w.setHeader(httpwire.HeaderUploaded, strconv.FormatInt(time.Now().UnixMilli(), 10))
		}
		return written, err
	})
}

func (s *Server) contentTypeOf(w *responseWriter, r *http.Request) (string, error) {
	table := r.PathValue("table")
	mediaType, isRequired := param(r, httpwire.ParamContentType)
	switch isContent := s.gateway.IsContentTable(table); {
	case isRequired && isContent:
		return mediaType, refuseEmptyParams(r, httpwire.ParamContentType)
	case isRequired:
		if _, err := w.store().Table(r.Context(), table); err != nil {
			return "", err
		}
		return "", valueio.NeedsContentTable("a content type", table)
	case !isContent:
		return "", nil
	}
	if mediaType = r.Header.Get("Content-Type"); mediatype.Essence(mediaType) == typeForm {
		mediaType = ""
	}
	return mediaType, refuseRepeated("Content-Type", r.Header["Content-Type"])
}

// setContentHeaders describes a value of a content table, in any response about it.
func setContentHeaders(w *responseWriter, c *kv.Content) {
	w.setHeader(httpwire.HeaderContent, c.Hash)
	if c.Type != "" {
		w.setHeader(httpwire.HeaderContentType, c.Type)
		w.Header().Add("Vary", "Accept, User-Agent, "+httpwire.HeaderBase)
	}
}

// setUploadedHeader gives the time by which a node later tells whether a backup has a browser's cached file.
func setUploadedHeader(w *responseWriter, versions []kv.Version) {
	var newest int64
	for _, v := range versions {
		newest = max(newest, v.Time.UnixMilli())
	}
	w.setHeader(httpwire.HeaderUploaded, strconv.FormatInt(newest, 10))
}

// setTypeHeaders replaces application/octet-stream in a response that has the bytes of a value.
func setTypeHeaders(w *responseWriter, r *http.Request, mediaType string) {
	if mediaType == "" || isOwnClient(r) {
		return
	}
	w.setHeader("Content-Security-Policy", valuePolicy)
	if !mediatype.IsPassive(mediaType) {
		w.setHeader("Content-Disposition", attachment(keyOf(r)))
	}
	if !mediatype.IsScript(mediaType) || !isBrowser(r) {
		w.setHeader("Content-Type", mediaType)
	}
}

// isOwnClient recognizes the clients for Go, JavaScript and Python. They tell a value from a bag and from
// a proxy's page by the type application/octet-stream.
func isOwnClient(r *http.Request) bool {
	return r.UserAgent() == plain.UserAgent || r.Header[httpwire.HeaderBase] != nil
}

// isBrowser does not rely on Sec-Fetch-Dest alone, which browsers send only to secure origins.
func isBrowser(r *http.Request) bool {
	return strings.HasPrefix(r.UserAgent(), "Mozilla/") || r.Header["Sec-Fetch-Dest"] != nil
}

// attachment returns a Content-Disposition that names the file after the last segment of its key.
func attachment(key string) string {
	if !utf8.ValidString(key) {
		return "attachment"
	}
	return mime.FormatMediaType("attachment", map[string]string{"filename": path.Base(key)})
}
