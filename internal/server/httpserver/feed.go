package httpserver

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// deviceWriteTimeout is how long a write to a device may block. The kernel wakes a writer only when much
	// of its buffer has drained, which takes minutes on a slow link.
	deviceWriteTimeout = 15 * time.Minute
	// feedGrowth is how much larger a request or a sync is once it is decoded.
	feedGrowth = 8
)

var (
	errLargeFeedRequest = fmt.Errorf("%w: a request for a feed has at most 4 MiB: select fewer tables", rest.ErrBadRequest)
	errOlderReplica     = fmt.Errorf("%w: this read replica or device is older than version 0.4.0: upgrade it; a device keeps its pending writes", kv.ErrUnsupported)
)

// registerFeed adds the routes of read replicas. They are local, because a replica has to know which
// node it follows: a node that is not ready refuses them.
func (s *Server) registerFeed() {
	s.on("POST /v1/feed", gateway.Feed, route{handle: s.feed, local: true, stream: true, readOnly: true})
	s.on("POST /v1/feed/{id}/sync", gateway.Feed, route{handle: s.atFeedNode(s.syncFeed), isOfDevice: true, query: []string{httpwire.ParamUpload}, local: true, readOnly: true, unmetered: true})
	s.on("POST /v1/feed/{id}/poll", gateway.Feed, route{handle: s.atFeedNode(s.pollFeed), local: true, stream: true, readOnly: true, noBody: true, unmetered: true})
	s.on("POST /v1/feed/{id}/entry", gateway.Feed, route{handle: s.atFeedNode(s.feedEntries), isOfDevice: true, local: true, stream: true, readOnly: true})
	s.on("GET /v1/feed/{id}/entry", gateway.Feed, route{
		handle: s.atFeedNode(s.feedEntry), query: []string{"table", "table_id", "key", "digest", "offset", "sources", "context"}, local: true, stream: true,
	})
}

// feed streams the frames of package feed.
func (s *Server) feed(w *responseWriter, r *http.Request) error {
	_ = w.controller.SetReadDeadline(time.Now().Add(w.timeout)) // a stream has none by default
	body, err := readFeedBody(w, r)
	if err != nil {
		return err
	}
	_ = w.controller.SetReadDeadline(time.Time{})
	req, err := feed.DecodeRequest(body)
	w.releaseReserved()
	if err != nil {
		return fromFeed(err)
	}
	if isOlderReplica(r, req) {
		return errOlderReplica
	}
	req = withFeedOptions(req, r.Header)
	if req.Opening != nil {
		// The feed checks the login after this, so a token that has just expired never seems to grant nothing.
		identity, err := json.Marshal(IdentityOf(w.user))
		if err != nil {
			return err
		}
		req.Opening.Identity = string(identity)
	}
	if req.IsDevice {
		w.timeout = deviceWriteTimeout
	}
	if req.IsDevice && r.Header.Get(httpwire.HeaderReplicaPolls) == "true" {
		return s.openPolledFeed(w, r, req)
	}
	return fromFeed(w.store().Feed(r.Context(), req, feedSink{w, r.ProtoMajor == 1}))
}

// withFeedOptions returns a request with the options that travel as headers.
func withFeedOptions(req feed.Request, h http.Header) feed.Request {
	req.PausesSpaces = h.Get(httpwire.HeaderReplicaPauses) == "true"
	req.FollowsReports = h.Get(httpwire.HeaderReplicaReports) == "true"
	req.FetchesLarge = h.Get(httpwire.HeaderReplicaFetches) == "true"
	req.ReadsPatches = h.Get(httpwire.HeaderReplicaPatches) == "true"
	req.ReadsDifferences = h.Get(httpwire.HeaderReplicaDifferences) == "true"
	if h.Get(httpwire.HeaderReplicaHashes) == "true" {
		return feed.WithSiblingHashes(req)
	}
	return req
}

// isOlderReplica reports whether a replica or device lacks the header which says that it can decode today's frames.
func isOlderReplica(r *http.Request, req feed.Request) bool {
	if req.IsDevice {
		return r.Header.Get(httpwire.HeaderReplicaAncestors) != "true"
	}
	return r.Header.Get(httpwire.HeaderReplicaLineage) != "true"
}

// syncFeed responds at once; the answer to the sync comes in the feed. For a user from the users
// file, only a sync that fails counts towards the request rate.
func (s *Server) syncFeed(w *responseWriter, r *http.Request) error {
	if r.ContentLength > httpwire.LongSyncBytes {
		w.allowLongBody()
	}
	sync, err := s.readSync(w, r)
	if err == nil {
		reported, _ := strconv.ParseInt(r.Header.Get(httpwire.HeaderReplicaBytes), 10, 64) // a device has it in the sync
		sync.Report.Bytes = max(sync.Report.Bytes, reported)
		err = w.store().SyncFeed(r.PathValue("id"), sync)
	}
	if err != nil {
		return cmp.Or(w.user.Count(), fromFeed(err))
	}
	return noContent(w, nil)
}

// readSync reads a sync from the body, or from the upload that the request names.
func (s *Server) readSync(w *responseWriter, r *http.Request) (feed.Sync, error) {
	body, removeUpload, err := s.uploadOf(w, r)
	switch {
	case err != nil:
	case body == nil:
		body, err = readFeedBody(w, r)
	default:
		defer removeUpload()
		err = w.charge(feedGrowth * int64(len(body)))
	}
	if err != nil {
		return feed.Sync{}, err
	}
	return feed.DecodeSync(body)
}

// feedEntry sends a large entry to a device, or some of it.
func (s *Server) feedEntry(w *responseWriter, r *http.Request) error {
	query := r.URL.Query()
	req := feed.EntryRequest{Table: query.Get("table"), Key: query.Get("key"), ReadsPatches: query.Has("sources"), Context: query.Get("context")}
	if _, err := fmt.Sscanf(query.Get("sources"), httpwire.SourcesFormat, &req.Copy, &req.Pending); req.ReadsPatches && err != nil {
		return fmt.Errorf("%w: give sources as two hexadecimal numbers with a comma between them: %w", rest.ErrBadRequest, err)
	}
	var badID, badOffset, badDigest error
	req.TableID, badID = strconv.ParseUint(query.Get("table_id"), 10, 64)
	if query.Has("offset") || query.Has("digest") {
		var offset uint64
		offset, badOffset = strconv.ParseUint(query.Get("offset"), 10, 31)
		req.Offset = int(offset)
		req.Digest, badDigest = push.ParseDigest(query.Get("digest"))
	}
	if err := cmp.Or(badID, badOffset, badDigest); err != nil {
		return fmt.Errorf("%w: give table, table_id and key, and to continue also digest and offset: %w", rest.ErrBadRequest, err)
	}
	w.timeout = deviceWriteTimeout
	return w.store().SendFeedEntry(r.Context(), r.PathValue("id"), req, feedSink{w: w})
}

// feedEntries sends several large entries to a device.
func (s *Server) feedEntries(w *responseWriter, r *http.Request) error {
	body, err := readFeedBody(w, r)
	if err != nil {
		return err
	}
	req, err := feed.DecodeBatch(body)
	if err != nil {
		return fromFeed(err)
	}
	w.timeout = deviceWriteTimeout
	return w.store().SendFeedEntry(r.Context(), r.PathValue("id"), req, feedSink{w: w})
}

// readFeedBody reads a request or a sync, and reserves memory for its lists.
func readFeedBody(w *responseWriter, r *http.Request) ([]byte, error) {
	body, err := readBody(w, r, feed.MaxRequestBytes, errLargeFeedRequest)
	if err != nil {
		return nil, err
	}
	return body, w.charge(feedGrowth * int64(len(body)))
}

// fromFeed gives the errors of a feed their status.
func fromFeed(err error) error {
	switch {
	case errors.Is(err, publisher.ErrNoFeed):
		return fmt.Errorf("%w (%w)", rest.ErrNoResource, err)
	case errors.Is(err, publisher.ErrSyncPending), errors.Is(err, feed.ErrMalformed), errors.Is(err, feed.ErrVersion):
		return fmt.Errorf("%w: %w", rest.ErrBadRequest, err)
	}
	return err
}

// feedSink is the response of a feed, or for one of its entries. It sets the headers when the first frame is written.
type feedSink struct {
	w *responseWriter
	// closesConnection is set for a feed over HTTP/1.
	closesConnection bool
}

func (s feedSink) Write(p []byte) (int, error) {
	if !s.w.wrote {
		s.w.setHeader("Content-Type", "application/octet-stream")
		s.w.setHeader("Cache-Control", "no-store")
		s.w.setHeader("X-Content-Type-Options", "nosniff")
		if s.closesConnection {
			// This makes net/http end the body by closing the connection. Chunks would take three system
			// calls for each frame instead of one, and frames have their own lengths.
			s.w.setHeader("Transfer-Encoding", "identity")
		}
	}
	return s.w.Write(p)
}

func (s feedSink) Flush() error { return s.w.controller.Flush() }
