package kvnode

import (
	"embed"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/certs"
	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/internal/node"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/internal/node/replica"
	"github.com/kvnode/kvnode/internal/node/router/contentkind"
	"github.com/kvnode/kvnode/internal/node/security"
	"github.com/kvnode/kvnode/internal/server/console"
	"github.com/kvnode/kvnode/internal/server/httpserver"
	"github.com/kvnode/kvnode/readreplica"
)

// This file turns the public configuration into those of the parts, which internal/node connects.

// javaScriptClient is embedded here because a package can embed only files below its own directory.
//
//go:embed clients/javascript/src/*.js
var javaScriptClient embed.FS

func partsConfig(c Config) node.Config {
	return node.Config{
		Name: c.Name, Cluster: c.Cluster, DataDir: c.DataDir, CacheDir: c.CacheDir, MaxMemory: c.MaxMemory,
		ForgetOnLeave: c.ForgetOnLeave, LeaveTimeout: c.LeaveTimeout, BootstrapExpect: c.BootstrapExpect, Insecure: c.Insecure,
		Logger: c.Logger, Events: eventsTo(c.Events), Metrics: c.Metrics, WrapBus: c.WrapBus, Tuning: c.Internal,
		HTTPAddr: c.HTTP, HTTP: serverConfig(c), RESPAddr: c.RESP, RESPAdvertise: c.RESPAdvertise,
		Files: c.securityFiles(), ContentKeyFile: c.Content.KeyFile,
		Bus: bus.Config{
			Name: c.Name, Cluster: c.Cluster, Route: c.Route, Advertise: c.Advertise, Join: c.Join, URL: c.NATSURL,
			StaleAfter: c.StaleAfter, RewriteRoute: c.dialAddr,
			LongRoutes: c.hasSite(), Compress: c.hasSite() && !c.DisableCompression,
		},
		Engine:  engineConfig(c),
		Journal: journal.Config{MaxBytes: c.JournalBytes, MaxAge: c.JournalAge},
		Content: contentkind.Config{
			Name: c.Name, DataDir: c.DataDir, PlainTable: c.PlainTable, MaxBytes: c.Content.MaxBytes, BytesPerSecond: c.Content.Rate,
			Grace: c.Content.Grace, Interval: c.Content.Interval, ScrubPeriod: c.Content.ScrubPeriod,
		},
	}
}

// engineConfig is not a method, because every importer would then compile the types of the engine.
func engineConfig(c Config) engine.Config {
	hasAddresses := c.NATSURL != "" || len(c.Join) > 0
	cfg := engine.Config{
		Name: c.Name, Cluster: c.Cluster, Site: c.Site, Storage: c.Storage, OnTrap: engine.TrapAction(c.OnTrap), Placement: c.placement(),
		ReadyWait: c.ReadyWait, ExpectPeers: c.AwaitOthers || hasAddresses, HasNoAddresses: !hasAddresses,
		ForgetAfter: c.ForgetAfter, ForgetAll: c.ForgetAll, Disposable: c.ForgetOnLeave, ForgetDevicesAfter: c.ForgetDevicesAfter,
		SuspectAfter: c.suspectAfter(), LateBytes: c.LateBytes, FixLateBytes: c.FixLateBytes, HistoryBytes: c.HistoryBytes,
	}
	if c.DataDir != "" {
		cfg.PreferDisk()
	}
	return cfg
}

// dialAddr returns the address to dial for a node at addr.
func (c Config) dialAddr(addr string) string {
	if instead, ok := c.Dial[addr]; ok {
		return instead
	}
	return addr
}

func (c Config) hasSite() bool { return c.Site != "" }

// suspectAfter is how long a member may be silent before it counts as down.
func (c Config) suspectAfter() time.Duration {
	return max(engine.DefaultConfig().SuspectAfter, c.StaleAfter*3/10)
}

// placement returns the zero value for the defaults, which need no record in the catalogue.
func (c Config) placement() (p source.Placement) {
	if p.Slots, _ = content.ResolveSlots(c.Content.Slots, c.Name); c.Content.Weight > 1 {
		p.Weight = c.Content.Weight
	}
	return p
}

func (c Config) securityFiles() security.Files {
	return security.Files{
		Users: c.UsersFile, ClusterSecret: c.ClusterSecretFile, NATSCredentials: c.NATSCredentialsFile,
		HTTP: certs.Files(c.TLS), Route: certs.Files(c.RouteTLS), NATS: certs.Files(c.NATSTLS), NATSTLSFirst: c.NATSTLSFirst,
	}
}

// serverConfig returns the part of the HTTP server's configuration that a node and a replica share.
func serverConfig(c Config) httpserver.Config {
	return httpserver.Config{
		Builtins: Builtins(), OpenMetrics: c.OpenMetrics,
		RequireClientCert: c.RequireClientCert, AllowOrigins: c.AllowOrigins, MaxConnections: c.MaxConnections,
		Console: c.consoleHandler(), ReplayModule: handlers.Replayer{}.Replay, OwnHosts: c.ownHosts(), AllowHosts: c.AllowHosts,
	}
}

// ownHosts returns the names of the node, of its machine, and in its addresses.
func (c Config) ownHosts() []string {
	hosts := []string{c.Name, DefaultConfig().Name}
	for _, addr := range []string{c.HTTP, c.Route, c.Advertise} {
		if host, _, err := net.SplitHostPort(addr); err == nil {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// consoleHandler returns the web console, or nil if it is turned off.
func (c Config) consoleHandler() http.Handler {
	if c.DisableConsole {
		return nil
	}
	return console.Handler(javaScriptClient)
}

func processConfig(c ReplicaConfig) replica.Config {
	return replica.Config{
		Client: c.client(), OnEvent: c.OnEvent, Logger: c.Logger, Metrics: c.Metrics, DataDir: c.DataDir, PendingBytes: c.PendingBytes,
		Prefixes:    c.Prefixes,
		DiskReserve: c.DiskReserve,
		HTTPAddr:    c.HTTP, HTTP: serverConfig(c.shared()),
		Files: security.Files{Users: c.UsersFile, HTTP: certs.Files(c.TLS), Follow: certs.Files(c.FollowTLS)},
	}
}

// client returns the configuration of the part that follows the cluster.
func (c ReplicaConfig) client() readreplica.Config {
	return readreplica.Config{
		Name: c.Name, Cores: c.Follow, Dial: c.Dial, Tables: slices.Compact(slices.Sorted(slices.Values(c.Tables))),
		User: c.FollowUser, Password: c.FollowPassword, Token: c.FollowToken, TokenFunc: c.FollowTokenFunc, Proxy: c.FollowProxy,
		MaxBytes: c.MaxBytes, MaxStaleness: c.MaxStaleness, ReadLocal: c.ReadLocal,
	}
}
