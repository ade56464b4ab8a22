package httpserver

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// defaultHandoverMillis is how long a request waits for a split or merge unless it says otherwise.
const defaultHandoverMillis = 60_000

func (s *Server) listShards(w *responseWriter, r *http.Request) error {
	shards, err := w.store().Shards(r.Context(), r.PathValue("table"))
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewShardsJSON(shards))
}

// handleHandover returns the handler of a split or merge.
func handleHandover(verb func(v gateway.View, ctx context.Context, table, key string) error) handler {
	return func(w *responseWriter, r *http.Request) error {
		key, isGiven := param(r, "key")
		if !isGiven {
			return fmt.Errorf("%w: name a key of the shard with ?key=", rest.ErrBadRequest)
		}
		millis, err := durationParam(r, "timeout_ms", time.Millisecond)
		if err := cmp.Or(err, tablerules.CheckKey(key)); err != nil {
			return err
		}
		if r.Header[httpwire.HeaderIdempotencyKey] != nil {
			return fmt.Errorf("%w: a split or merge takes no %s: list the shards to see whether it was done", kv.ErrUnsupported, httpwire.HeaderIdempotencyKey)
		}
		millis = min(cmp.Or(millis, defaultHandoverMillis), maxWaitSeconds*1000)
		ctx, cancel := context.WithTimeout(r.Context(), time.Duration(millis)*time.Millisecond)
		defer cancel()
		return noContent(w, verb(w.store(), ctx, r.PathValue("table"), key))
	}
}

// keyGroupOf returns the key group that a request for a session names, if any.
func keyGroupOf(r *http.Request) (kv.KeyGroup, error) {
	table, hasTable := param(r, "table")
	key, hasKey := param(r, "key")
	switch {
	case !hasTable && !hasKey:
		return kv.KeyGroup{}, nil
	case table == "" || key == "":
		return kv.KeyGroup{}, fmt.Errorf("%w: a key group is named by a table and a key: give both, or neither", rest.ErrBadRequest)
	}
	return kv.KeyGroup{Table: table, Key: key}, tablerules.CheckKey(key)
}
