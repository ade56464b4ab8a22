package httpserver

// A node keeps its server while it restarts in place. Meanwhile it is not ready, but its strong tables
// keep running.

import (
	"errors"
	"net/http"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var (
	errRestarting = reword.As("not ready: the node is restarting; try again, here or at another node", kv.ErrNotReady)
	errDraining   = reword.As("not ready: the node is about to stop; use another node", kv.ErrNotReady)
)

// servesWhileNotReady reports whether a request need not wait for the node to become ready.
func (s *Server) servesWhileNotReady(r *http.Request, rt route) bool {
	return s.node != nil && (rt.isStrongOnly || s.node.ServesWhileNotReady(r.Context(), r.PathValue("table")))
}

// explainRestart replaces the error of a request that a restart in place has overtaken. The node is
// not closed as long as its server is open. An error that says more, such as an unknown outcome, stays.
func (s *Server) explainRestart(err error) error {
	if s.node == nil || !errors.Is(err, kv.ErrClosed) || !errors.Is(rest.ProblemOf(err).Err, kv.ErrClosed) {
		return err
	}
	select {
	case <-s.closing:
		return err
	default:
		return errRestarting
	}
}
