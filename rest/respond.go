package rest

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/input"
	"github.com/kvnode/kvnode/internal/strictjson"
	"github.com/kvnode/kvnode/kv"
)

var errTakesNoBody = fmt.Errorf("%w: this takes no body: see /v1/openapi.yaml for its query parameters", ErrBadRequest)

//go:embed openapi.yaml
var openAPIDocument string

// OpenAPI returns the description of the paths, as every node serves it at /v1/openapi.yaml.
func OpenAPI() string { return openAPIDocument }

func openAPI(w *responseWriter, _ *http.Request) error {
	return writeBytes(w, "application/yaml", []byte(openAPIDocument))
}

// fail answers with the error. An answer that has begun already is cut, so that the client does not take it for a whole one.
func (s *Server) fail(t *responseWriter, err error) {
	if t.wrote {
		panic(http.ErrAbortHandler)
	}
	p := ProblemOf(err)
	if p.Status == http.StatusInternalServerError {
		s.log.Error("request failed", "error", err)
	}
	if p.Status == http.StatusServiceUnavailable {
		t.setHeader("Retry-After", "1")
	}
	s.noteDenial(t.Header(), err)
	body, encodeErr := encodeJSON(newErrorJSON(err))
	if encodeErr != nil {
		panic(http.ErrAbortHandler)
	}
	t.setHeader("Content-Type", "application/json")
	t.setHeader("X-Content-Type-Options", "nosniff")
	t.setHeader("Content-Length", strconv.Itoa(len(body)))
	t.WriteHeader(p.Status)
	if _, writeErr := t.Write(body); writeErr != nil {
		s.log.Debug("error not delivered", "error", writeErr)
	}
}

// causeDiskFull is not a code of its own, because clients of release 6 take an unknown code for an internal error.
const causeDiskFull = "disk_full"

func newErrorJSON(err error) *ErrorJSON {
	j := &ErrorJSON{Code: ProblemOf(err).Code, Message: err.Error(), Refused: NewRefusedJSON(err)}
	if j.Refused == nil && errors.Is(err, kv.ErrDiskFull) {
		j.Cause = causeDiskFull
	}
	return j
}

// encodeJSON encodes on one line and leaves '<', '>' and '&' as they are.
func encodeJSON(v any) ([]byte, error) {
	var buf bytes.Buffer
	encoder := json.NewEncoder(&buf)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return nil, fmt.Errorf("encode json: %w", err)
	}
	return buf.Bytes(), nil
}

func writeJSON(w *responseWriter, v any) error {
	body, err := encodeJSON(v)
	if err != nil {
		return err
	}
	return writeBytes(w, "application/json", body)
}

func writeBytes(w *responseWriter, contentType string, body []byte) error {
	w.setHeader("Content-Type", contentType)
	w.setHeader("X-Content-Type-Options", "nosniff")
	w.setHeader("Content-Length", strconv.Itoa(len(body)))
	if _, err := w.Write(body); err != nil {
		return fmt.Errorf("write answer: %w", err)
	}
	return nil
}

// readBody reads at most limit bytes and returns tooLarge when there are more.
func readBody(w *responseWriter, r *http.Request, limit int, tooLarge error) ([]byte, error) {
	if r.ContentLength > int64(limit) {
		return nil, fmt.Errorf("%w: got %d bytes", tooLarge, r.ContentLength)
	}
	body, err := w.readAll(http.MaxBytesReader(w, r.Body, int64(limit)), r.ContentLength)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, fmt.Errorf("%w: got more than %d bytes", tooLarge, limit)
	}
	if errors.Is(err, kv.ErrOverloaded) || errors.Is(err, ErrRequestTooLarge) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("%w: read body: %w", ErrBadRequest, err)
	}
	return body, nil
}

// withoutBody makes a handler refuse a body, except for the blank ones that some clients send with every request.
func withoutBody(handle handler, refusal error) handler {
	const maxBlankBytes = 1 << 10
	return func(w *responseWriter, r *http.Request) error {
		if r.ContentLength == 0 {
			return handle(w, r)
		}
		body, err := readBody(w, r, maxBlankBytes, refusal)
		if err != nil {
			return err
		}
		if !slices.Contains([]string{"", "{}", "null"}, strings.Join(strings.Fields(string(body)), "")) {
			return refusal
		}
		return handle(w, r)
	}
}

// isJSON reports whether a body may be JSON. So may one that says it is a form, or nothing: that is what 'curl -d' and others say of all they send.
func isJSON(contentType string) bool {
	mediaType, _, err := mime.ParseMediaType(contentType)
	return contentType == "" || err == nil && (mediaType == "application/json" || mediaType == "application/x-www-form-urlencoded")
}

// readJSON decodes the body, strictly: see package strictjson. An empty body leaves v as it is where that is optional.
func readJSON(w *responseWriter, r *http.Request, limit int, optional bool, v any) error {
	body, err := readBody(w, r, limit, ErrRequestTooLarge)
	if err != nil {
		return err
	}
	if optional && len(body) == 0 {
		return nil
	}
	if contentType := r.Header.Get("Content-Type"); !isJSON(contentType) {
		return fmt.Errorf("%w, not %q", ErrBadMediaType, contentType)
	}
	text, err := input.Text(body)
	if err != nil {
		return asBadRequest(err)
	}
	if err := w.reserve(max(len(body), len(text))); err != nil { // what is decoded from it
		return err
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return fmt.Errorf("%w: the body is empty", ErrBadRequest)
	}
	if err := strictjson.Decode(text, v); err != nil {
		return asBadRequest(err)
	}
	return nil
}

func asBadRequest(err error) error {
	const what = "the body is not the JSON that is wanted here"
	return fmt.Errorf("%w: %s: %s", ErrBadRequest, what, strings.Replace(err.Error(), ErrBadRequest.Error()+": ", "", 1))
}
