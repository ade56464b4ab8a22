package fire_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest/fire"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// fakeStore keeps one value per key and can be made to misbehave.
type fakeStore struct {
	mu   sync.Mutex
	held map[string]string
	old  map[string]string
	puts int
	lie  func(s *fakeStore, key, value string)
}

// lieAt is the call at which a fakeStore starts to misbehave.
const lieAt = 400

func (s *fakeStore) Put(_ context.Context, _ string, kvs []kv.KV, _ ...kv.WriteOption) (kv.Written, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.puts++
	out := kv.Written{Acked: 1}
	for _, kv := range kvs {
		out.Previous = append(out.Previous, s.entry(kv.Key))
		s.old[kv.Key], s.held[kv.Key] = s.held[kv.Key], string(kv.Value)
		if s.lie != nil && s.puts >= lieAt {
			s.lie(s, kv.Key, string(kv.Value))
		}
	}
	return out, nil
}

func (s *fakeStore) Delete(_ context.Context, _ string, keys []string, _ ...kv.WriteOption) (kv.Written, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := kv.Written{Acked: 1}
	for _, key := range keys {
		out.Previous = append(out.Previous, s.entry(key))
		delete(s.held, key)
	}
	return out, nil
}

func (s *fakeStore) Get(_ context.Context, _, key string) (kv.Entry, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.entry(key), nil
}

func (s *fakeStore) entry(key string) kv.Entry {
	e := kv.Entry{Key: key}
	if v, ok := s.held[key]; ok {
		e.Siblings = []kv.Version{{Value: []byte(v)}}
	}
	return e
}

func (s *fakeStore) siblings() map[string][]string {
	out := map[string][]string{}
	for key, v := range s.held {
		out[key] = []string{v}
	}
	return out
}

// runLoad writes to a fakeStore for ten seconds and returns the violations.
func runLoad(t *testing.T, s *fakeStore) []string {
	t.Helper()
	s.held, s.old = map[string]string{}, map[string]string{}
	crew := fire.Start(t.Context(), fire.Config{
		Seed: 1, Table: "t", Nodes: []string{"a"}, Levels: []kv.AckLevel{kv.AckLocal}, Rate: 500, Batch: 10,
		Plain: 400, Forked: 1000, ForkEvery: 1_000_000, ReadEvery: 1, Node: func(string) fire.Store { return s },
	})
	<-time.After(10 * time.Second)
	crew.Stop()
	return crew.Verify(s.siblings())
}

func TestCrewFindsNothingWrongWithAnHonestStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { require.Empty(t, runLoad(t, &fakeStore{})) })
}

func TestCrewNoticesLies(t *testing.T) {
	testsize.SkipUnderRace(t)
	for what, lie := range map[string]func(s *fakeStore, key, value string){
		"is lost":                      func(s *fakeStore, key, _ string) { delete(s.held, key) },
		"has replaced or deleted":      func(s *fakeStore, key, _ string) { s.held[key] = s.old[key] },
		"which nobody wrote there":     func(s *fakeStore, key, value string) { s.held[key] = value + "?" },
		"which was acknowledged there": func(s *fakeStore, key, _ string) { delete(s.held, key) },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				wrong := runLoad(t, &fakeStore{lie: lie})
				require.True(t, slices.ContainsFunc(wrong, func(s string) bool { return strings.Contains(s, what) }), "%q", wrong)
			})
		})
	}
}
