package kvnode

import (
	"cmp"
	"context"
	"io"
	"iter"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kvnode/kvnode/internal/base/jwtclaims"
	"github.com/kvnode/kvnode/internal/model/recentsaves"
	"github.com/kvnode/kvnode/internal/node/replica"
	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/device/store"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
	"github.com/kvnode/kvnode/rest"
)

// Replica is a read replica with an HTTP API, metrics and local tables. A program that needs none of
// these can use package readreplica instead, which links much less code. All methods are safe for
// concurrent use.
type Replica struct {
	*readreplica.Replica

	cfg     ReplicaConfig // as given to OpenReplica, with its defaults
	process any           // see processOf
	saves   *recentsaves.List
}

// OpenReplica starts a read replica and returns as soon as it listens. It connects in the background,
// and keeps trying if no node answers; see AwaitReady. ctx applies only to the start.
//
// With ReplicaConfig.DataDir it first loads the directory, and may fail with ErrDataDir or ErrStore.
func OpenReplica(ctx context.Context, cfg ReplicaConfig) (*Replica, error) {
	if err := cmp.Or(cfg.Validate(), ctx.Err()); err != nil {
		return nil, err
	}
	r := &Replica{cfg: cfg.withDefaults(), saves: &recentsaves.List{}}
	r.process = replica.New(processConfig(r.cfg))
	if err := processOf(r).Start(ctx); err != nil {
		return nil, err
	}
	r.Replica = processOf(r).Verbs().Replica
	return r, nil
}

// HTTPAddr returns the address on which the HTTP API listens, or "" if there is none.
//
//go:noinline
func (r *Replica) HTTPAddr() string { return processOf(r).HTTPAddr() }

// Status describes the replica; see [readreplica.Replica.Status].
func (r *Replica) Status(ctx context.Context) (Status, error) { return processOf(r).Status(ctx) }

// Reload reads the replica's users and certificates again, and takes FollowUser, FollowPassword, FollowToken
// and FollowTokenFunc from cfg. The copy is kept, unless a device gets another user's login; see [kv.HiddenWrites].
// Its results are those of [Node.Reload].
func (r *Replica) Reload(_ context.Context, cfg ReplicaConfig) (needRestart []string, err error) {
	// The new login must also be safe with the address and the users that stay in effect.
	effective := r.cfg
	effective.FollowUser, effective.FollowPassword, effective.FollowToken = cfg.FollowUser, cfg.FollowPassword, cfg.FollowToken
	effective.FollowTokenFunc = cfg.FollowTokenFunc
	if err := cmp.Or(cfg.Validate(), effective.Validate()); err != nil {
		return nil, err
	}
	return r.cfg.changesNeedingRestart(cfg.withDefaults()), processOf(r).Reload(effective.client())
}

// Wait blocks until the replica has stopped. It returns nil after Close, or else the error of the HTTP
// server.
//
//go:noinline
func (r *Replica) Wait() error { return processOf(r).Wait() }

// Drain makes /readyz fail from now on, like [Node.Drain].
func (r *Replica) Drain() { processOf(r).Drain() }

// Close stops the replica gracefully. It returns when that is complete or ctx is done.
func (r *Replica) Close(ctx context.Context) error { return processOf(r).Close(ctx) }

// These verbs of a replica can concern a local table. Package readreplica serves all other tables.

var _ kv.Store = (*Replica)(nil)

// Get reads one key; see [readreplica.Replica.Get].
func (r *Replica) Get(ctx context.Context, table, key string) (Entry, error) {
	return processOf(r).Verbs().Get(ctx, table, key)
}

// Value is a faster Get that returns only the value; see [readreplica.Replica.Value].
func (r *Replica) Value(ctx context.Context, table, key string) ([]byte, error) {
	return processOf(r).Verbs().Value(ctx, table, key)
}

// GetMany returns an entry for each key; see [readreplica.Replica.GetMany].
func (r *Replica) GetMany(ctx context.Context, table string, keys []string) ([]Entry, error) {
	return processOf(r).Verbs().GetMany(ctx, table, keys)
}

// Match yields the entries that a pattern selects; see [readreplica.Replica.Match].
func (r *Replica) Match(ctx context.Context, table string, p Pattern) iter.Seq2[Entry, error] {
	return processOf(r).Verbs().Match(ctx, table, p)
}

// Scan yields the entries that a query selects; see [readreplica.Replica.Scan].
func (r *Replica) Scan(ctx context.Context, table string, q Query) iter.Seq2[Entry, error] {
	return processOf(r).Verbs().Scan(ctx, table, q)
}

// ScanPage returns the entries that Scan yields, and a cursor; see [readreplica.Replica.ScanPage].
func (r *Replica) ScanPage(ctx context.Context, table string, q Query) (Page, error) {
	return processOf(r).Verbs().ScanPage(ctx, table, q)
}

// Count returns the number of entries that Scan would yield; see [readreplica.Replica.Count].
func (r *Replica) Count(ctx context.Context, table string, q Query) (int, error) {
	return processOf(r).Verbs().Count(ctx, table, q)
}

// Watch yields keys as they change; see [readreplica.Replica.Watch].
func (r *Replica) Watch(ctx context.Context, table string, p Pattern) iter.Seq2[Change, error] {
	return processOf(r).Verbs().Watch(ctx, table, p)
}

// WatchSince is a Watch that can be resumed; see [readreplica.Replica.WatchSince].
func (r *Replica) WatchSince(ctx context.Context, table string, p Pattern, since string) (iter.Seq2[Change, error], error) {
	return processOf(r).Verbs().WatchSince(ctx, table, p, since)
}

// Put writes one or more keys; see [readreplica.Replica.Put].
func (r *Replica) Put(ctx context.Context, table string, kvs []KV, opts ...WriteOption) (Written, error) {
	return processOf(r).Verbs().Put(ctx, table, kvs, opts...)
}

// Delete removes one or more keys; see [readreplica.Replica.Delete].
func (r *Replica) Delete(ctx context.Context, table string, keys []string, opts ...WriteOption) (Written, error) {
	return processOf(r).Verbs().Delete(ctx, table, keys, opts...)
}

// Remove takes one value out of a key of a strong table; see [readreplica.Replica.Remove].
func (r *Replica) Remove(ctx context.Context, table, key string, value []byte, opts ...WriteOption) (Removal, error) {
	return processOf(r).Verbs().Remove(ctx, table, key, value, opts...)
}

// DeleteMatching deletes the keys that a pattern selects; see [readreplica.Replica.DeleteMatching].
func (r *Replica) DeleteMatching(ctx context.Context, table string, p Pattern, opts ...WriteOption) (int, error) {
	return processOf(r).Verbs().DeleteMatching(ctx, table, p, opts...)
}

// Modify reads a key, and writes the result of fn; see [readreplica.Replica.Modify].
func (r *Replica) Modify(ctx context.Context, table, key string, fn UpdateFunc, opts ...WriteOption) (Written, error) {
	return kv.Modify(jwtclaims.WithAuthor(ctx, &jwtclaims.Author{}), r, table, key, fn, opts...)
}

// Save writes value as an edit of the entry seen; see [readreplica.Replica.Save].
func (r *Replica) Save(ctx context.Context, table string, seen Entry, value []byte, opts ...WriteOption) (Entry, error) {
	return r.saves.Save(jwtclaims.WithAuthor(ctx, &jwtclaims.Author{}), r, table, seen, value, opts...)
}

// Apply merges the change from base to value into a key; see [Node.Apply].
func (r *Replica) Apply(ctx context.Context, table, key string, base, value []byte, opts ...WriteOption) (Entry, error) {
	return r.Save(ctx, table, recentsaves.EntryOfBase(key, base), value, opts...)
}

// Update replaces the value of a key with the result of fn; see [readreplica.Replica.Update].
func (r *Replica) Update(ctx context.Context, table, key string, fn UpdateFunc, opts ...WriteOption) (Written, error) {
	return processOf(r).Verbs().Update(ctx, table, key, fn, opts...)
}

// Incr adds to the integer at a key; see [readreplica.Replica.Incr].
func (r *Replica) Incr(ctx context.Context, table, key string, by int64, opts ...WriteOption) (Counted, error) {
	return processOf(r).Verbs().Incr(ctx, table, key, by, opts...)
}

// Expire sets a key's time to live; see [readreplica.Replica.Expire].
func (r *Replica) Expire(ctx context.Context, table, key string, ttl time.Duration, opts ...WriteOption) (Written, error) {
	return processOf(r).Verbs().Expire(ctx, table, key, ttl, opts...)
}

// Persist removes a key's time to live; see [readreplica.Replica.Persist].
func (r *Replica) Persist(ctx context.Context, table, key string, opts ...WriteOption) (Written, error) {
	return processOf(r).Verbs().Persist(ctx, table, key, opts...)
}

// Table describes a table; see [readreplica.Replica.Table].
func (r *Replica) Table(ctx context.Context, table string) (TableInfo, error) {
	return processOf(r).Verbs().Table(ctx, table)
}

// ClearTable deletes all keys of a table; see [readreplica.Replica.ClearTable].
func (r *Replica) ClearTable(ctx context.Context, table string) error {
	return processOf(r).Verbs().ClearTable(ctx, table)
}

// PutFrom reads a value to its end and writes it; see [readreplica.Replica.PutFrom].
func (r *Replica) PutFrom(ctx context.Context, table, key string, value io.Reader, opts ...WriteOption) (Written, error) {
	return processOf(r).Verbs().PutFrom(ctx, table, key, value, opts...)
}

// OpenValue opens a value of any size for reading; see [readreplica.Replica.OpenValue].
func (r *Replica) OpenValue(ctx context.Context, table, key string) (io.ReadSeekCloser, error) {
	return processOf(r).Verbs().OpenValue(ctx, table, key)
}

// ErrNotFollowed refuses a read or a write outside ReplicaConfig.Prefixes and those of [Replica.Follow]. It wraps
// kv.ErrUnsupported.
var ErrNotFollowed = follower.ErrNotFollowed

// Follow makes a device copy a prefix besides those of ReplicaConfig.Prefixes, also after a restart, and waits until it
// has done so. If ctx is done first it returns ErrNotReady, and the prefix stays followed.
func (r *Replica) Follow(ctx context.Context, prefix string) error {
	if device.Of(r.Replica) == nil {
		return device.ErrNoDevice
	}
	return follower.Of(r.Replica).Follow(ctx, prefix)
}

// Unfollow undoes [Replica.Follow]. Reads of the prefix fail from now on, and its keys leave the copy once the device
// is connected. Its pending writes are still delivered.
func (r *Replica) Unfollow(_ context.Context, prefix string) error {
	if device.Of(r.Replica) == nil {
		return device.ErrNoDevice
	}
	return follower.Of(r.Replica).Unfollow(prefix)
}

var _ kv.Device = (*Replica)(nil)

// Pending lists the writes that the cluster does not have yet, oldest first; see [kv.Device]. Like the
// other methods of that interface, it fails with kv.ErrUnsupported without ReplicaConfig.DataDir.
func (r *Replica) Pending(ctx context.Context) ([]kv.PendingWrite, error) {
	if d := device.Of(r.Replica); d != nil {
		return d.Pending(ctx)
	}
	return nil, device.ErrNoDevice
}

// AwaitPending waits until the earlier writes are delivered and the copy is current; see [kv.Device].
// If ctx is done first, it returns ErrNotReady with the reason.
func (r *Replica) AwaitPending(ctx context.Context) error {
	if d := device.Of(r.Replica); d != nil {
		return d.AwaitPending(ctx)
	}
	return device.ErrNoDevice
}

// DiscardPending removes pending writes, and returns their number; see [kv.Device].
func (r *Replica) DiscardPending(ctx context.Context, which kv.PendingKeys) (int, error) {
	if d := device.Of(r.Replica); d != nil {
		return d.DiscardPending(ctx, which)
	}
	return 0, device.ErrNoDevice
}

// RetryPending sends diverged writes as new writes, and returns their number; see [kv.Device].
func (r *Replica) RetryPending(ctx context.Context, which kv.PendingKeys) (int, error) {
	if d := device.Of(r.Replica); d != nil {
		return d.RetryPending(ctx, which)
	}
	return 0, device.ErrNoDevice
}

// RecoverLost sends the entries that Pending lists as lost, and returns their number.
func (r *Replica) RecoverLost(ctx context.Context, which kv.PendingKeys) (int, error) {
	if d := device.Of(r.Replica); d != nil {
		return d.RecoverLost(ctx, which)
	}
	return 0, device.ErrNoDevice
}

// DiscardLost drops the entries that Pending lists as lost, and returns their number.
func (r *Replica) DiscardLost(ctx context.Context, which kv.PendingKeys) (int, error) {
	if d := device.Of(r.Replica); d != nil {
		return d.DiscardLost(ctx, which)
	}
	return 0, device.ErrNoDevice
}

// Move gives a value another key at a device, also without a network. The cluster deletes the old key only once it
// has the new one. Errors: ErrNotFound, and ErrConflict if the new key exists or the old one is unresolved.
func (r *Replica) Move(ctx context.Context, table, from, to string) error {
	if d := device.Of(r.Replica); d != nil {
		return d.Move(ctx, table, from, to)
	}
	return device.ErrNoDevice
}

// ReleaseHidden makes the device show and deliver, under its present login, the writes that it hides for a user,
// and returns their number; see [kv.HiddenWrites]. It fails with ErrConflict while the device has pending writes
// of its own.
func (r *Replica) ReleaseHidden(_ context.Context, user string) (int, error) {
	if d := device.Of(r.Replica); d != nil {
		return d.ReleaseHidden(user)
	}
	return 0, device.ErrNoDevice
}

// DiscardHidden deletes the writes that the device hides for a user, and returns their number.
func (r *Replica) DiscardHidden(_ context.Context, user string) (int, error) {
	if d := device.Of(r.Replica); d != nil {
		return d.DiscardHidden(user)
	}
	return 0, device.ErrNoDevice
}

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
