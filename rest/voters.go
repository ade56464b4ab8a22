package rest

import (
	"context"
	"fmt"
	"net/http"

	"github.com/kvnode/kvnode/kv"
)

const (
	votersPath = "/v1/cluster/voters"
	// maxVotersBytes bounds a choice of voters.
	maxVotersBytes = 4 << 10
)

// setVotersJSON is a choice of voters.
type setVotersJSON struct {
	Nodes []string `json:"nodes"`
}

func (s *Server) voters(w *responseWriter, r *http.Request) error {
	voters, err := w.store().Voters(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, voters)
}

func (s *Server) setVoters(w *responseWriter, r *http.Request) error {
	var body setVotersJSON
	if err := readJSON(w, r, maxVotersBytes, false, &body); err != nil {
		return err
	}
	if body.Nodes == nil {
		return fmt.Errorf(`%w: give "nodes": the names of the voters, or [] to let their number grow`, ErrBadRequest)
	}
	if err := w.store().SetVoters(r.Context(), body.Nodes); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// Voters says who votes for the consistent tables; see [kv.Electorate].
func (c *Client) Voters(ctx context.Context) (voters kv.Voters, err error) {
	_, err = c.call(ctx, request{method: http.MethodGet, path: votersPath}, &voters)
	return voters, explainOlderNode(err, "it has no consistent tables")
}

// SetVoters chooses who votes for the consistent tables; see [kv.Electorate].
func (c *Client) SetVoters(ctx context.Context, names []string) error {
	r, err := request{method: http.MethodPut, path: votersPath}.withJSON(setVotersJSON{orEmpty(names)})
	if err == nil {
		_, err = c.call(ctx, r, nil)
	}
	return explainOlderNode(err, "it has no consistent tables")
}
