package httpserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/requeststats"
	"github.com/kvnode/kvnode/internal/server/gateway"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// handler serves a request. An error that it returns before writing anything becomes the response.
type handler func(w *responseWriter, r *http.Request) error

// route describes one method on one path.
type route struct {
	handle handler
	need   requirement
	verb   gateway.Verb
	stats  *requeststats.Route
	// query names the parameters that may be given, each at most once.
	query []string
	// badQuery, if set, is the error for an unknown parameter or an unexpected body.
	badQuery error
	// conditional routes honor If-Match, If-None-Match and Kvnode-Context. Other writes refuse
	// them.
	conditional bool
	// ownable routes honor Kvnode-Owner. Other writes refuse it.
	ownable bool
	// retriable routes honor Kvnode-Retry, and takesBase routes Kvnode-Base-Length. Other writes
	// refuse them.
	retriable, takesBase bool
	// transfersValue routes get or put one value, which may take longer than an end user's token lasts.
	transfersValue bool
	// readOnly routes change nothing. It is implied for GET.
	readOnly bool
	// noBody routes refuse a body. It is implied for GET and DELETE.
	noBody bool
	// onRefusal, if set, is called when a request is refused for lack of a right, or for its query
	// or its headers.
	onRefusal func(w *responseWriter, r *http.Request)
	// local routes concern this node, and are never forwarded to a peer.
	local bool
	// isNeverForwarded routes check for themselves whether the node is ready, but need admission.
	isNeverForwarded bool
	// isStrongOnly routes use only strong tables, which do not need the node to be ready.
	isStrongOnly bool
	// stream routes may respond until the client disconnects or the server closes.
	stream bool
	// startsJob routes are streams if the request waits for the job.
	startsJob bool
	// large routes accept bodies of any size, with no deadline as long as data keeps arriving.
	large bool
	// unmetered routes do not count towards the request rate of a user from the users file.
	unmetered bool
	// isOfDevice routes carry the writes or the syncs of a device.
	isOfDevice bool
	// selects, if set, returns the keys that a request reads. A right on a prefix must cover them.
	selects func(r *http.Request) kv.Query
	// awaitsCopy routes are reads that a read replica answers only once its copy has what its node had.
	awaitsCopy bool
	// needsTable routes need the role read on the whole table and are closed to end users, although their verb is not.
	needsTable bool
}

// resource is one path, with its route for each HTTP method.
type resource struct {
	server *Server
	routes map[string]route
}

// keyPattern is not registered with the mux, which would clean the key; see keyPathOf.
const keyPattern = "/v1/tables/{table}/keys/{key}"

// The other patterns that the fast path serves; see fastPatternOf.
const (
	keyQueryPattern = "/v1/tables/{table}" + httpwire.KeysQueryPath
	commandPattern  = "/v1/tables/{table}" + httpwire.CommandPath
	queryPattern    = "/v1/tables/{table}" + httpwire.QueryPath
)

// requirement returns the right that a request requires, or false if it requires no login.
type requirement func(r *http.Request) (access.Right, bool)

func noLogin(*http.Request) (access.Right, bool) { return access.Right{}, false }

func anyUser(*http.Request) (access.Right, bool) { return access.AnyUser(), true }

// anyLogin is the right of all users, including end users.
func anyLogin() access.Right { return access.AnyUser().WithEndUsers() }

func anyUserOrEndUser(*http.Request) (access.Right, bool) { return anyLogin(), true }

func (s *Server) metricsRight(*http.Request) (access.Right, bool) {
	return access.Metrics(), !s.config.OpenMetrics
}

// on adds the route for one of the store's verbs. pattern has the form "METHOD /path". The gateway
// decides which right the verb requires.
func (s *Server) on(pattern string, verb gateway.Verb, rt route) {
	rt.verb = verb
	if verb == gateway.Put || verb == gateway.Delete {
		rt.ownable, rt.retriable = true, true
	}
	if maySkipCheck(verb) {
		rt.handle = skippingCheck(rt.handle)
	}
	if s.replica == nil && takesBodyForTable(verb) {
		rt.handle = s.checkingBeforeBody(rt.handle)
	}
	if s.config.Feed != nil {
		rt.handle = s.checkingReplicas(verb, rt.handle)
	}
	if s.replica != nil {
		rt.readOnly = rt.readOnly || strings.HasPrefix(pattern, http.MethodGet)
		rt = s.replica.adapt(verb, rt)
	}
	s.add(pattern, func(r *http.Request) (access.Right, bool) {
		switch table := r.PathValue("table"); {
		case verb == gateway.Backup:
			return verb.Right(tablesParam(r)...), true
		case rt.needsTable:
			return access.On(access.Read, table), true
		case rt.selects != nil:
			return verb.RightForQuery(table, rt.selects(r)), true
		default:
			return verb.LeastRight(table), true
		}
	}, rt)
}

// add adds a route with the right that it requires. The mux is given only the path, so that a wrong
// method gets a JSON error like any other mistake.
func (s *Server) add(pattern string, need requirement, rt route) {
	method, path, _ := strings.Cut(pattern, " ")
	if _, ok := s.paths[path]; !ok {
		s.paths[path] = resource{server: s, routes: map[string]route{}}
		if path != keyPattern {
			s.mux.Handle(path, s.paths[path])
		}
	}
	rt.need, rt.stats = need, s.config.Requests.Route(pattern)
	rt.readOnly = rt.readOnly || method == http.MethodGet
	if rt.noBody || method == http.MethodGet || method == http.MethodDelete {
		rt.handle = withoutBody(rt.handle, cmp.Or(rt.badQuery, errTakesNoBody), rt.takesBase)
	}
	s.paths[path].routes[method] = rt
}

func (s *Server) register() {
	s.otherStats, s.plainStats = s.config.Requests.Route("other"), map[string]*requeststats.Route{}
	for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodPut, http.MethodDelete} {
		s.plainStats[method] = s.config.Requests.Route(method + " /{key}")
	}
	s.mux.Handle("/", resource{server: s})
	s.registerKey(keyPattern)
	s.registerKey(keyQueryPattern, "key")
	s.registerEntries()
	s.registerHistory()
	s.registerFunctions()
	s.registerTransactions()
	s.registerTables()
	s.registerJobs()
	s.registerShards()
	s.registerContent()
	s.registerHandlers()
	s.registerConflicts()
	s.registerReports()
	s.registerNode()
	s.registerFeed()
	s.registerPush()
	s.registerPending()
	s.registerSpaces()
}

func (s *Server) registerKey(path string, query ...string) {
	write := append([]string{"ack", "previous", httpwire.ParamAllowUnresolved}, query...)
	s.on("GET "+path, gateway.Get, route{handle: s.getKey, query: append(readParams("siblings", httpwire.ParamSibling), query...), transfersValue: true})
	s.on("PUT "+path, gateway.Put, route{
		handle: s.putKey, query: append([]string{"ttl", "expires", httpwire.ParamContentType, httpwire.ParamPatch}, write...),
		conditional: true, takesBase: true, transfersValue: true,
	})
	s.on("DELETE "+path, gateway.Delete, route{handle: s.deleteKey, query: append([]string{"value"}, write...), conditional: true, takesBase: true})
}

// registerEntries adds the other verbs on data. Those on a single key take it in the query, because
// everything after "/keys/" in a path is the key.
func (s *Server) registerEntries() {
	s.on("GET /v1/tables/{table}/entries", gateway.Match, route{handle: s.match, selects: selectedBy, query: queryParams(readParams("reverse", "keys_only", "after", paramPreview)...), stream: true})
	s.on("GET /v1/tables/{table}/scan", gateway.Scan, route{handle: s.scan, selects: selectedBy, query: queryParams(readParams("reverse", "keys_only", "after", paramPreview)...), stream: true})
	s.on("GET /v1/tables/{table}/count", gateway.Count, route{handle: s.count, selects: selectedBy, query: queryParams(readParams()...), stream: true})
	s.on("GET /v1/tables/{table}/tree", gateway.Scan, route{handle: s.tree, selects: selectedBy, query: readParams("prefix", "from", "limit", paramPreview), stream: true})
	s.on("GET /v1/tables/{table}/explain", gateway.Explain, route{handle: s.explain, query: []string{"key"}})
	s.on("POST /v1/tables/{table}/entries/get", gateway.GetMany, route{handle: s.getEntries, query: readParams("siblings"), readOnly: true})
	s.on("GET /v1/tables/{table}/watch", gateway.Watch, route{handle: s.watch, selects: selectedBy, query: readParams("key", "json_key", "value", "since"), stream: true})
	s.on("POST /v1/tables/{table}/entries", gateway.Put, route{handle: s.putEntries, query: []string{"ack", "previous", "ttl"}})
	s.on("POST /v1/tables/{table}/entries/delete", gateway.Delete, route{handle: s.deleteEntries, query: []string{"ack", "previous"}})
	s.on("POST /v1/tables/{table}/entries/erase", gateway.Erase, route{handle: s.eraseEntries, query: []string{"ack", "previous"}})
	s.on("POST /v1/tables/{table}/entries/erase-prefix", gateway.Erase, route{handle: s.erasePrefix, query: []string{"prefix", "ack"}, noBody: true})
	s.on("POST /v1/tables/{table}/entries/delete-matching", gateway.DeleteMatching, route{handle: s.deleteMatching, query: []string{"key", "prefix", "json_key", "value", "ack"}, noBody: true})
	s.on("DELETE /v1/tables/{table}/entries", gateway.ClearTable, route{handle: s.clearTable, query: []string{httpwire.ParamErase}, badQuery: errClearsAll})
	s.on("POST /v1/tables/{table}"+httpwire.RemovePath, gateway.Remove, route{handle: s.remove, query: []string{"key", "ack", "previous"}, conditional: true})
	s.on("POST /v1/tables/{table}/incr", gateway.Incr, route{handle: s.incr, query: []string{"key", "by", "ttl", "ack", "previous"}, noBody: true})
	s.on("POST /v1/tables/{table}/expire", gateway.Expire, route{handle: s.expire, query: []string{"key", "ttl", "ack", "previous"}, noBody: true})
	s.on("POST /v1/tables/{table}/persist", gateway.Persist, route{handle: s.persist, query: []string{"key", "ack", "previous"}, noBody: true})
}

func (s *Server) registerFunctions() {
	s.on("POST "+commandPattern, gateway.CallCommand, route{handle: s.callCommand, query: []string{"ack"}})
	s.on("POST "+queryPattern, gateway.CallQuery, route{handle: s.callQuery, query: readParams(), readOnly: true})
}

// registerTransactions adds routes whose bodies name the tables.
func (s *Server) registerTransactions() {
	s.on("POST /v1/txn", gateway.Txn, route{handle: s.txn, isStrongOnly: true})
	s.on("POST "+httpwire.SessionsPath, gateway.BeginSession, route{handle: s.beginSession, query: []string{"timeout_ms", "table", "key"}, local: true, noBody: true})
	s.on("POST "+httpwire.SessionsPath+"/{session}", gateway.UseSession, route{handle: s.runInSession, local: true, onRefusal: s.failSession})
	s.on("DELETE "+httpwire.SessionsPath+"/{session}", gateway.UseSession, route{handle: s.abortSession, local: true})
	s.on("POST "+httpwire.SessionsPath+"/{session}/commit", gateway.UseSession, route{handle: s.commitSession, local: true, noBody: true})
}

func (s *Server) registerTables() {
	s.on("GET /v1/tables", gateway.Tables, route{handle: s.listTables})
	s.on("GET /v1/tables/{table}", gateway.Table, route{handle: s.getTable})
	s.on("PUT /v1/tables/{table}", gateway.CreateTable, route{handle: s.putTable})
	s.on("PATCH /v1/tables/{table}", gateway.AlterTable, route{handle: s.alterTable})
	s.on("DELETE /v1/tables/{table}", gateway.DropTable, route{handle: s.dropTable})
	s.on("GET /v1/backup", gateway.Backup, route{handle: s.backup, query: readParams("tables", "wait_seconds"), stream: true})
	s.on("POST /v1/backup/increment", gateway.Backup, route{handle: s.backupIncrement, readOnly: true, stream: true})
	s.on("POST /v1/restore", gateway.Restore, route{handle: s.restore, query: []string{"tables", "mode", "storage", "old_members"}, large: true})
}

func (s *Server) registerJobs() {
	const indexes, transform = "/v1/tables/{table}" + httpwire.IndexesPath, "/v1/tables/{table}" + httpwire.TransformPath
	s.on("GET "+indexes, gateway.Table, route{handle: s.listIndexes, needsTable: true})
	s.on("PUT "+indexes+"/{field}", gateway.AddIndex, route{handle: s.addIndex, query: []string{httpwire.ParamWait}, startsJob: true})
	s.on("DELETE "+indexes+"/{field}", gateway.DropIndex, route{handle: s.dropIndex})
	s.on("POST "+transform, gateway.Transform, route{handle: s.transform, query: []string{httpwire.ParamWait}, startsJob: true})
	s.on("DELETE "+transform, gateway.CancelTransform, route{handle: s.cancelTransform})
}

func (s *Server) registerShards() {
	const shards = "/v1/tables/{table}" + httpwire.ShardsPath
	query := []string{"key", "timeout_ms"}
	s.on("GET "+shards, gateway.Shards, route{handle: s.listShards})
	s.on("POST "+shards+"/split", gateway.SplitShard, route{handle: handleHandover(gateway.View.SplitShard), query: query, noBody: true, stream: true})
	s.on("POST "+shards+"/merge", gateway.MergeShard, route{handle: handleHandover(gateway.View.MergeShard), query: query, noBody: true, stream: true})
}

func (s *Server) registerHandlers() {
	s.on("PUT /v1/tables/{table}/handler", gateway.Activate, route{handle: s.putHandler})
	s.on("DELETE /v1/tables/{table}/handler", gateway.Disable, route{handle: s.disableHandler})
	s.on("POST /v1/tables/{table}/handler/rollback", gateway.Rollback, route{handle: s.rollBack, query: []string{"force"}, noBody: true})
	s.on("POST /v1/tables/{table}/handler/check", gateway.Scan, route{handle: s.checkRules, needsTable: true, readOnly: true})
	s.on("GET /v1/tables/{table}/shadow", gateway.Shadow, route{handle: s.getShadow})
	s.on("PUT /v1/tables/{table}/shadow", gateway.ActivateShadow, route{handle: s.putShadow})
	s.on("DELETE /v1/tables/{table}/shadow", gateway.EndShadow, route{handle: s.endShadow})
	s.on("GET /v1/plugins", gateway.Plugins, route{handle: s.listPlugins})
	s.on("GET /v1/plugins/{name}", gateway.Plugin, route{handle: s.getPlugin})
	s.on("GET /v1/plugins/{name}/module", gateway.ExportPlugin, route{handle: s.getModule})
	s.on("PUT /v1/plugins/{name}", gateway.InstallPlugin, route{handle: s.putPlugin, query: []string{"memory_bytes", "fuel", "output_bytes", "reset", "fuel_per_byte", "memory_per_byte"}})
	s.on("DELETE /v1/plugins/{name}", gateway.RemovePlugin, route{handle: s.removePlugin})
	s.on("GET /v1/logs", gateway.HandlerLog, route{handle: s.logs, query: []string{"plugin", "follow"}, local: true, stream: true})
}

func (s *Server) registerConflicts() {
	s.on("GET /v1/conflicts", gateway.Conflicts, route{handle: s.listConflicts, query: []string{"table", "key", "open", "overlaps", "before", "limit", "brief", "group"}})
	s.on("GET /v1/tables/{table}/conflicts", gateway.OpenConflicts, route{handle: s.scanConflicts, query: []string{"after", "limit", "undecided"}, stream: true})
	s.on("GET /v1/conflicts/{id}", gateway.Conflict, route{handle: s.getConflict})
	s.on("GET /v1/conflicts/{id}/choices", gateway.Conflict, route{handle: s.listChoices, query: []string{"overlap"}})
	s.on("POST /v1/conflicts/{id}/resolve", gateway.Resolve, route{handle: s.resolveConflict})
	s.on("POST /v1/replay", gateway.Replay, route{handle: s.replay, readOnly: true})
	s.on("POST /v1/tables/{table}/replay", gateway.ReplayModule, route{handle: s.replayModule, query: []string{"limit"}, readOnly: true})
	s.on("POST /v1/tables/{table}/settle", gateway.Settle, route{handle: s.settle})
}

func (s *Server) registerNode() {
	s.on("GET /v1/cluster/status", gateway.Status, route{handle: s.status, local: true})
	s.on("GET /v1/cluster/health", gateway.Status, route{handle: s.clusterHealth, query: []string{"status", "without"}, local: true})
	s.on("GET /v1/cluster/members", gateway.Members, route{handle: s.members, local: true})
	s.on("DELETE /v1/cluster/members/{name}", gateway.Forget, route{handle: s.forgetMember, query: []string{"force"}})
	s.on("GET "+httpwire.ReplicasPath, gateway.ReadReplicas, route{handle: s.readReplicas, query: []string{"after", "limit"}, local: true})
	s.on("GET "+httpwire.SitesPath, gateway.Sites, route{handle: s.sites, local: true})
	s.on("GET "+httpwire.VotersPath, gateway.Voters, route{handle: s.voters, local: true})
	s.on("PUT "+httpwire.VotersPath, gateway.SetVoters, route{handle: s.setVoters})
	s.on("POST "+httpwire.RecoverPath, gateway.Recover, route{handle: s.recoverTables, local: true})
	s.on("POST "+httpwire.AdoptPath, gateway.Adopt, route{handle: s.adoptTables, local: true, noBody: true})
	s.on("POST "+httpwire.AcceptPath, gateway.AcceptCluster, route{handle: s.acceptCluster, noBody: true})
	s.on("PUT "+httpwire.BackupReportsPath, gateway.Backup, route{handle: s.reportBackup})
	s.on("DELETE "+httpwire.BackupReportsPath, gateway.Backup, route{handle: s.forgetBackup, query: []string{"destination"}})
	s.add("GET /v1/user", anyUserOrEndUser, route{handle: s.getUser, query: []string{"table"}, local: true})
	s.add("GET "+httpwire.WhoAmIPath, anyUserOrEndUser, route{handle: whoAmI, local: true})
	s.add("GET "+httpwire.MultiplexPath, anyUser, route{handle: s.multiplex, local: true, unmetered: true})
	s.add("GET /v1/openapi.yaml", anyUser, route{handle: openAPI, local: true})
	s.add("GET /v1/profiles/{profile}", adminRight, route{handle: serveProfile, query: []string{"seconds"}, local: true, stream: true})
	s.add("GET /healthz", noLogin, route{handle: s.healthz, local: true})
	s.add("GET /readyz", noLogin, route{handle: s.readyz, local: true})
	s.add("GET /statusz", noLogin, route{handle: s.statusz, local: true})
	s.add("GET /v1/statusz", noLogin, route{handle: s.statusz, local: true}) // in the plain API, /statusz is a key
	if s.config.Metrics != nil {
		s.add("GET /metrics", s.metricsRight, route{handle: s.metrics, local: true})
	}
}

func (res resource) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	t, ok := w.(*responseWriter)
	if !ok {
		panic("rest: the writer is not the server's")
	}
	if err := res.serve(t, r); err != nil {
		res.server.fail(r.Context(), t, err)
	}
}

func (res resource) serve(t *responseWriter, r *http.Request) error {
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	if method == http.MethodGet {
		t.setHeader("Cache-Control", "no-cache") // caches must revalidate, since any node may change the data
	}
	rt, ok := res.routes[method]
	t.stats = cmp.Or(rt.stats, res.server.otherStats).Begin(r.PathValue("table"))
	if !ok {
		return res.refuse(t, r)
	}
	if rt.startsJob {
		rt.stream, _ = boolParam(r, httpwire.ParamWait) // the handler reports a bad value
	}
	return res.server.authorize(t, r, rt)
}

// run validates, admits and serves a request that is authorized.
func (s *Server) run(w *responseWriter, r *http.Request, rt route) (err error) {
	if err := rt.check(r); err != nil {
		return rt.refused(w, r, err)
	}
	if r, err = withChecksum(r); err != nil {
		return rt.refused(w, r, err)
	}
	if w.user.IsEndUser() {
		if r, err = s.admitEndUser(w, r, rt); err != nil {
			return err
		}
		defer w.ticket.End()
	}
	slot, err := s.admit(w.conn, rt)
	if err != nil {
		return err
	}
	defer slot.Release()
	w.mayRefuse = rt.readOnly && !rt.local
	if rt.stream {
		w.beginStream()
		w.setHeader("X-Accel-Buffering", "no") // without this, nginx buffers the stream
		ctx, cancel := s.untilClosing(withoutAccount(r.Context()), w.shortenDeadline)
		defer cancel()
		r = r.WithContext(ctx)
		defer func() {
			if w.isEnding.Load() && errors.Is(err, context.Canceled) && !errors.Is(err, kv.ErrOutcomeUnknown) {
				err = kv.ErrClosed // the server canceled the request, not the client
			}
		}()
	}
	if rt.large {
		w.allowLongBody()
		r = r.WithContext(withoutAccount(r.Context()))
	}
	return s.explainRestart(fromGateway(s.dispatch(w, r, rt)))
}

// refused tells the route that a request will not reach its handler, and returns the reason.
func (rt route) refused(w *responseWriter, r *http.Request, reason error) error {
	if rt.onRefusal != nil {
		rt.onRefusal(w, r)
	}
	return reason
}

// check refuses parameters and headers that the route would ignore.
func (rt route) check(r *http.Request) error {
	if err := checkQuery(r.URL.RawQuery, rt.query); err != nil {
		return cmp.Or(rt.badQuery, err)
	}
	return checkHeaders(r, rt)
}

// dispatch calls the route's handler, or forwards the request if this node is not ready.
func (s *Server) dispatch(w *responseWriter, r *http.Request, rt route) (err error) {
	if !rt.local && s.needsCallOptions(r) {
		if r, err = applyCallOptions(w, r); err != nil {
			return err
		}
	}
	if !rt.local && !rt.isNeverForwarded && s.replica == nil && !s.gateway.Ready() {
		return s.forward(w, r, rt)
	}
	if s.isMisdirected(r) {
		return kv.ErrNotReady
	}
	return rt.handle(w, r)
}

func (res resource) refuse(t *responseWriter, r *http.Request) error {
	if len(res.routes) == 0 {
		return fmt.Errorf("%w (asked for %s)", rest.ErrNoResource, r.URL.Path)
	}
	allowed := slices.Collect(maps.Keys(res.routes))
	if _, ok := res.routes[http.MethodGet]; ok {
		allowed = append(allowed, http.MethodHead)
	}
	t.Header().Set("Allow", strings.Join(slices.Sorted(slices.Values(allowed)), ", "))
	return fmt.Errorf("%w (asked for %s %s)", rest.ErrBadMethod, r.Method, r.URL.Path)
}

// untilClosing returns a context that is canceled when the server closes. It calls onClose first.
func (s *Server) untilClosing(ctx context.Context, onClose func()) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-s.closing:
			onClose()
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		cancel()
		<-done
	}
}
