package bus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

const (
	// repeatAfter is how long repeats of an error are suppressed.
	repeatAfter = time.Minute
	// maxReports bounds the distinct errors reported in that time, since outsiders can cause any
	// number of them.
	maxReports = 64
)

// failedHandshake is a route connection that failed during the TLS handshake.
type failedHandshake struct {
	host string
	err  error
}

// reporter calls Config.OnLoss and Config.OnError from a single goroutine.
//
// It is also the embedded server's logger, because the server reports some failures only to its
// log: an address in use, a node of another cluster, a refused password. The server logs with its
// own locks held, so the logger methods only record and signal. Tests cover each of these failures,
// and break if a new server version words them differently.
type reporter struct {
	cfg      Config
	diagnose func(ctx context.Context) error // probes the peers for their cluster names
	policy   func() *tlsPolicy

	losses     <-chan struct{}      // payloads of the default port may have been lost
	notices    chan struct{}        // the server logged a notice, possibly about a route
	conflict   chan struct{}        // a route was closed because the cluster names differ
	handshakes chan failedHandshake // explained in run, because that may read files
	errs       chan error           // for OnError
	fatal      chan error           // why the server cannot start
	cancel     context.CancelFunc
	wg         sync.WaitGroup

	mu      sync.Mutex // guards what follows
	refused error      // why a route was last refused
}

var _ server.Logger = (*reporter)(nil)

func newReporter(cfg Config, losses <-chan struct{}, diagnose func(context.Context) error, policy func() *tlsPolicy) *reporter {
	return &reporter{
		cfg:        cfg,
		diagnose:   diagnose,
		policy:     policy,
		handshakes: make(chan failedHandshake, 16),
		losses:     losses,
		notices:    make(chan struct{}, 1),
		conflict:   make(chan struct{}, 1),
		errs:       make(chan error, 16),
		fatal:      make(chan error, 1),
	}
}

func (w *reporter) start() {
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	w.wg.Go(func() { w.run(ctx) })
}

func (w *reporter) stop() {
	w.cancel()
	w.wg.Wait()
}

func (w *reporter) run(ctx context.Context) {
	reported := make(map[string]time.Time)
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.losses:
			w.cfg.OnLoss()
		case err := <-w.errs:
			w.report(reported, err)
		case failed := <-w.handshakes:
			if err := w.policy().explain(failed.err); err != nil {
				w.report(reported, fmt.Errorf("node at %s: %w", failed.host, err))
			}
		case <-w.conflict:
			if err := w.diagnose(ctx); err != nil {
				w.report(reported, err)
			}
		}
	}
}

// report calls OnError, unless the same error was reported within repeatAfter.
func (w *reporter) report(reported map[string]time.Time, err error) {
	now := time.Now()
	for text, at := range reported {
		if now.Sub(at) >= repeatAfter {
			delete(reported, text)
		}
	}
	if _, known := reported[err.Error()]; known || len(reported) >= maxReports {
		return
	}
	reported[err.Error()] = now
	w.cfg.OnError(err)
}

// recordRefusal records and reports why a route was refused.
func (w *reporter) recordRefusal(err error) {
	w.mu.Lock()
	w.refused = err
	w.mu.Unlock()
	w.post(err)
}

// post queues an error for OnError.
func (w *reporter) post(err error) {
	select {
	case w.errs <- err:
	default: // the queue is full, and one more error adds little
	}
}

// refusal returns why a route was last refused, or nil.
func (w *reporter) refusal() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.refused
}

// connectionError logs an asynchronous error of a lane's connection.
func (w *reporter) connectionError(err error) {
	level := slog.LevelWarn
	if isRefusal(err) || errors.Is(err, nats.ErrPermissionViolation) {
		level = slog.LevelDebug // it recurs with every attempt, and Health reports it
	}
	w.cfg.Logger.Log(context.Background(), level, "nats connection", "node", w.cfg.Name, "error", err)
}

// Noticef detects routes that were closed because the cluster names differ. Any notice also
// triggers a poll of the routes.
func (w *reporter) Noticef(format string, v ...any) {
	if slices.Contains(v, any(server.ClusterNameConflict)) {
		signal(w.conflict)
	}
	signal(w.notices)
	w.log(slog.LevelDebug, format, v)
}

// Warnf only logs.
func (w *reporter) Warnf(format string, v ...any) { w.log(slog.LevelDebug, format, v) }

// Errorf detects refusals by this node and by its peers. It does not report a route that merely
// fails to connect; Joined does that.
func (w *reporter) Errorf(format string, v ...any) {
	if _, rest, ok := strings.Cut(format, "Rejecting connection, cluster name "); ok {
		w.refuse(rest)
	}
	if strings.Contains(format, "Route Error %s") && len(v) == 1 {
		w.routeError(fmt.Sprint(v[0]))
	}
	w.routeTLSError(format, v)
	w.log(slog.LevelDebug, format, v)
}

// routeTLSError extracts TLS failures from a log line about a route. Such lines begin with the
// peer's address.
func (w *reporter) routeTLSError(format string, v []any) {
	addr, _, ofRoute := strings.Cut(format, " - rid:")
	host, _, err := net.SplitHostPort(addr) // drop the port, which differs with every attempt
	if !ofRoute || err != nil {
		return
	}
	// Without a password, the server logs this only for a connection that does not begin with
	// CONNECT.
	if strings.HasSuffix(format, server.ErrAuthentication.Error()) && w.cfg.Password == "" && w.policy().plain() {
		w.post(fmt.Errorf("caller at %s: %w", host, tlsError("it uses TLS on routes and this node does not, or it is not a node; "+sameTLSHint)))
	}
	for _, arg := range v {
		if err, ok := arg.(error); ok {
			select {
			case w.handshakes <- failedHandshake{host: host, err: err}:
			default: // the peer will retry
			}
		}
	}
}

// refuse records that a node of another cluster was refused. text begins with that cluster's quoted
// name.
func (w *reporter) refuse(text string) {
	name, err := strconv.QuotedPrefix(text)
	if err != nil {
		name = "another name"
	}
	w.recordRefusal(fmt.Errorf("%w: a node of cluster %s was refused, this node belongs to cluster %q; give both the same cluster name, "+
		"or take this node's address out of the other's", ErrClusterName, name, w.cfg.Cluster))
}

func (w *reporter) routeError(text string) {
	if strings.Contains(text, "Authorization Violation") {
		w.recordRefusal(fmt.Errorf("%w by another node; give all nodes the same route password", ErrPassword))
	}
}

// Fatalf records why the server cannot start. It does not exit.
func (w *reporter) Fatalf(format string, v ...any) {
	err := fmt.Errorf(format, v...)
	for _, arg := range v {
		if cause, ok := arg.(error); ok {
			err = cause
		}
	}
	select {
	case w.fatal <- err:
	default:
	}
	w.log(slog.LevelError, format, v)
}

// Debugf only logs.
func (w *reporter) Debugf(format string, v ...any) { w.log(slog.LevelDebug, format, v) }

// Tracef does nothing: tracing is off.
func (w *reporter) Tracef(string, ...any) {}

func (w *reporter) log(level slog.Level, format string, v []any) {
	ctx := context.Background()
	if w.cfg.Logger.Enabled(ctx, level) {
		w.cfg.Logger.Log(ctx, level, "nats server", "node", w.cfg.Name, "line", fmt.Sprintf(format, v...))
	}
}
