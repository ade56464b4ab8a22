package httpserver

// A node checks the requests that a read replica has forwarded for what the replica cannot know.

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

var errCoreHasNoUsers = fmt.Errorf("%w: the read replica relies on its node to check this request, but that has no users: "+
	"give the nodes the same --users", access.ErrForbidden)

// checkingReplicas wraps the handler of a verb at a node.
func (s *Server) checkingReplicas(verb gateway.Verb, handle handler) handler {
	return func(w *responseWriter, r *http.Request) error {
		if r.Header[httpwire.HeaderReplica] != nil {
			if err := s.checkFromReplica(verb, r); err != nil {
				return err
			}
		}
		return handle(w, r)
	}
}

// checkFromReplica also keeps a replica from using this node's own keys in a local or owned table.
func (s *Server) checkFromReplica(verb gateway.Verb, r *http.Request) error {
	switch {
	case s.config.Users == nil && r.Header.Get(httpwire.HeaderReplica) == httpwire.ReplicaNeedsUsers:
		return errCoreHasNoUsers
	case !verb.IsOnKeys():
		return nil
	}
	table := r.PathValue("table")
	switch o := s.config.Feed.OptionsOf(table); {
	case !s.gateway.Ready():
		return kv.ErrNotReady // it is restarting, so the options may be missing
	case kinds.Has(o, kinds.Unreplicated):
		return reword.As(fmt.Sprintf("replica not ready: it does not know the local table %s: try again, and check that its login may read the table", table), kv.ErrNotReady)
	case kinds.Has(o, kinds.OwnedKeys) && slices.Contains([]gateway.Verb{gateway.Put, gateway.Delete, gateway.Erase}, verb) && r.Header[httpwire.HeaderOwner] == nil:
		return fmt.Errorf("%w: this replica has no copy of the owned table %s: select it with --tables, and let its login write it", kv.ErrNotOwner, table)
	}
	return nil
}
