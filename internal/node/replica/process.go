// Package replica runs a read replica as a server. It adds an HTTP API, credentials, metrics, a log and
// local tables to package readreplica, which follows the cluster. kvnode.Replica is its public face.
package replica

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/kvnode/kvnode/internal/base/logqueue"
	"github.com/kvnode/kvnode/internal/model/requeststats"
	"github.com/kvnode/kvnode/internal/node"
	"github.com/kvnode/kvnode/internal/node/httpport"
	"github.com/kvnode/kvnode/internal/node/localtables"
	"github.com/kvnode/kvnode/internal/node/metrics"
	"github.com/kvnode/kvnode/internal/node/security"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/internal/sync/device/store"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

// Config is a valid kvnode.ReplicaConfig with its defaults, sorted by the parts that it concerns.
type Config struct {
	// Client and HTTP have the user's settings. The process adds the credentials, the log and the metrics.
	Client   readreplica.Config
	HTTP     httpserver.Config
	HTTPAddr string
	Files    security.Files
	OnEvent  func(readreplica.Event)
	Logger   *slog.Logger
	Metrics  prometheus.Registerer
	// DataDir is empty unless the replica is a device.
	DataDir      string
	PendingBytes int64
	Prefixes     []string
	DiskReserve  int64
}

// Process is the running parts of one read replica. It is safe for concurrent use.
type Process struct {
	follower    *follower.Follower
	cfg         Config
	client      *readreplica.Replica
	dir         *store.Dir // nil unless it is a device
	merger      merger
	local       *localtables.Tables
	credentials *security.Credentials
	metrics     *metrics.Replica
	log         *slog.Logger
	logQueue    *logqueue.Queue
	server      *httpserver.Server
	httpAddr    string
	outageLog   *rate.Sometimes // used only by handleEvent

	reloadMu sync.Mutex // held during Reload

	stop context.CancelFunc
	done chan struct{} // closed when the replica has stopped, after err is set
	err  error
}

// New returns a process that has not started.
func New(cfg Config) *Process {
	r := &Process{cfg: cfg, outageLog: cfg.newOutageLog(), done: make(chan struct{})}
	r.log, r.logQueue = logqueue.Wrap(cfg.Logger.With("replica", cfg.Client.Name))
	return r
}

// Start returns as soon as the replica listens. After an error nothing is running.
func (r *Process) Start(ctx context.Context) error {
	defer r.logQueue.Flush()
	var err error
	if r.credentials, err = security.Read(r.cfg.Files, r.cfg.DataDir, r.log); err != nil {
		return err
	}
	if err := r.openDir(ctx); err != nil { // first, since a predecessor frees its port before its directory
		return err
	}
	listener, err := httpport.Listen(r.cfg.HTTPAddr)
	if err != nil {
		return errors.Join(err, r.closeDir())
	}
	if listener != nil {
		r.httpAddr = listener.Addr().String()
	}
	if err := r.open(); err != nil {
		if listener != nil {
			err = errors.Join(err, listener.Close())
		}
		return errors.Join(err, r.closeDir())
	}
	r.warnOfExposure()
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	r.stop = stop
	go r.run(running, listener)
	return nil
}

// HTTPAddr returns the address on which the HTTP API listens, or "" if there is none.
func (r *Process) HTTPAddr() string { return r.httpAddr }

// Status describes the replica; see [readreplica.Replica.Status].
func (r *Process) Status(ctx context.Context) (kv.Status, error) {
	s, err := r.client.Status(ctx)
	s.Exposed, s.CertificatesEnding, s.Users = r.isExposed(), r.credentials.Expiring(), r.credentials.Users.Fingerprint()
	s.FailingIssuers, s.MemoryBytes = r.credentials.Users.FailingIssuers(), node.MemoryBytes()
	r.describeDisk(&s)
	return s, err
}

// Reload reads the users and certificates again, and takes the login from cfg.
func (r *Process) Reload(cfg readreplica.Config) error {
	r.reloadMu.Lock()
	defer r.reloadMu.Unlock()
	err := r.credentials.Reload()
	cfg.TLS = r.CoreTLS()
	return errors.Join(err, r.client.SetLogin(cfg))
}

// CoreTLS returns the current configuration for connections to the cores.
func (r *Process) CoreTLS() *tls.Config { return r.credentials.FollowTLS() }

// Wait blocks until the replica has stopped. It returns nil after Close, or else the error of the HTTP
// server.
func (r *Process) Wait() error {
	<-r.done
	return r.err
}

// Drain makes /readyz fail from now on.
func (r *Process) Drain() { r.server.Drain() }

// Close stops the replica gracefully. It returns when that is complete or ctx is done.
func (r *Process) Close(ctx context.Context) error {
	r.stop()
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return fmt.Errorf("close: %w", ctx.Err())
	}
}

// open starts to follow the cluster, and prepares the HTTP API. After an error nothing is running.
func (r *Process) open() (err error) {
	r.metrics = metrics.NewReplica(r.kindOf)
	clientCfg := r.cfg.Client
	clientCfg.TLS, clientCfg.OnEvent = r.CoreTLS(), r.handleEvent
	if r.client, err = r.openClient(clientCfg); err != nil {
		return err
	}
	r.follower = follower.Of(r.client)
	r.local = localtables.New(r.cfg.Client.Name, r.follower, r.cfg.Client.MaxBytes)
	config := r.cfg.HTTP
	config.Store = serverStore{r.Verbs()}
	config.Users, config.TLS = r.credentials.Users, r.credentials.HTTP
	config.Metrics, config.Requests, config.Logger = r.metrics.Handler(), r.metrics.Requests(), r.log
	if r.server, err = httpserver.NewServer(config); err == nil {
		err = r.metrics.Register(metrics.ReplicaParts{
			Copy: r.client, LogQueue: r.logQueue, Credentials: r.credentials, HTTP: r.server, MaxBytes: r.cfg.Client.MaxBytes, IsExposed: r.isExposed(),
			Dir: r.dir,
		}, r.cfg.Metrics)
	}
	if err != nil {
		r.client.Close()
	}
	return err
}

// run serves HTTP, if there is a listener, until ctx is done. It then stops all parts.
func (r *Process) run(ctx context.Context, listener net.Listener) {
	defer close(r.done)
	defer r.logQueue.Flush()
	defer r.metrics.Unregister()
	stopFollowingBlocks := r.credentials.Users.Spaces().FollowBlocks(r.client.Blocks, r.log)
	var serving sync.WaitGroup
	if listener != nil {
		serving.Go(func() {
			r.err = r.server.Serve(listener)
			r.stop()
		})
	}
	serving.Go(func() { r.credentials.Users.Run(ctx.Done()) })
	r.credentials.WarnOfExpiry(ctx.Done(), r.log)
	err := httpport.CloseServer(r.server)
	serving.Wait()
	stopFollowingBlocks()
	r.client.Close()
	r.err = errors.Join(r.err, err, r.local.Close(), r.merger.close(), r.closeDir())
}

func (r *Process) handleEvent(e readreplica.Event) {
	r.metrics.Count(e)
	switch e.Kind {
	case readreplica.Connected:
		r.outageLog = r.cfg.newOutageLog()
		r.log.Info("following a node", "core", e.Core)
	case readreplica.FullCopy:
		r.log.Info("table copied in full", "core", e.Core, "table", e.Table)
	case readreplica.Started:
		r.log.Info("replica started")
	case readreplica.TooLarge:
		r.log.Error("table given up", "table", e.Table, "error", e.Err.Error())
	case readreplica.NoCopy:
		r.log.Warn("selected table has no copy", "table", e.Table, "error", e.Err.Error())
	case readreplica.RepairFailed:
		r.log.Warn("repair of an owned table failed; retrying", "error", e.Err.Error())
	case readreplica.StorageFailed:
		r.log.Error("the copy on disk has a problem", "error", e.Err.Error())
	case readreplica.Moving:
		r.log.Info("moving to a node with fewer replicas", "from", e.Core)
	case readreplica.Disconnected:
		r.outageLog.Do(func() { r.log.Warn("replica reaches no node, and keeps trying", "error", e.Err.Error()) })
	case readreplica.Stopped:
		r.log.Info("replica stopped")
	}
	if r.cfg.OnEvent != nil {
		r.cfg.OnEvent(e)
	}
}

// newOutageLog limits the warnings while the replica tries one core after another. A device may be
// offline for weeks.
func (c Config) newOutageLog() *rate.Sometimes {
	if c.DataDir != "" {
		return &rate.Sometimes{First: 2, Interval: 6 * time.Hour}
	}
	return &rate.Sometimes{First: 5, Interval: time.Minute}
}

func (r *Process) isExposed() bool {
	return r.credentials.Users == nil && !r.cfg.HTTP.RequireClientCert && security.BeyondLoopback(r.httpAddr)
}

func (r *Process) warnOfExposure() {
	if r.isExposed() {
		r.log.Warn("whoever reaches this address may read, write and install code: see --users", "address", r.httpAddr)
	}
	r.credentials.WarnOfClearText(r.httpAddr, r.log)
}

func (r *Process) kindOf(table string) requeststats.Kind {
	if t, ok := r.follower.Snapshot().Table(table); ok {
		return requeststats.KindOf(t.Options)
	}
	return requeststats.None
}
