package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
)

// digestInterval is the time between two comparisons of the nodes' data.
const digestInterval = 50 * time.Millisecond

// networkSplit isolates the first node on PUT, and reconnects it on DELETE. With the parameter wait,
// it answers only once the nodes have noticed the cut, or have the same data again.
type networkSplit struct {
	lab cluster

	mu    sync.Mutex
	isCut bool
}

// ServeHTTP implements http.Handler.
func (s *networkSplit) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	isCut := s.apply(r.Method)
	if r.URL.Query().Has("wait") {
		if err := s.await(r.Context(), isCut); err != nil {
			http.Error(w, err.Error(), http.StatusGatewayTimeout)
			return
		}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]bool{"cut": isCut})
}

func (s *networkSplit) apply(method string) (isCut bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch method {
	case http.MethodPut:
		s.lab.Cut(demoNames()[:1], demoNames()[1:])
		s.isCut = true
	case http.MethodDelete:
		s.lab.Heal()
		s.isCut = false
	}
	return s.isCut
}

func (s *networkSplit) await(ctx context.Context, isCut bool) error {
	ctx, cancel := context.WithTimeout(ctx, demoTimeout)
	defer cancel()
	if isCut {
		return awaitCut(ctx, s.lab)
	}
	if err := s.lab.AwaitWhole(ctx); err != nil {
		return err
	}
	for !haveSameData(ctx, s.lab) {
		if !wait.Sleep(ctx, digestInterval) {
			return fmt.Errorf("wait for equal data: %w", ctx.Err())
		}
	}
	return nil
}

// awaitCut waits until all nodes have noticed that the first is cut off.
func awaitCut(ctx context.Context, lab cluster) error {
	for name, peers := range map[string]int{"ada": 0, "bob": 1, "cyd": 1} {
		if err := lab.AwaitPeers(ctx, name, peers); err != nil {
			return err
		}
	}
	return nil
}

func haveSameData(ctx context.Context, lab cluster) bool {
	var digests []string
	for _, name := range demoNames() {
		status, err := lab.Node(name).Status(ctx)
		if err != nil {
			return false
		}
		digests = append(digests, status.Digest)
	}
	return len(slices.Compact(digests)) == 1
}
