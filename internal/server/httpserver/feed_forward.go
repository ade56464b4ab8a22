package httpserver

// A load balancer may send each request of a device to another node. But a sync is answered in the feed, an upload is in
// one node's memory, and a write may rely on what the feed has confirmed. So these requests name their feed, and every
// node forwards them to the one that serves it.

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// These errors name no member, because end users get them.
var (
	errFeedNodeGone     = reword.As("the node that serves the feed is not reached: open a new feed", kv.ErrNotReady)
	errFeedNodeFailed   = reword.As("the node that serves the feed has not answered, and may have applied the request: open a new feed", rest.ErrPeerFailed)
	errFeedNotForwarded = reword.As("another node serves the feed, and a request is not forwarded with a login by certificate, "+
		"or between nodes with and without TLS: make the load balancer keep each client on one node", kv.ErrNotReady)
)

// atFeedNode returns a handler that runs at the node which serves the request's feed, or here if it names none.
func (s *Server) atFeedNode(handle handler) handler {
	return func(w *responseWriter, r *http.Request) error {
		id := cmp.Or(r.PathValue("id"), r.Header.Get(httpwire.HeaderReplicaFeed))
		if !feed.NamesCore(id) || s.replica != nil {
			return handle(w, r)
		}
		members := s.gateway.Members(r.Context())
		i := slices.IndexFunc(members, func(m kv.Member) bool { return feed.IsServedBy(id, m.Name) && (m.Self || m.Connected && m.HTTP != "") })
		switch {
		case i >= 0 && members[i].Self:
			return handle(w, r)
		case i < 0, r.Header.Get(httpwire.HeaderProxied) != "": // two members may give the same address, so it is forwarded only once
			return cmp.Or(w.user.Count(), errFeedNodeGone)
		}
		return s.forwardToFeedNode(w, r, members[i].HTTP)
	}
}

func (s *Server) forwardToFeedNode(w *responseWriter, r *http.Request, memberAddr string) error {
	scheme, addr, ok := s.routeTo(r, memberAddr)
	if !ok {
		return errFeedNotForwarded
	}
	if err := w.memory.Grow(forwardBytes); err != nil {
		return err
	}
	w.allowLongBody() // the other node sets the deadlines
	w.timeout = deviceWriteTimeout
	ctx, cancel := whileConnected(r.Context(), s.gateway, addr)
	defer cancel()
	if err := s.proxy(w, r.WithContext(ctx), url.URL{Scheme: scheme, Host: addr}, s.peers, nil); err != nil {
		return errFeedNodeFailed
	}
	return nil
}
