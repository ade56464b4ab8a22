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
	// repeatAfter is how long the same error is not reported again.
	repeatAfter = time.Minute
	// maxReports bounds the errors that are reported in that time: strangers can cause ever new ones.
	maxReports = 64
)

// failedHandshake is a route that TLS did not let come up.
type failedHandshake struct {
	host string
	err  error
}

// watch calls Config.OnLoss and Config.OnError, in one goroutine. It is also the embedded server's logger, because the server tells some things to its log
// only: an address that is taken, a node of another cluster, a password that was refused. The server calls it with its own locks held, so it only takes notes.
// Tests that bear the names of these refusals fail when another version of the server says them differently.
type watch struct {
	cfg      Config
	diagnose func(ctx context.Context) error // asks the other nodes which cluster they are of
	guard    func() *guard

	losses     <-chan struct{}      // payloads of the node's own port may have been lost
	notices    chan struct{}        // the server has said something, perhaps of a route
	conflict   chan struct{}        // a route was closed because of its cluster's name
	handshakes chan failedHandshake // to be explained, which may read files
	errs       chan error           // to be reported
	fatal      chan error           // why the server cannot start
	cancel     context.CancelFunc
	wg         sync.WaitGroup

	mu      sync.Mutex // guards what follows
	refused error      // what the last route was refused for
}

var _ server.Logger = (*watch)(nil)

func newWatch(cfg Config, losses <-chan struct{}, diagnose func(context.Context) error, guard func() *guard) *watch {
	return &watch{
		cfg:        cfg,
		diagnose:   diagnose,
		guard:      guard,
		handshakes: make(chan failedHandshake, 16),
		losses:     losses,
		notices:    make(chan struct{}, 1),
		conflict:   make(chan struct{}, 1),
		errs:       make(chan error, 16),
		fatal:      make(chan error, 1),
	}
}

func (w *watch) start() {
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	w.wg.Go(func() { w.run(ctx) })
}

func (w *watch) stop() {
	w.cancel()
	w.wg.Wait()
}

func (w *watch) run(ctx context.Context) {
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
			if err := w.guard().explain(failed.err); err != nil {
				w.report(reported, fmt.Errorf("node at %s: %w", failed.host, err))
			}
		case <-w.conflict:
			if err := w.diagnose(ctx); err != nil {
				w.report(reported, err)
			}
		}
	}
}

// report calls OnError unless it has heard the same less than repeatAfter ago.
func (w *watch) report(reported map[string]time.Time, err error) {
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

// fail notes what a route was refused for.
func (w *watch) fail(err error) {
	w.mu.Lock()
	w.refused = err
	w.mu.Unlock()
	w.tell(err)
}

// tell passes an error on to people.
func (w *watch) tell(err error) {
	select {
	case w.errs <- err:
	default: // so many wait already that one more says nothing new
	}
}

// refusal returns what the last route was refused for, nil if none was.
func (w *watch) refusal() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.refused
}

// connectionError is called by the lanes' connections.
func (w *watch) connectionError(err error) {
	level := slog.LevelWarn
	if isRefusal(err) || errors.Is(err, nats.ErrPermissionViolation) {
		level = slog.LevelDebug // it comes with every attempt, and Health tells
	}
	w.cfg.Logger.Log(context.Background(), level, "nats connection", "node", w.cfg.Name, "error", err)
}

// Noticef hears that a route was closed because of its cluster's name. Which routes there are is asked of the server.
func (w *watch) Noticef(format string, v ...any) {
	if slices.Contains(v, any(server.ClusterNameConflict)) {
		signal(w.conflict)
	}
	signal(w.notices)
	w.log(slog.LevelDebug, format, v)
}

// Warnf hears nothing that matters here.
func (w *watch) Warnf(format string, v ...any) { w.log(slog.LevelDebug, format, v) }

// Errorf hears of nodes that were refused here, and of refusals elsewhere. A route that does not come up is no news: those who
// wait for it ask with Joined.
func (w *watch) Errorf(format string, v ...any) {
	if _, rest, ok := strings.Cut(format, "Rejecting connection, cluster name "); ok {
		w.refuse(rest)
	}
	if strings.Contains(format, "Route Error %s") && len(v) == 1 {
		w.routeError(fmt.Sprint(v[0]))
	}
	w.routeTLSError(format, v)
	w.log(slog.LevelDebug, format, v)
}

// routeTLSError notes what a line of the log says about the TLS of a route. Such a line begins with the other end's address.
func (w *watch) routeTLSError(format string, v []any) {
	addr, _, ofRoute := strings.Cut(format, " - rid:")
	host, _, err := net.SplitHostPort(addr) // the port differs with every attempt
	if !ofRoute || err != nil {
		return
	}
	// Without a password the server says this only of a connection that does not begin with CONNECT.
	if strings.HasSuffix(format, server.ErrAuthentication.Error()) && w.cfg.Password == "" && w.guard().plain() {
		w.tell(fmt.Errorf("caller at %s: %w", host, misfit("it has TLS on routes, and this node has not, or it is no node; "+sameTLSHint)))
	}
	for _, arg := range v {
		if err, ok := arg.(error); ok {
			select {
			case w.handshakes <- failedHandshake{host: host, err: err}:
			default: // it will be tried again
			}
		}
	}
}

// refuse notes that a node was refused, whose cluster's name is quoted at the beginning of text.
func (w *watch) refuse(text string) {
	name, err := strconv.QuotedPrefix(text)
	if err != nil {
		name = "another name"
	}
	w.fail(fmt.Errorf("%w: a node of cluster %s was refused, this node is of cluster %q; give both the same cluster name, "+
		"or take this node's address out of the other's", ErrClusterName, name, w.cfg.Cluster))
}

func (w *watch) routeError(text string) {
	if strings.Contains(text, "Authorization Violation") {
		w.fail(fmt.Errorf("%w by another node; give all nodes the same route password", ErrPassword))
	}
}

// Fatalf hears why the server cannot start. It ends nothing.
func (w *watch) Fatalf(format string, v ...any) {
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

// Debugf hears nothing that matters here.
func (w *watch) Debugf(format string, v ...any) { w.log(slog.LevelDebug, format, v) }

// Tracef hears nothing: tracing is off.
func (w *watch) Tracef(string, ...any) {}

func (w *watch) log(level slog.Level, format string, v []any) {
	ctx := context.Background()
	if w.cfg.Logger.Enabled(ctx, level) {
		w.cfg.Logger.Log(ctx, level, "nats server", "node", w.cfg.Name, "line", fmt.Sprintf(format, v...))
	}
}
