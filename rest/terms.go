package rest

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// How kv.Terms and kv.Basis travel.
const (
	paramRead            = "read"
	paramAtLeast         = "at_least"
	headerVersion        = "Kvnode-Version"
	headerStaleness      = "Kvnode-Staleness-Ms"
	headerIdempotencyKey = "Idempotency-Key"
	// headerIdempotencyKeyLower is headerIdempotencyKey in a spelling at which net/http does not send a request again whose answer
	// was lost: a table that is always writable would count twice.
	headerIdempotencyKeyLower = "idempotency-key"

	unknownStaleness = "unknown"
)

// readParams adds the parameters of the terms to those of a read.
func (s *Server) readParams(params ...string) []string {
	if !s.gateway.HonorsCallOptions() {
		return params
	}
	return append(params, paramRead, paramAtLeast)
}

// needsCallOptions reports whether a request names any terms, or its answer may have something to report.
func (s *Server) needsCallOptions(r *http.Request) bool {
	return s.gateway.HonorsCallOptions() && (s.gateway.HasStrongTables() || r.Header[headerIdempotencyKey] != nil || hasParam(r, paramRead) || hasParam(r, paramAtLeast))
}

// applyCallOptions puts the terms of a request into its context.
func applyCallOptions(w *responseWriter, r *http.Request) (*http.Request, error) {
	read, isGiven := param(r, paramRead)
	if isGiven && read != "local" && read != "majority" {
		return nil, fmt.Errorf("%w: read is majority or local, not %.40q", ErrBadRequest, read)
	}
	atLeast, err := uintParam(r, paramAtLeast)
	_, mayWantPrevious := param(r, "previous")
	options := kv.CallOptions{Local: read == "local", AtLeast: atLeast, OmitPrevious: !mayWantPrevious, IdempotencyKey: r.Header.Get(headerIdempotencyKey)}
	options.Report = func(b kv.VersionInfo) {
		w.setHeader(headerVersion, strconv.FormatUint(b.Version, 10))
		switch {
		case b.Staleness == kv.Forever:
			w.Header().Set(headerStaleness, unknownStaleness)
		case options.Local:
			w.Header().Set(headerStaleness, strconv.FormatInt(b.Staleness.Milliseconds(), 10))
		}
	}
	return r.WithContext(w.store().WithCallOptions(r.Context(), options)), err
}

// withCallOptions returns the request with those terms that it has a use for.
func (r request) withCallOptions(t kv.CallOptions) request {
	r.needsHeaders = t.Report != nil
	isRead := r.reads()
	if !isRead && t.IdempotencyKey != "" {
		header := http.Header{headerIdempotencyKeyLower: {t.IdempotencyKey}}
		maps.Copy(header, r.header)
		r.header = header
	}
	if isRead && (t.Local || t.AtLeast > 0) {
		query := url.Values{paramAtLeast: {strconv.FormatUint(t.AtLeast, 10)}}
		if maps.Copy(query, r.query); t.Local {
			query.Set(paramRead, "local")
		}
		r.query = query
	}
	return r
}

// sendWithCallOptions is send for a context that has terms.
func (c *Client) sendWithCallOptions(ctx context.Context, r request, options kv.CallOptions) (*http.Response, error) {
	resp, err := c.send(kv.WithCallOptions(ctx, kv.CallOptions{}), r.withCallOptions(options))
	if isBadRequestWith(err, `unknown query parameter "`+paramAtLeast+`"`) {
		err = fmt.Errorf("%w: read and at-least are for reads of keys, at a node that knows consistent tables", kv.ErrUnsupported)
	}
	if resp == nil || options.Report == nil {
		return resp, err
	}
	if version, err := strconv.ParseUint(resp.Header.Get(headerVersion), 10, 64); err == nil {
		options.Report(kv.VersionInfo{Version: version, Staleness: stalenessOf(resp.Header.Get(headerStaleness))})
	}
	return resp, err
}

func stalenessOf(header string) time.Duration {
	if header == unknownStaleness {
		return kv.Forever
	}
	millis, _ := strconv.ParseInt(header, 10, 64) // it is absent unless the read was local
	return time.Duration(millis) * time.Millisecond
}
