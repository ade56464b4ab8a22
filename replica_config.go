package kvnode

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/device/store"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/readreplica"
	"github.com/kvnode/kvnode/rest"
)

// ReplicaConfig configures a read replica. A zero field means its default.
type ReplicaConfig struct {
	// Follow lists HTTP addresses of the cluster's nodes, each as host:port or as a URL. Required. One
	// is enough, since the replica learns the others.
	Follow []string
	// Tables selects the tables to copy, by name or by a pattern such as "routes*". Default: all.
	Tables []string
	// FollowUser and FollowPassword, or FollowToken, are the replica's own login. It is used for the
	// copy, for its rows in owned tables and for the methods of Replica, but not for other requests of
	// HTTP clients. Default: none.
	FollowUser, FollowPassword, FollowToken string
	// FollowTokenFunc gives the current access token; see TokenFunc in [readreplica.Config]. Default: FollowToken.
	FollowTokenFunc func(context.Context) (string, error)
	// FollowTLS has the CA of the nodes, and a client certificate to present to them. With it host:port
	// means HTTPS. Default: the system's CAs, and no certificate.
	FollowTLS TLSFiles
	// FollowProxy is a web proxy for all connections to the nodes; see [rest.ClientConfig]. Default: none.
	FollowProxy string

	// DataDir makes the replica a device; see [kv.Device]. It keeps its copy and its pending writes there,
	// so it starts, reads and writes three-way tables without a network. The directory is created if
	// necessary, and must not be a node's. Default: none, so the copy is only in memory.
	DataDir string
	// Prefixes makes a device copy only the keys with these prefixes, and with those of [Replica.Follow]. It may be empty.
	// It applies to the tables in which rights on prefixes do. Default: nil, which copies all readable keys.
	Prefixes []string
	// PendingBytes is the size of a device's pending writes beyond which further ones fail with
	// ErrOverloaded. They take that much memory as well as disk. Default 256 MiB.
	PendingBytes int64
	// DiskReserve is the free space in bytes below which a device's writes fail with ErrOverloaded. Its copy
	// stops growing up to 64 MiB earlier. At least 20 MiB. Default: 1% of the disk, from 20 to 64 MiB.
	DiskReserve int64

	// These are as in [readreplica.Config]. Local tables may take another MaxBytes.
	Dial         map[string]string
	MaxBytes     int64
	MaxStaleness time.Duration
	ReadLocal    bool
	OnEvent      func(readreplica.Event)

	// These are as in [Config], but Name need not be unique. A replica that has a login and serves HTTP
	// needs a UsersFile or Insecure, even on loopback, because every client can read its copy.
	Name, HTTP        string
	TLS               TLSFiles
	RequireClientCert bool
	UsersFile         string
	Insecure          bool
	OpenMetrics       bool
	DisableConsole    bool
	AllowOrigins      []string
	AllowHosts        []string
	MaxConnections    int
	Logger            *slog.Logger
	Metrics           prometheus.Registerer
}

// DefaultReplicaConfig returns the defaults, with the host name as Name. The caller must set Follow.
func DefaultReplicaConfig() ReplicaConfig { return ReplicaConfig{}.withDefaults() }

func (c ReplicaConfig) withDefaults() ReplicaConfig {
	shared := c.shared().withDefaults()
	c.Name, c.HTTP, c.MaxConnections, c.Logger = shared.Name, shared.HTTP, shared.MaxConnections, shared.Logger
	c.PendingBytes = cmp.Or(c.PendingBytes, queue.DefaultMaxBytes)
	if c.MaxBytes = cmp.Or(c.MaxBytes, follower.DefaultMaxBytes); len(c.Tables) == 0 {
		c.Tables = []string{"*"}
	}
	return c
}

// Validate returns a *ConfigError for the first invalid field. The error never includes a secret.
func (c ReplicaConfig) Validate() error {
	c = c.withDefaults()
	const address = "the HTTP address of a node, such as " + DefaultHTTP
	checks := []configCheck{
		{len(c.Follow) > 0, "Follow", "", address},
		{!strings.Contains(strings.Join(c.Follow, ""), "@"), "Follow", maskedSecret, "addresses without credentials, and --follow-user (FollowUser)"},
		{len(c.Tables) <= feed.MaxPatterns, "Tables", c.Tables[0], "at most 1024 names, or patterns such as routes*"},
		{c.Prefixes == nil || c.DataDir != "", "Prefixes", cmp.Or(c.Prefixes...), "it with --data (DataDir)"},
		{feed.CheckPrefixes(c.Prefixes) == nil, "Prefixes", cmp.Or(c.Prefixes...), "at most 2048 prefixes in UTF-8, with 1 KiB each and 128 KiB in all"},
		{c.MaxBytes > 0, "MaxBytes", strconv.FormatInt(c.MaxBytes, 10), "a positive number of bytes"},
		{c.PendingBytes > 0, "PendingBytes", strconv.FormatInt(c.PendingBytes, 10), "a positive number of bytes"},
		{c.DiskReserve == 0 || c.DiskReserve >= store.MinReserveBytes, "DiskReserve", strconv.FormatInt(c.DiskReserve, 10), "at least 20MiB"},
		{
			rest.ClientConfig{Addrs: []string{DefaultHTTP}, Proxy: c.FollowProxy}.Validate() == nil, "FollowProxy", maskedSecret,
			"a URL such as http://proxy.example.com:3128, with any password in it percent-encoded",
		},
		{
			c.MaxStaleness == 0 || c.MaxStaleness >= follower.MinMaxStaleness, "MaxStaleness", c.MaxStaleness.String(),
			"at least 2s, because staleness reaches 1s in normal operation",
		},
	}
	for _, addr := range c.Follow {
		checks = append(checks, configCheck{rest.ClientConfig{Addrs: []string{addr}}.Validate() == nil, "Follow", addr, address})
	}
	for _, pattern := range c.Tables {
		checks = append(checks, configCheck{follower.IsPattern(pattern), "Tables", pattern, "the name of a table, or a pattern such as routes*"})
	}
	return cmp.Or(c.shared().Validate(), firstFailure(checks, c.loginChecks()))
}

// loginChecks validates the fields with which the replica logs in.
func (c ReplicaConfig) loginChecks() []configCheck {
	hasToken := c.FollowToken != "" || c.FollowTokenFunc != nil
	user, hasLogin := c.FollowUser, hasToken || cmp.Or(c.FollowUser, c.FollowTLS.Cert) != ""
	isToken := rest.ClientConfig{Addrs: []string{DefaultHTTP}, Token: c.FollowToken}.Validate() == nil
	return append(pairChecks(c.FollowTLS, "FollowTLS", "--follow"), []configCheck{
		{user == "" || !hasToken, "FollowUser", user, "either it or --follow-token-file (FollowToken)"},
		{user == "" || c.FollowPassword != "", "FollowUser", user, "it with --follow-password-file (FollowPassword)"},
		{!strings.Contains(user, ":"), "FollowUser", maskedSecret, "a name without a colon"},
		{user != "" || c.FollowPassword == "", "FollowPassword", maskedSecret, "it with --follow-user (FollowUser)"},
		{isToken, "FollowToken", maskedSecret, "an access token, which is one word of ASCII characters"},
		{
			!hasLogin || c.UsersFile != "" || c.HTTP == noHTTP || c.Insecure, "HTTP", c.HTTP,
			"it with --users (UsersFile), or with --insecure (Insecure) to let anyone who reaches the replica use its login",
		},
	}...)
}

// shared returns the fields that a node has too.
func (c ReplicaConfig) shared() Config {
	return Config{
		Name: c.Name, HTTP: c.HTTP, TLS: c.TLS, RequireClientCert: c.RequireClientCert, UsersFile: c.UsersFile, Insecure: c.Insecure,
		OpenMetrics: c.OpenMetrics, AllowOrigins: c.AllowOrigins, MaxConnections: c.MaxConnections, Logger: c.Logger, Dial: c.Dial,
		DisableConsole: c.DisableConsole, AllowHosts: c.AllowHosts,
	}
}

// changesNeedingRestart names the fields that differ in next and that Reload cannot change.
func (c ReplicaConfig) changesNeedingRestart(next ReplicaConfig) []string {
	return append(c.shared().changesNeedingRestart(next.shared()), differingFields(map[string]bool{
		"Follow":         slices.Equal(c.Follow, next.Follow),
		"Tables":         slices.Equal(c.Tables, next.Tables),
		"Prefixes":       slices.Equal(c.Prefixes, next.Prefixes) && (c.Prefixes == nil) == (next.Prefixes == nil),
		"FollowTLS.Cert": c.FollowTLS.Cert == next.FollowTLS.Cert,
		"FollowTLS.Key":  c.FollowTLS.Key == next.FollowTLS.Key,
		"FollowTLS.CA":   c.FollowTLS.CA == next.FollowTLS.CA,
		"FollowProxy":    c.FollowProxy == next.FollowProxy,
		"DiskReserve":    c.DiskReserve == next.DiskReserve,
		"DataDir":        c.DataDir == next.DataDir,
		"PendingBytes":   c.PendingBytes == next.PendingBytes,
		"MaxBytes":       c.MaxBytes == next.MaxBytes,
		"MaxStaleness":   c.MaxStaleness == next.MaxStaleness,
		"ReadLocal":      c.ReadLocal == next.ReadLocal,
	})...)
}
