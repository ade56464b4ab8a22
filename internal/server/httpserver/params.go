package httpserver

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/units"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// param returns one parameter of a query that has passed checkQuery, without building a map.
func param(r *http.Request, name string) (value string, isGiven bool) {
	if query := r.URL.RawQuery; !strings.Contains(query, name) && !strings.Contains(query, "%") {
		return "", false
	}
	for pair := range strings.SplitSeq(r.URL.RawQuery, "&") {
		key, value, _ := strings.Cut(pair, "=")
		if key, _ = url.QueryUnescape(key); key == name {
			value, _ = url.QueryUnescape(value)
			return value, true
		}
	}
	return "", false
}

func hasParam(r *http.Request, name string) bool {
	_, isGiven := param(r, name)
	return isGiven
}

// checkQuery refuses unknown and repeated parameters. Ignoring a misspelled "ack", for example,
// could silently weaken a write.
func checkQuery(raw string, known []string) error {
	if raw == "" || isPlainQuery(raw, known) {
		return nil
	}
	query, err := url.ParseQuery(raw)
	if err != nil {
		return fmt.Errorf("%w: query: %w", rest.ErrBadRequest, err)
	}
	var problems []error
	for _, name := range slices.Sorted(maps.Keys(query)) {
		switch {
		case !slices.Contains(known, name):
			problems = append(problems, fmt.Errorf("%w: unknown query parameter %q; known here: %q", rest.ErrBadRequest, name, known))
		case len(query[name]) > 1:
			problems = append(problems, fmt.Errorf("%w: query parameter %q is given more than once", rest.ErrBadRequest, name))
		}
	}
	return errors.Join(problems...)
}

// isPlainQuery is the fast path of checkQuery: it accepts a typical valid query without building a
// map.
func isPlainQuery(raw string, known []string) bool {
	var seen uint64
	for pair := range strings.SplitSeq(raw, "&") {
		name, value, _ := strings.Cut(pair, "=")
		i := slices.Index(known, name)
		if _, err := url.QueryUnescape(value); err != nil || i < 0 || seen&(1<<i) != 0 || strings.Contains(value, ";") {
			return false
		}
		seen |= 1 << i
	}
	return true
}

// refuseEmptyParams returns an error if any of the named parameters is given without a value.
func refuseEmptyParams(r *http.Request, names ...string) error {
	for _, name := range names {
		if value, isGiven := param(r, name); isGiven && value == "" {
			return fmt.Errorf("%w: %s is empty: give it a value, or leave it out", rest.ErrBadRequest, name)
		}
	}
	return nil
}

// boolParam parses a parameter that is "true" or "false". Absent means false.
func boolParam(r *http.Request, name string) (bool, error) {
	switch value, isGiven := param(r, name); {
	case !isGiven:
		return false, nil
	case value == "":
		return false, fmt.Errorf("%w: %s has no value: write %s=true", rest.ErrBadRequest, name, name)
	case value == "true", value == "false":
		return value == "true", nil
	default:
		return false, fmt.Errorf("%w: %s is true or false, not %q", rest.ErrBadRequest, name, value)
	}
}

// uintParam parses a parameter that is a non-negative integer. Absent means 0.
func uintParam(r *http.Request, name string) (uint64, error) {
	value, isGiven := param(r, name)
	if !isGiven {
		return 0, nil
	}
	n, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: %s is a whole number from 0, not %q", rest.ErrBadRequest, name, value)
	}
	return n, nil
}

// durationParam parses a number of units, or a duration such as 90s, which it rounds up to whole
// units. Absent means 0.
func durationParam(r *http.Request, name string, unit time.Duration) (uint64, error) {
	if n, err := uintParam(r, name); err == nil {
		return n, nil
	}
	value, _ := param(r, name)
	d, err := units.ParseDuration(value)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("%w: %s is a whole number from 0, or a duration such as 30s, not %.40q", rest.ErrBadRequest, name, value)
	}
	return (uint64(d) + uint64(unit) - 1) / uint64(unit), nil
}

// sizeParam parses a number of bytes, or a size such as 64MiB. Absent means 0.
func sizeParam(r *http.Request, name string) (uint64, error) {
	if n, err := uintParam(r, name); err == nil {
		return n, nil
	}
	value, _ := param(r, name)
	n, err := units.ParseBytes(value)
	if err != nil {
		return 0, fmt.Errorf("%w: %s %.40q %w", rest.ErrBadRequest, name, value, err)
	}
	return uint64(n), nil
}

// checkHeaders refuses headers that ask for something the route would not do. Unknown headers are
// allowed, since proxies add their own, unless they start with "Kvnode-".
func checkHeaders(r *http.Request, rt route) error {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return refuseRepeated(httpwire.HeaderLastEvent, r.Header[httpwire.HeaderLastEvent])
	}
	for name, lines := range r.Header {
		if err := checkWriteHeader(r, rt, name, lines); err != nil {
			return err
		}
	}
	return nil
}

func checkWriteHeader(r *http.Request, rt route, name string, lines []string) error {
	switch name {
	case httpwire.HeaderContext, "If-Match", "If-None-Match":
		if !rt.conditional {
			return fmt.Errorf("%w: %s is for puts and deletes of one key; the conditions of a transaction are in its body", rest.ErrBadRequest, name)
		}
		if name == httpwire.HeaderContext { // an empty one has a meaning; see conditionOf
			return refuseRepeated(name, lines)
		}
		return refuseEmpty(name, lines)
	case httpwire.HeaderIdempotencyKey:
		return cmp.Or(refuseRepeated(name, lines), refuseEmpty(name, lines))
	case httpwire.HeaderRetry:
		return checkRetry(r, rt)
	case httpwire.HeaderSave:
		return checkSave(r, rt)
	case httpwire.HeaderSkipCheck:
		return checkSkipHeader(rt, lines)
	case httpwire.HeaderBaseLength:
		return checkBaseLength(r, rt)
	case "If-Unmodified-Since":
		if r.Header["If-Match"] == nil { // If-Match overrides it (RFC 9110, section 13.1.4)
			return fmt.Errorf("%w: %s is not supported: send the key's ETag as If-Match", rest.ErrBadRequest, name)
		}
	case "Content-Range", "Range":
		return fmt.Errorf("%w: %s is not supported in a write: send the whole value", rest.ErrBadRequest, name)
	case httpwire.HeaderTTL, httpwire.HeaderExpires:
		return fmt.Errorf("%w: %s is a header of answers: write with ?ttl= or ?expires=", rest.ErrBadRequest, name)
	case httpwire.HeaderOwner:
		if !rt.ownable {
			return fmt.Errorf("%w: %s is for puts and deletes: leave it out", rest.ErrBadRequest, name)
		}
	case httpwire.HeaderBase, httpwire.HeaderProxied, httpwire.HeaderReplica:
	default:
		if strings.HasPrefix(name, "Kvnode-") {
			return fmt.Errorf("%w: %.64s is not a header of requests: see /v1/openapi.yaml", rest.ErrBadRequest, name)
		}
	}
	return nil
}

func checkRetry(r *http.Request, rt route) error {
	switch {
	case !rt.retriable:
		return fmt.Errorf("%w: %s is for puts and deletes: leave it out", rest.ErrBadRequest, httpwire.HeaderRetry)
	case r.Header[httpwire.HeaderIdempotencyKey] == nil:
		return fmt.Errorf("%w: %s needs the %s of the first attempt", rest.ErrBadRequest, httpwire.HeaderRetry, httpwire.HeaderIdempotencyKey)
	}
	_, err := uintHeader(r, httpwire.HeaderRetry)
	return err
}

func checkBaseLength(r *http.Request, rt route) error {
	if !rt.takesBase {
		return fmt.Errorf("%w: %s is for puts and deletes of one key: leave it out", rest.ErrBadRequest, httpwire.HeaderBaseLength)
	}
	_, err := baseLengthOf(r)
	return err
}

// uintHeader parses a header that is given once, and is a non-negative integer.
func uintHeader(r *http.Request, name string) (int64, error) {
	lines := r.Header[name]
	if err := cmp.Or(refuseRepeated(name, lines), refuseEmpty(name, lines)); err != nil {
		return 0, err
	}
	n, err := strconv.ParseUint(lines[0], 10, 63)
	if err != nil {
		return 0, fmt.Errorf("%w: the header %s is a whole number from 0, not %.40q", rest.ErrBadRequest, name, lines[0])
	}
	return int64(n), nil
}

// retryOf returns kv.CallOptions.Retry, which is positive even if the header says 0.
func retryOf(r *http.Request) time.Duration {
	if r.Header[httpwire.HeaderRetry] == nil {
		return 0
	}
	seconds, _ := uintHeader(r, httpwire.HeaderRetry) // checkRetry has refused a bad value in a write
	return max(time.Duration(min(seconds, maxWaitSeconds))*time.Second, time.Nanosecond)
}

func refuseRepeated(name string, lines []string) error {
	if len(lines) > 1 {
		return fmt.Errorf("%w: the header %s is given more than once", rest.ErrBadRequest, name)
	}
	return nil
}

// refuseEmpty refuses an empty header, which is usually an unset shell variable.
func refuseEmpty(name string, lines []string) error {
	if strings.TrimSpace(strings.Join(lines, "")) == "" {
		return fmt.Errorf("%w: the header %s is empty: give it a value, or leave it out", rest.ErrBadRequest, name)
	}
	return nil
}

// accepts reports whether any line of the Accept header names the media type.
func accepts(r *http.Request, mediaType string) bool {
	return strings.Contains(strings.Join(r.Header["Accept"], ","), mediaType)
}

// readParams returns the query parameters of a read: the given ones, plus those of the call options.
func readParams(params ...string) []string {
	return append(params, httpwire.ParamRead, httpwire.ParamAtLeast)
}

// needsCallOptions reports whether a request has call options, or its response may have a version
// to report. Other requests skip the allocations of applyCallOptions.
func (s *Server) needsCallOptions(r *http.Request) bool {
	return r.Header[httpwire.HeaderIdempotencyKey] != nil || s.gateway.HasStrongTables() || hasParam(r, httpwire.ParamRead) || hasParam(r, httpwire.ParamAtLeast)
}

// applyCallOptions puts the request's call options into its context.
func applyCallOptions(w *responseWriter, r *http.Request) (*http.Request, error) {
	read, isGiven := param(r, httpwire.ParamRead)
	if isGiven && read != "local" && read != "majority" {
		return nil, fmt.Errorf("%w: read is majority or local, not %.40q", rest.ErrBadRequest, read)
	}
	atLeast, err := uintParam(r, httpwire.ParamAtLeast)
	_, mayWantPrevious := param(r, "previous")
	options := kv.CallOptions{
		Local: read == "local", AtLeast: atLeast, OmitPrevious: !mayWantPrevious,
		IdempotencyKey: r.Header.Get(httpwire.HeaderIdempotencyKey), Retry: retryOf(r),
	}
	options.Report = func(b kv.VersionInfo) {
		w.readsCopies = true
		w.setHeader(httpwire.HeaderVersion, strconv.FormatUint(b.Version, 10))
		switch {
		case b.Staleness == kv.Forever:
			w.Header().Set(httpwire.HeaderStaleness, httpwire.UnknownStaleness)
		case options.Local:
			w.Header().Set(httpwire.HeaderStaleness, strconv.FormatInt(b.Staleness.Milliseconds(), 10))
		}
	}
	return r.WithContext(w.store().WithCallOptions(r.Context(), options)), err
}
