package rest

import (
	"context"
	"net/http"

	"github.com/kvnode/kvnode/kv"
)

const (
	recoverPath = "/v1/cluster/recover"
	adoptPath   = "/v1/cluster/adopt"
)

// recoverJSON names the voters that are gone for good.
type recoverJSON struct {
	Lost []string `json:"lost"`
}

// adoptionJSON lists the tables that were adopted, by their new names.
type adoptionJSON struct {
	Tables []kv.RestoredTable `json:"tables"`
}

func (s *Server) recoverTables(w *responseWriter, r *http.Request) error {
	var body recoverJSON
	if err := readJSON(w, r, maxVotersBytes, true, &body); err != nil {
		return err
	}
	recovery, err := w.store().Recover(r.Context(), body.Lost)
	if err != nil {
		return err
	}
	return writeJSON(w, recovery)
}

func (s *Server) adoptTables(w *responseWriter, r *http.Request) error {
	tables, err := w.store().Adopt(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, adoptionJSON{orEmpty(tables)})
}

// Recover lets the consistent tables go on without a majority that is gone for good; see [kv.Rescuer].
func (c *Client) Recover(ctx context.Context, lost []string) (recovery kv.Recovery, err error) {
	r, err := request{method: http.MethodPost, path: recoverPath, isRead: len(lost) == 0}.withJSON(recoverJSON{orEmpty(lost)})
	if err == nil {
		_, err = c.call(ctx, r, &recovery)
	}
	return recovery, explainOlderNode(err, "it has no consistent tables")
}

// Adopt brings the asked node's consistent tables to another group of voters; see [kv.Rescuer].
func (c *Client) Adopt(ctx context.Context) ([]kv.RestoredTable, error) {
	var adoption adoptionJSON
	_, err := c.call(ctx, request{method: http.MethodPost, path: adoptPath}, &adoption)
	return adoption.Tables, explainOlderNode(err, "it has no consistent tables")
}
