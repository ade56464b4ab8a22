package httpserver

// At a read replica the server has the same routes, logins and limits as at a node, but serves only
// some requests from its store: reads of the copy, its own keys in local and owned tables, and those
// about the replica itself. It proxies all others to the replica's core (replica_forward.go).
// The store could forward them too, but would do so with the replica's login instead of the client's.

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

var (
	errNeedsOneCore    = fmt.Errorf("%w: this is a read replica, and the request acts on one particular node: send it to that node", kv.ErrUnsupported)
	errNoFeedAtReplica = fmt.Errorf("%w: this is a read replica, which feeds no other replicas: follow a node of the cluster", kv.ErrUnsupported)
	errNotForLocal     = fmt.Errorf("%w: a read replica only reads, writes and watches the keys of a local table: connect to a node", kv.ErrUnsupported)
	errReplicaNotReady = reword.As("replica not ready: it lacks a copy of a selected table, or cannot follow the cluster; 'kvnode cluster status' says why", kv.ErrNotReady)
)

// replicaStore is the Store of a read replica.
type replicaStore interface {
	Follower() *follower.Follower
	// Device returns nil if the replica has no data directory.
	Device() *device.Device
	// CoreTLS returns the CAs of the cores and the replica's certificate, or nil. It returns the same
	// pointer until they are reloaded.
	CoreTLS() *tls.Config
	HasCertificate() bool
	// CoreProxy returns the web proxy through which the cores are reached, or "".
	CoreProxy() string
}

// replicaServer is the part of a Server that exists only at a read replica.
type replicaServer struct {
	server   *Server
	follower *follower.Follower
	device   *device.Device // nil without a data directory
	clients  coreClients
	sessions coreSessions
	// hasCertificate says that the replica presents one to its cores.
	hasCertificate bool
}

// newReplicaServer returns nil unless the server's store is that of a read replica.
func newReplicaServer(s *Server) *replicaServer {
	store, ok := s.config.Store.(replicaStore)
	if !ok {
		return nil
	}
	return &replicaServer{
		server: s, follower: store.Follower(), device: store.Device(),
		clients: coreClients{currentTLS: store.CoreTLS, proxy: store.CoreProxy()}, hasCertificate: store.HasCertificate(),
	}
}

// adapt returns the route that a replica has for a verb.
func (s *replicaServer) adapt(verb gateway.Verb, rt route) route {
	own, forward := rt.handle, s.forwarding(verb, rt)
	if s.device != nil {
		forward = s.atDevice(verb, own, forward)
	}
	switch verb { //nolint:exhaustive // the others are forwarded
	case gateway.Status:
		return rt
	case gateway.Recover, gateway.Adopt:
		rt.handle = refusing(errNeedsOneCore)
	case gateway.Feed:
		rt.handle = refusing(errNoFeedAtReplica)
	case gateway.Push:
		rt.handle = refusing(errNoPushAtReplica)
	case gateway.BeginSession:
		rt.handle = s.beginSession
	case gateway.UseSession:
		rt = s.adaptSession(rt)
	case gateway.Get, gateway.GetMany, gateway.Match, gateway.Scan, gateway.Count:
		rt.handle = s.ifLocal(own, s.ifCopied(verb, own, forward))
	case gateway.Put, gateway.Delete:
		rt.ownable, rt.handle = false, s.ifLocal(own, s.ifOwned(own, forward))
	case gateway.Remove, gateway.DeleteMatching, gateway.Incr, gateway.Expire, gateway.Persist, gateway.Watch, gateway.Table, gateway.ClearTable:
		rt.handle = s.ifLocal(own, forward)
	case gateway.Explain, gateway.OpenConflicts, gateway.CallCommand, gateway.CallQuery, gateway.Settle, gateway.Erase,
		gateway.History, gateway.Undo:
		rt.handle = s.ifLocal(refusing(errNotForLocal), forward)
	default:
		rt.handle = forward
	}
	if !rt.readOnly {
		rt.query = append(slices.Clip(rt.query), httpwire.ParamSync)
	}
	return rt
}

func refusing(err error) handler { return func(*responseWriter, *http.Request) error { return err } }

// ifLocal chooses a handler by whether the request's table is a local one.
func (s *replicaServer) ifLocal(then, otherwise handler) handler {
	return func(w *responseWriter, r *http.Request) error {
		switch t, _, err := s.follower.Describe(r.Context(), r.PathValue("table")); {
		case err != nil:
			return withoutCause(err)
		case kinds.Has(t.Options, kinds.Unreplicated):
			return then(w, r.WithContext(follower.WithoutForwarding(r.Context())))
		}
		return otherwise(w, r)
	}
}

// ifOwned chooses a handler by whether the request writes the replica's rows of an owned table. Those
// go to the core with the replica's own login, because it has to be able to write them again.
func (s *replicaServer) ifOwned(then, otherwise handler) handler {
	return func(w *responseWriter, r *http.Request) error {
		if t, _ := s.follower.Snapshot().Table(r.PathValue("table")); !kinds.Has(t.Options, kinds.OwnedKeys) || hasParam(r, "value") {
			return otherwise(w, r)
		}
		return withoutCause(then(w, r.WithContext(follower.WithoutForwarding(r.Context()))))
	}
}

// ifCopied chooses a handler by whether the copy can answer a read.
func (s *replicaServer) ifCopied(verb gateway.Verb, then, otherwise handler) handler {
	return func(w *responseWriter, r *http.Request) error {
		if s.needsMajority(r) {
			return otherwise(w, r)
		}
		switch reader, err := s.follower.Read(r.Context(), r.PathValue("table")); {
		case err != nil:
			return withoutCause(err)
		case !canAnswer(reader, verb, r):
			return otherwise(w, r)
		case reader.Staleness == kv.Forever:
			w.setHeader(httpwire.HeaderStaleness, httpwire.UnknownStaleness)
		default:
			w.setHeader(httpwire.HeaderStaleness, strconv.FormatInt(reader.Staleness.Milliseconds(), 10))
		}
		return withoutCause(then(w, r))
	}
}

// needsMajority reports whether a read of a strong table insists on being linearizable, which
// overrides the replica's default.
func (s *replicaServer) needsMajority(r *http.Request) bool {
	if read, _ := param(r, httpwire.ParamRead); read != "majority" {
		return false
	}
	t, _ := s.follower.Snapshot().Table(r.PathValue("table"))
	return kinds.Has(t.Options, kinds.Linearizable)
}

func canAnswer(reader follower.Reader, verb gateway.Verb, r *http.Request) bool {
	if verb == gateway.Get || verb == gateway.GetMany {
		return reader.HasCopy()
	}
	q, _ := queryOf(r) // whichever handler is chosen reports the error
	q.AnyOrder = verb == gateway.Match
	return reader.CanScan(q)
}

// readsCopy reports whether a request for one key can be answered from the copy right now.
func (s *replicaServer) readsCopy(r *http.Request, table string) bool {
	read, _ := param(r, httpwire.ParamRead)
	reader, _, _ := s.follower.Snapshot().Route(s.follower.Now(), table, kv.CallOptions{Local: read == "local"}, follower.NoSync)
	return r.Method == http.MethodGet && read != "majority" && reader.HasCopy()
}

// whyNotReady names neither tables nor cores, because /readyz needs no login.
func (s *replicaServer) whyNotReady() error {
	if _, err := s.follower.Snapshot().CheckReady(s.follower.Now()); errors.Is(err, kv.ErrStale) {
		return kv.ErrStale
	}
	return errReplicaNotReady
}

// withoutCause keeps the reason why the replica has no core from deciding an error's code. A core may
// have refused the replica, but that says nothing about the client's request.
func withoutCause(err error) error {
	for _, code := range []error{kv.ErrStale, kv.ErrNotReady} {
		if errors.Is(err, code) {
			return reword.As(err.Error(), code)
		}
	}
	return err
}
