package httpserver

// The feeds that devices poll; see package poll.

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/poll"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// openPolledFeed starts a feed that outlasts its request, and responds with its first bytes. It counts as one of the
// user's streams, and ends with the login, like any other.
func (s *Server) openPolledFeed(w *responseWriter, r *http.Request, req feed.Request) error {
	members := s.gateway.Members(r.Context())
	self := slices.IndexFunc(members, func(m kv.Member) bool { return m.Self })
	if self < 0 {
		return kv.ErrNotReady
	}
	user, store := w.user, w.store()
	ticket, err := store.Begin(true, 0)
	if err != nil {
		return err
	}
	const reserved = poll.MaxBytes + gateway.RequestBytes
	if err := s.config.Memory.TryReserve(reserved); err != nil {
		ticket.End()
		return err
	}
	serve := func(ctx context.Context, buffer *poll.Buffer) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		if s.config.Users != nil {
			defer user.OnLoss(gateway.Feed.LeastRight(""), func(error) { cancel() })()
		}
		return store.Feed(ctx, req, buffer)
	}
	name := poll.Name{User: user.Name(), ID: feed.NewID(members[self].Name)}
	s.polled.Start(r.Context(), name, serve, func() {
		s.config.Memory.Release(reserved)
		ticket.End()
	})
	w.setHeader(httpwire.HeaderReplicaPollID, name.ID)
	return s.sendPolled(w, r, name, 0)
}

func (s *Server) pollFeed(w *responseWriter, r *http.Request) error {
	offset, err := strconv.ParseUint(r.Header.Get(httpwire.HeaderReplicaOffset), 10, 64)
	if err != nil {
		return fmt.Errorf("%w: give the number of bytes received so far in the header %s", rest.ErrBadRequest, httpwire.HeaderReplicaOffset)
	}
	w.timeout = deviceWriteTimeout
	return s.sendPolled(w, r, poll.Name{User: w.user.Name(), ID: r.PathValue("id")}, offset)
}

func (s *Server) sendPolled(w *responseWriter, r *http.Request, name poll.Name, offset uint64) error {
	data, err := s.polled.Poll(r.Context(), name, offset)
	if err != nil {
		return fromFeed(err)
	}
	if err := w.memory.Grow(int64(len(data))); err != nil {
		return err
	}
	w.setHeader("Content-Length", strconv.Itoa(len(data)))
	_, err = feedSink{w: w}.Write(data)
	return err
}
