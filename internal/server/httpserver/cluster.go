package httpserver

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (s *Server) members(w *responseWriter, r *http.Request) error {
	members, err := w.store().Members(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.MembersJSON{Members: httpwire.OrEmpty(members)})
}

// readReplicas returns the whole list unless the request asks for a page.
func (s *Server) readReplicas(w *responseWriter, r *http.Request) error {
	limit, err := uintParam(r, "limit")
	if err != nil {
		return err
	}
	var page kv.ReadReplicaPage
	if query := r.URL.Query(); query.Has("limit") || query.Has("after") {
		page, err = w.store().ReadReplicaPage(r.Context(), kv.ReadReplicaQuery{After: query.Get("after"), Limit: int(min(limit, maxLimit))})
	} else {
		page.Replicas, err = w.store().ReadReplicas(r.Context())
	}
	if err != nil {
		return err
	}
	page.Replicas = httpwire.OrEmpty(page.Replicas)
	return writeJSON(w, page)
}

func (s *Server) sites(w *responseWriter, r *http.Request) error {
	sites, err := w.store().Sites(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.SitesJSON{Sites: httpwire.OrEmpty(sites)})
}

func (s *Server) forgetMember(w *responseWriter, r *http.Request) error {
	isForced, err := boolParam(r, "force")
	if err != nil {
		return err
	}
	forget := w.store().Forget
	if isForced {
		forget = w.store().ForceForget
	}
	if err := forget(r.Context(), r.PathValue("name")); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (s *Server) status(w *responseWriter, r *http.Request) error {
	status, err := w.store().Status(r.Context())
	if err != nil {
		return err
	}
	status.Members = httpwire.OrEmpty(status.Members)
	return writeJSON(w, status)
}

func (s *Server) metrics(w *responseWriter, r *http.Request) error {
	s.config.Metrics.ServeHTTP(w, r)
	return nil
}

// healthz is the liveness check.
func (s *Server) healthz(w *responseWriter, _ *http.Request) error {
	return writeJSON(w, httpwire.HealthJSON{Status: "ok"})
}

// errNodeNotReady has no details, because /readyz needs no login.
var errNodeNotReady = reword.As("node not ready: it is still catching up with its peers, or waits for them: "+
	"if this lasts, run 'kvnode cluster health'", kv.ErrNotReady)

// readyz is the readiness check: it succeeds if the node serves from its own data, and will stay.
func (s *Server) readyz(w *responseWriter, _ *http.Request) error {
	switch {
	case s.isDraining.Load():
		return errDraining
	case s.gateway.Ready():
		return writeJSON(w, httpwire.HealthJSON{Status: "ready"})
	case s.replica != nil:
		return s.replica.whyNotReady()
	}
	return errNodeNotReady
}

//go:embed openapi.yaml
var openAPIDocument string

// OpenAPI returns the OpenAPI document that every node serves at /v1/openapi.yaml.
func OpenAPI() string { return openAPIDocument }

func openAPI(w *responseWriter, _ *http.Request) error {
	return writeBytes(w, "application/yaml", []byte(openAPIDocument))
}

func (s *Server) voters(w *responseWriter, r *http.Request) error {
	voters, err := w.store().Voters(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, voters)
}

func (s *Server) setVoters(w *responseWriter, r *http.Request) error {
	var body httpwire.SetVotersJSON
	if err := readJSON(w, r, httpwire.MaxVotersBytes, false, &body); err != nil {
		return err
	}
	if body.Nodes == nil {
		return fmt.Errorf(`%w: give "nodes": the names of the voters, or [] to let their number grow`, rest.ErrBadRequest)
	}
	if err := w.store().SetVoters(r.Context(), body.Nodes); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (s *Server) recoverTables(w *responseWriter, r *http.Request) error {
	var body httpwire.RecoverJSON
	if err := readJSON(w, r, httpwire.MaxVotersBytes, true, &body); err != nil {
		return err
	}
	recovery, err := w.store().Recover(r.Context(), body.Lost)
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.NewRecoveryJSON(recovery))
}

func (s *Server) adoptTables(w *responseWriter, r *http.Request) error {
	tables, err := w.store().Adopt(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, httpwire.AdoptionJSON{Tables: httpwire.OrEmpty(tables)})
}

func (s *Server) acceptCluster(w *responseWriter, r *http.Request) error {
	if err := w.store().AcceptCluster(r.Context()); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// maxReportBytes limits how much of another member's response is read.
const maxReportBytes = 1 << 20

// clusterHealth runs the check of `kvnode cluster health` from this node, with the client's
// credentials.
func (s *Server) clusterHealth(w *responseWriter, r *http.Request) error {
	withStatus, err := boolParam(r, "status")
	if err := cmp.Or(err, refuseEmptyParams(r, "without")); err != nil {
		return err
	}
	own, err := health.Ask(r.Context(), w.store())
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
	without, _ := param(r, "without")
	sitesCtx, cancelSites := context.WithTimeout(r.Context(), health.Timeout) // a silent member may have used up ctx
	defer cancelSites()
	if members, err = members.WithSites(sitesCtx, own, w.store(), without); err != nil {
		return err
	}
	members.NoteRules(sitesCtx, own, w.store())
	answer := newClusterHealthJSON(members, withStatus)
	if err := members.Err(); err != nil {
		answer.Healthy, answer.ErrorJSON = false, &httpwire.ErrorJSON{Code: rest.ProblemOf(kv.ErrNotReady).Code, Message: err.Error()}
		w.setHeader("Retry-After", "1")
		w.setHeader("Content-Type", "application/json")
		w.setHeader("X-Content-Type-Options", "nosniff")
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	return writeJSON(w, answer)
}

// peerSource is the health.Source of another member, queried over HTTP.
type peerSource struct {
	transport          http.RoundTripper
	url, authorization string
}

// peerSourceAt returns the source for a member. It forwards the client's credentials under the same
// rules as peerFor.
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
	err = p.get(ctx, httpwire.VotersPath, &voters)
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
		return fmt.Errorf("%w: %w", rest.ErrUnreachable, err)
	}
	defer func() { _ = response.Body.Close() }()
	body := json.NewDecoder(io.LimitReader(response.Body, maxReportBytes))
	if response.StatusCode != http.StatusOK {
		var refusal httpwire.ErrorJSON
		_ = body.Decode(&refusal) // the status is enough if there is no message
		return fmt.Errorf("answers %d %s", response.StatusCode, refusal.Message)
	}
	if err := body.Decode(into); err != nil {
		return fmt.Errorf("%w: %w", rest.ErrBadAnswer, err)
	}
	return nil
}

// clusterHealthJSON is the response of the cluster health check. With status 503 it is also an
// ErrorJSON.
type clusterHealthJSON struct {
	*httpwire.ErrorJSON
	Healthy bool               `json:"healthy"`
	Members []memberHealthJSON `json:"members"`
}

// memberHealthJSON is the assessment of one member, with its own status if that was requested.
type memberHealthJSON struct {
	*health.Member
	Status *kv.Status `json:"status,omitempty"`
}

func newClusterHealthJSON(members health.Cluster, withStatus bool) clusterHealthJSON {
	j := clusterHealthJSON{Healthy: true, Members: make([]memberHealthJSON, len(members))}
	for i, m := range members {
		j.Members[i].Member = m
		if status := m.Status(); withStatus && status != nil {
			status.Members = httpwire.OrEmpty(status.Members)
			j.Members[i].Status = status
		}
	}
	return j
}
