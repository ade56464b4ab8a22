package rest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// handler answers a request, or returns an error before it has begun to.
type handler func(w *tracked, r *http.Request) error

// route is what one method does at one path.
type route struct {
	handle handler
	need   need
	// query names the parameters that may be given, each at most once.
	query []string
	// badQuery, if set, is the answer to other parameters, and to a body that the route does not take.
	badQuery error
	// conditional routes honour If-Match, If-None-Match and Kvnode-Context; other writes refuse them.
	conditional bool
	// noBody routes refuse a body, as all routes of GET and DELETE do.
	noBody bool
	// onRefusal, if set, is called when a request is refused for its query or its headers.
	onRefusal func(w *tracked, r *http.Request)
	// here routes are about this node and are never passed on to a ready one.
	here bool
	// stream routes answer until the client leaves or the server closes.
	stream bool
	// large routes take bodies of any size, which may be on their way for as long as something comes.
	large bool
}

// methods is one path: what each HTTP method does there.
type methods struct {
	server *Server
	routes map[string]route
}

// keyPattern is not for the mux, which would clean the key: see keyPathOf.
const keyPattern = "/v1/tables/{table}/keys/{key}"

const keyQueryPattern = "/v1/tables/{table}/keys"

// on adds a route, "METHOD /path", with the right that it takes. The mux is told no methods, so that a wrong one is answered in JSON as any other error.
func (s *Server) on(pattern string, need need, rt route) {
	method, path, _ := strings.Cut(pattern, " ")
	if _, ok := s.paths[path]; !ok {
		s.paths[path] = methods{server: s, routes: map[string]route{}}
		if path != keyPattern {
			s.mux.Handle(path, s.paths[path])
		}
	}
	rt.need = need
	if rt.noBody || method == http.MethodGet || method == http.MethodDelete {
		rt.handle = withoutBody(rt.handle, cmp.Or(rt.badQuery, errTakesNoBody))
	}
	s.paths[path].routes[method] = rt
}

func (s *Server) register() {
	s.mux.Handle("/", methods{server: s})
	s.registerKey(keyPattern)
	s.registerKey(keyQueryPattern, "key")
	s.registerEntries()
	s.registerTransactions()
	s.registerTables()
	s.registerHandlers()
	s.registerConflicts()
	s.registerNode()
}

func (s *Server) registerKey(path string, query ...string) {
	write := append([]string{"ack", "previous"}, query...)
	s.on("GET "+path, readTable, route{handle: s.getKey, query: append(s.reading("siblings"), query...)})
	s.on("PUT "+path, writeTable, route{handle: s.putKey, query: append([]string{"ttl", "expires"}, write...), conditional: true})
	s.on("DELETE "+path, writeTable, route{handle: s.deleteKey, query: write, conditional: true})
}

// registerEntries adds the other verbs on data. Those of one key take it in the query, since all that follows "/keys/" in a path is a key.
func (s *Server) registerEntries() {
	s.on("GET /v1/tables/{table}/entries", readTable, route{handle: s.match, query: queryParams(s.reading("reverse", "keys_only", "after")...), stream: true})
	s.on("GET /v1/tables/{table}/scan", readTable, route{handle: s.scan, query: queryParams(s.reading("reverse", "keys_only", "after")...), stream: true})
	s.on("GET /v1/tables/{table}/count", readTable, route{handle: s.count, query: queryParams(s.reading()...), stream: true})
	s.on("GET /v1/tables/{table}/explain", readTable, route{handle: s.explain, query: []string{"key"}})
	s.on("POST /v1/tables/{table}/entries/get", readTable, route{handle: s.getEntries, query: s.reading("siblings")})
	s.on("GET /v1/tables/{table}/watch", readTable, route{handle: s.watch, query: s.reading("key", "json_key", "value", "since"), stream: true})
	s.on("POST /v1/tables/{table}/entries", writeTable, route{handle: s.putEntries, query: []string{"ack", "previous", "ttl"}})
	s.on("POST /v1/tables/{table}/entries/delete", writeTable, route{handle: s.deleteEntries, query: []string{"ack", "previous"}})
	s.on("POST /v1/tables/{table}/entries/delete-matching", writeTable, route{handle: s.deleteMatching, query: []string{"key", "prefix", "json_key", "value", "ack"}, noBody: true})
	s.on("DELETE /v1/tables/{table}/entries", writeTable, route{handle: s.clearTable, badQuery: errClearsAll})
	s.on("POST /v1/tables/{table}/incr", writeTable, route{handle: s.incr, query: []string{"key", "by", "ttl", "ack", "previous"}, noBody: true})
	s.on("POST /v1/tables/{table}/expire", writeTable, route{handle: s.expire, query: []string{"key", "ttl", "ack", "previous"}, noBody: true})
	s.on("POST /v1/tables/{table}/persist", writeTable, route{handle: s.persist, query: []string{"key", "ack", "previous"}, noBody: true})
}

// registerTransactions adds routes whose bodies name the tables.
func (s *Server) registerTransactions() {
	s.on("POST /v1/txn", anyUser, route{handle: s.txn})
	s.on("POST "+sessionsPath, readAnyTable, route{handle: s.beginSession, query: []string{"timeout_ms"}, here: true, noBody: true})
	s.on("POST "+sessionsPath+"/{session}", readAnyTable, route{handle: s.playInSession, here: true, onRefusal: s.spoilSession})
	s.on("DELETE "+sessionsPath+"/{session}", readAnyTable, route{handle: s.abortSession, here: true})
	s.on("POST "+sessionsPath+"/{session}/commit", readAnyTable, route{handle: s.commitSession, here: true, noBody: true})
}

func (s *Server) registerTables() {
	s.on("GET /v1/tables", anyUser, route{handle: s.listTables})
	s.on("GET /v1/tables/{table}", readTable, route{handle: s.getTable})
	s.on("PUT /v1/tables/{table}", writeTable, route{handle: s.putTable})
	s.on("PATCH /v1/tables/{table}", adminTable, route{handle: s.alterTable})
	s.on("DELETE /v1/tables/{table}", adminTable, route{handle: s.dropTable})
	s.on("GET /v1/backup", readNamed, route{handle: s.backup, query: s.reading("tables", "wait_seconds"), stream: true})
	// A backup brings modules along, so to restore one is to install code.
	s.on("POST /v1/restore", adminAll, route{handle: s.restore, query: []string{"tables", "mode", "storage"}, large: true})
}

func (s *Server) registerHandlers() {
	s.on("PUT /v1/tables/{table}/handler", adminTable, route{handle: s.putHandler})
	s.on("DELETE /v1/tables/{table}/handler", adminTable, route{handle: s.disableHandler})
	s.on("POST /v1/tables/{table}/handler/rollback", adminTable, route{handle: s.rollBack, noBody: true})
	s.on("GET /v1/tables/{table}/shadow", readTable, route{handle: s.getShadow})
	s.on("PUT /v1/tables/{table}/shadow", adminTable, route{handle: s.putShadow})
	s.on("DELETE /v1/tables/{table}/shadow", adminTable, route{handle: s.endShadow})
	s.on("GET /v1/plugins", anyUser, route{handle: s.listPlugins})
	s.on("GET /v1/plugins/{name}", anyUser, route{handle: s.getPlugin})
	s.on("GET /v1/plugins/{name}/module", readAll, route{handle: s.getModule})
	s.on("PUT /v1/plugins/{name}", adminAll, route{handle: s.putPlugin, query: []string{"memory_bytes", "fuel", "output_bytes", "reset"}})
	s.on("DELETE /v1/plugins/{name}", adminAll, route{handle: s.removePlugin})
	// What a handler prints does not say of which table it is.
	s.on("GET /v1/logs", readAll, route{handle: s.logs, query: []string{"plugin", "follow"}, here: true, stream: true})
}

func (s *Server) registerConflicts() {
	s.on("GET /v1/conflicts", anyUser, route{handle: s.listConflicts, query: []string{"table", "key", "open", "limit"}})
	s.on("GET /v1/conflicts/{id}", anyUser, route{handle: s.getConflict})
	s.on("POST /v1/conflicts/{id}/resolve", anyUser, route{handle: s.resolveConflict})
	s.on("POST /v1/replay", anyUser, route{handle: s.replay})
	s.on("POST /v1/tables/{table}/settle", writeTable, route{handle: s.settle})
}

func (s *Server) registerNode() {
	s.on("GET /v1/cluster/status", anyUser, route{handle: s.status, here: true})
	s.on("GET /v1/cluster/health", anyUser, route{handle: s.clusterHealth, here: true})
	s.on("GET /v1/cluster/members", anyUser, route{handle: s.members, here: true})
	s.on("DELETE /v1/cluster/members/{name}", adminAll, route{handle: s.forgetMember})
	s.on("GET "+votersPath, anyUser, route{handle: s.voters, here: true})
	s.on("PUT "+votersPath, adminAll, route{handle: s.setVoters})
	s.on("POST "+recoverPath, adminAll, route{handle: s.recoverTables, here: true})
	s.on("POST "+adoptPath, adminAll, route{handle: s.adoptTables, here: true, noBody: true})
	s.on("GET /v1/openapi.yaml", anyUser, route{handle: openAPI, here: true})
	s.on("GET /healthz", noLogin, route{handle: s.healthz, here: true})
	s.on("GET /readyz", noLogin, route{handle: s.readyz, here: true})
	if s.config.Metrics != nil {
		s.on("GET /metrics", s.seeMetrics, route{handle: s.metrics, here: true})
	}
}

func (m methods) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	t, ok := w.(*tracked)
	if !ok {
		panic("rest: the writer is not the server's")
	}
	if err := m.serve(t, r); err != nil {
		m.server.fail(t, err)
	}
}

func (m methods) serve(t *tracked, r *http.Request) error {
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	if method == http.MethodGet {
		t.set("Cache-Control", "no-cache") // what was read must be asked for again: any node may have changed it
	}
	rt, ok := m.routes[method]
	if !ok {
		return m.refuse(t, r)
	}
	return m.server.guard(t, r, rt)
}

// run answers a request that is allowed.
func (s *Server) run(t *tracked, r *http.Request, rt route) (err error) {
	if err := rt.check(r); err != nil {
		if rt.onRefusal != nil {
			rt.onRefusal(t, r)
		}
		return err
	}
	counted, err := s.admit(t.conn, rt)
	if err != nil {
		return err
	}
	if counted != nil {
		defer counted.Add(-1)
	}
	if rt.stream {
		t.stream()
		t.set("X-Accel-Buffering", "no") // nginx would hold lines back until its buffer is full
		ctx, cancel := s.untilClosing(r.Context(), t.hurry)
		defer cancel()
		r = r.WithContext(ctx)
		defer func() {
			if t.isHurried.Load() && errors.Is(err, context.Canceled) {
				err = kv.ErrClosed // the client has not left: the node does
			}
		}()
	}
	if rt.large {
		t.takeLong()
	}
	return s.dispatch(t, r, rt)
}

// check refuses parameters and headers that the route would ignore.
func (rt route) check(r *http.Request) error {
	if err := checkQuery(r.URL.RawQuery, rt.query); err != nil {
		return cmp.Or(rt.badQuery, err)
	}
	return checkHeaders(r, rt)
}

// dispatch hands a request to its route, or to a ready peer.
func (s *Server) dispatch(t *tracked, r *http.Request, rt route) (err error) {
	if !rt.here && s.hasTerms(r) {
		if r, err = withTerms(t, r); err != nil {
			return err
		}
	}
	if !rt.here && !s.store.Ready() {
		return s.passOn(t, r, rt.handle)
	}
	return rt.handle(t, r)
}

func (m methods) refuse(t *tracked, r *http.Request) error {
	if len(m.routes) == 0 {
		return fmt.Errorf("%w (asked for %s)", ErrNoResource, r.URL.Path)
	}
	allowed := slices.Collect(maps.Keys(m.routes))
	if _, ok := m.routes[http.MethodGet]; ok {
		allowed = append(allowed, http.MethodHead)
	}
	t.Header().Set("Allow", strings.Join(slices.Sorted(slices.Values(allowed)), ", "))
	return fmt.Errorf("%w (asked for %s %s)", ErrBadMethod, r.Method, r.URL.Path)
}

// untilClosing ends the context when the server closes, and says so first.
func (s *Server) untilClosing(ctx context.Context, say func()) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-s.closing:
			say()
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		cancel()
		<-done
	}
}
