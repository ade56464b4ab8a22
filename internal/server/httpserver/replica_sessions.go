package httpserver

// A transaction session exists only at the core where it began, so a replica remembers that core even
// if it moves to another. Requests for a session that it does not know go to its own gateway, which has
// none and says so as any node would.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// maxCoreSessions bounds the remembered sessions. Each takes about 200 bytes.
const maxCoreSessions = 16 << 10

func (s *replicaServer) beginSession(w *responseWriter, r *http.Request) error {
	f := &forwardedRequest{verb: gateway.BeginSession, isRead: true}
	f.inspect = func(resp *http.Response) error {
		if resp.StatusCode != http.StatusOK {
			return nil
		}
		raw, err := io.ReadAll(io.LimitReader(resp.Body, httpwire.MaxSmallBytes))
		_ = resp.Body.Close() // the status is all that is needed
		resp.Body = io.NopCloser(bytes.NewReader(raw))
		var begun httpwire.SessionJSON
		if err != nil || json.Unmarshal(raw, &begun) != nil {
			return fmt.Errorf("%w: the replica's node has not named the session: begin again", rest.ErrBadAnswer)
		}
		return s.sessions.add(begun.Session, f.core)
	}
	return s.forward(w, r, f)
}

// adaptSession returns the route of a part, the commit or the abort of a session.
func (s *replicaServer) adaptSession(rt route) route {
	own := rt.handle
	rt.handle = func(w *responseWriter, r *http.Request) error {
		core, isOpen := s.sessions.coreOf(r.PathValue("session"))
		if !isOpen {
			return own(w, r)
		}
		isCommit := strings.HasSuffix(r.Pattern, "/commit")
		return s.forward(w, r, &forwardedRequest{verb: gateway.UseSession, isRead: !isCommit, core: core, inspect: func(resp *http.Response) error {
			if (isCommit || r.Method == http.MethodDelete) && !leavesSessionOpen(resp.StatusCode) {
				s.sessions.remove(r.PathValue("session"))
			}
			return nil
		}})
	}
	if isPart := rt.onRefusal != nil; isPart {
		// The core does not learn of a part that fails here, and would commit the others.
		rt.onRefusal = func(_ *responseWriter, r *http.Request) { s.sessions.remove(r.PathValue("session")) }
		forward := rt.handle
		rt.handle = func(w *responseWriter, r *http.Request) error {
			if err := forward(w, r); err != nil {
				return rt.refused(w, r, err)
			}
			return nil
		}
	}
	return rt
}

// leavesSessionOpen reports whether a status means that a request has not reached its session.
func leavesSessionOpen(status int) bool {
	return status == http.StatusBadRequest || status == http.StatusUnauthorized || status == http.StatusTooManyRequests
}

// coreSessions maps the IDs of open sessions to their cores. It is safe for concurrent use.
type coreSessions struct {
	mu   sync.Mutex // guards open
	open map[string]coreSession
}

type coreSession struct {
	core  follower.Core
	began time.Time
}

func (c *coreSessions) add(id string, core follower.Core) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open) >= maxCoreSessions {
		maps.DeleteFunc(c.open, func(_ string, s coreSession) bool { return time.Since(s.began) > gateway.MaxSessionTimeout })
	}
	switch {
	case len(c.open) >= maxCoreSessions:
		return fmt.Errorf("%w (%d sessions of the last minute were neither committed nor aborted)", kv.ErrOverloaded, len(c.open))
	case c.open == nil:
		c.open = map[string]coreSession{}
	}
	c.open[id] = coreSession{core, time.Now()}
	return nil
}

func (c *coreSessions) coreOf(id string) (_ follower.Core, isOpen bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, isOpen := c.open[id]
	return s.core, isOpen
}

func (c *coreSessions) remove(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, id)
}
