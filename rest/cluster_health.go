package rest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/kvnode/kvnode/internal/gateway"
	"github.com/kvnode/kvnode/internal/health"
	"github.com/kvnode/kvnode/kv"
)

// maxReportBytes bounds what is read of another member's answer.
const maxReportBytes = 1 << 20

// clusterHealthJSON is the answer of the health check of the whole cluster. With status 503 it is also an ErrorJSON.
type clusterHealthJSON struct {
	*ErrorJSON
	Healthy bool           `json:"healthy"`
	Members health.Cluster `json:"members"`
}

// clusterHealth does what `kvnode cluster health` does, from this node and with the client's login.
func (s *Server) clusterHealth(w *responseWriter, r *http.Request) error {
	own, err := health.Ask(r.Context(), localSource{w.store()})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), health.Timeout)
	defer cancel()
	members := health.Check(own, func(m kv.Member) (health.Report, error) {
		peer, err := s.peerSourceAt(r, m.HTTP)
		if err != nil {
			return health.Report{}, err
		}
		return health.Ask(ctx, peer)
	})
	answer := clusterHealthJSON{Healthy: true, Members: orEmpty(members)}
	if err := members.Err(); err != nil {
		answer.Healthy, answer.ErrorJSON = false, &ErrorJSON{Code: ProblemOf(kv.ErrNotReady).Code, Message: err.Error()}
		w.setHeader("Retry-After", "1")
		w.setHeader("Content-Type", "application/json")
		w.setHeader("X-Content-Type-Options", "nosniff")
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	return writeJSON(w, answer)
}

// localSource is this node, as far as the user may see it.
type localSource struct{ gateway.View }

// Voters implements health.Source. A store without strong tables has no voters.
func (l localSource) Voters(ctx context.Context) (kv.Voters, error) {
	voters, err := l.View.Voters(ctx)
	if errors.Is(err, gateway.ErrNotImplemented) {
		return kv.Voters{}, nil
	}
	return voters, err
}

// peerSource is another member, asked over HTTP.
type peerSource struct {
	transport          http.RoundTripper
	url, authorization string
}

// peerSourceAt passes a client's credentials on by the same rules as peerFor.
func (s *Server) peerSourceAt(r *http.Request, addr string) (peerSource, error) {
	p := peerSource{s.peers, addr, r.Header.Get("Authorization")}
	isSecure := strings.HasPrefix(addr, "https://")
	switch {
	case s.config.Users != nil && p.authorization == "":
		return p, health.NotAskedError("a login by certificate cannot be passed on")
	case isSecure != (s.config.TLS != nil):
		return p, health.NotAskedError("only one of the two nodes has TLS")
	case !isSecure:
		p.url = "http://" + addr
	}
	return p, nil
}

func (p peerSource) Status(ctx context.Context) (status kv.Status, err error) {
	err = p.get(ctx, "/v1/cluster/status", &status)
	return status, err
}

func (p peerSource) Voters(ctx context.Context) (voters kv.Voters, err error) {
	err = p.get(ctx, votersPath, &voters)
	return voters, err
}

func (p peerSource) get(ctx context.Context, path string, into any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+path, nil)
	if err != nil {
		return fmt.Errorf("ask %s: %w", p.url, err)
	}
	if p.authorization != "" {
		request.Header.Set("Authorization", p.authorization)
	}
	response, err := p.transport.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	defer func() { _ = response.Body.Close() }()
	body := json.NewDecoder(io.LimitReader(response.Body, maxReportBytes))
	if response.StatusCode != http.StatusOK {
		var refusal ErrorJSON
		_ = body.Decode(&refusal) // without a message the status says enough
		return fmt.Errorf("answers %d %s", response.StatusCode, refusal.Message)
	}
	if err := body.Decode(into); err != nil {
		return fmt.Errorf("%w: %w", ErrBadAnswer, err)
	}
	return nil
}
