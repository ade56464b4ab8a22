package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
)

const (
	followTokenFile    = "follow-token-file"
	followPasswordFile = "follow-password-file"
	pendingBytes       = "pending-bytes"
	diskReserve        = "disk-reserve"
	followProxy        = "follow-proxy"
)

// replicaOptions holds the values of the settings that only a read replica has.
type replicaOptions struct {
	kvnode.ReplicaConfig

	read, tokenFile, passwordFile string
}

func defaultReplicaOptions() replicaOptions {
	defaults := kvnode.DefaultReplicaConfig()
	return replicaOptions{MaxBytes: defaults.MaxBytes, PendingBytes: defaults.PendingBytes, read: "majority"}
}

func (o *replicaOptions) settings() []setting {
	return []setting{
		{"follow", "Follow", &o.Follow, "run a read replica of the cluster that has a node at this HTTP address (`HOST:PORT` or URL); " +
			"repeat the flag or separate with commas"},
		{"tables", "Tables", &o.Tables, "`TABLE` or pattern, such as 'routes*', for a replica to copy instead of all; repeat the flag or separate with commas"},
		{"prefixes", "Prefixes", &o.Prefixes, "`PREFIX` of the keys for a device to copy instead of all; repeat the flag or separate with commas"},
		{"read", "ReadLocal", &o.read, "`MODE` of a replica's reads of strong tables, unless a request has one: majority (forwarded, linearizable), or local (from the copy)"},
		{"max-staleness", "MaxStaleness", &o.MaxStaleness, "refuse reads at a replica whose copy has not been up to date for this `DURATION`"},
		{"max-bytes", "MaxBytes", &o.MaxBytes, "`BYTES` of memory for a replica's copies"},
		{pendingBytes, "PendingBytes", &o.PendingBytes, "`BYTES` of pending writes that a device (a replica with --data) may queue before it refuses writes"},
		{diskReserve, "DiskReserve", &o.DiskReserve, "`BYTES` of free disk below which a device refuses writes; at least 20MiB. Unless you " +
			"set it, it is 1% of the disk, but at most 64MiB"},
		{followProxy, "FollowProxy", &o.FollowProxy, "`URL` of a web proxy through which a replica reaches the nodes, as http://[USER:PASSWORD@]HOST:PORT"},
		{followTokenFile, "FollowToken", &o.tokenFile, "`FILE` with the access token with which a replica logs in to the nodes; it is read again when it changes"},
		{"follow-user", "FollowUser", &o.FollowUser, "`NAME` with which a replica logs in to the nodes, instead of a token"},
		{followPasswordFile, "FollowPassword", &o.passwordFile, "`FILE` with the password of --follow-user"},
		{"follow-ca", "FollowTLS.CA", &o.FollowTLS.CA, "CA `FILE` with which a replica verifies the nodes; enables HTTPS for --follow"},
		{"follow-cert", "FollowTLS.Cert", &o.FollowTLS.Cert, "client certificate `FILE` that a replica presents to the nodes"},
		{"follow-key", "FollowTLS.Key", &o.FollowTLS.Key, "private key `FILE` for --follow-cert"},
	}
}

// readLogin reads the replica's token and password from their files.
func (o *replicaOptions) readLogin() error {
	var errs [2]error
	if o.tokenFile != "" {
		o.FollowToken, errs[0] = shell.ReadSecret(followTokenFile, o.tokenFile)
		o.FollowTokenFunc = shell.FollowTokenFile(followTokenFile, o.tokenFile, o.FollowToken)
	}
	if o.passwordFile != "" {
		o.FollowPassword, errs[1] = shell.ReadSecret(followPasswordFile, o.passwordFile)
	}
	return errors.Join(errs[:]...)
}

func (c configuration) isReplica() bool { return len(c.replica.Follow) > 0 }

func (c configuration) isDevice() bool { return c.isReplica() && c.DataDir != "" }

func (c configuration) role() string {
	if c.isReplica() {
		return "replica"
	}
	return "node"
}

// whyUnused returns the reason why a setting does not apply to this process, or "" if it applies.
func (c configuration) whyUnused(name string) string {
	isForReplicas := slices.ContainsFunc(c.replica.settings(), func(s setting) bool { return s.name == name })
	switch {
	case slices.Contains([]string{pendingBytes, diskReserve, "prefixes"}, name) && !c.isDevice():
		return "is for a device, which has both --follow and --data: add what is missing, or remove it"
	case isForReplicas == c.isReplica():
		return ""
	case isForReplicas:
		return "is for a read replica: add --follow, or remove it"
	}
	reason := "is not a member of the cluster, and reaches the nodes only over HTTP"
	switch name {
	case "name", "data", "http", "dial", "log-level", "log-format", "users", "insecure", "open-metrics", "allow-origin", "allow-host", "max-connections",
		"tls-cert", "tls-key", "tls-ca", "tls-require-client-cert", "console", "shutdown-delay":
		return ""
	case "storage":
		reason = "creates no tables of its own on disk"
	case "on-trap", lateBytes, historyBytes, "journal-bytes", "journal-age", "journal-skip-memory-tables":
		reason = "resolves no conflicts"
	case "slots", "content-weight", "content-max-bytes", "content-key-file", "content-grace", "content-rate",
		"content-interval", "content-scrub-period":
		reason = "stores no chunks"
	case "resp":
		reason = "does not serve Redis clients"
	case "plain-table":
		reason = "does not serve the plain HTTP API"
	case "max-memory":
		reason = "limits the memory of its copy with --max-bytes"
	case "stale-after":
		reason = "limits the age of its copy with --max-staleness"
	}
	return "does not apply to a read replica, which " + reason + ": remove either it or --follow"
}

// checkRole refuses the settings that the process would ignore.
func (c configuration) checkRole() error {
	for _, s := range c.settings() {
		if values, reason := c.given[s.name], c.whyUnused(s.name); len(values) > 0 && reason != "" {
			return values[0].locateError(s, shell.Usagef("--%s %s", s.name, reason))
		}
	}
	return nil
}

// validateReplica checks the settings without reading the files of the login.
func (c configuration) validateReplica() error {
	if c.replica.read != "majority" && c.replica.read != "local" {
		return &kvnode.ConfigError{Field: "ReadLocal", Given: c.replica.read, Want: "majority or local"}
	}
	const placeholder = "unread"
	cfg := c.replicaConfig()
	if c.replica.tokenFile != "" {
		cfg.FollowToken = placeholder
	}
	if c.replica.passwordFile != "" {
		cfg.FollowPassword = placeholder
	}
	return cfg.Validate()
}

// replicaConfig combines the settings of a replica with those that it shares with a node.
func (c configuration) replicaConfig() kvnode.ReplicaConfig {
	cfg := c.replica.ReplicaConfig
	cfg.ReadLocal, cfg.Name, cfg.HTTP, cfg.Logger = c.replica.read == "local", c.Name, c.HTTP, c.Logger
	cfg.TLS, cfg.RequireClientCert, cfg.UsersFile = c.TLS, c.RequireClientCert, c.UsersFile
	cfg.Insecure = c.Insecure
	cfg.OpenMetrics, cfg.AllowOrigins, cfg.MaxConnections = c.OpenMetrics, c.AllowOrigins, c.MaxConnections
	cfg.DisableConsole, cfg.AllowHosts, cfg.DataDir = c.DisableConsole, c.AllowHosts, c.DataDir
	if len(cfg.Prefixes) == 0 {
		cfg.Prefixes = nil // a process cannot add any later
	}
	cfg.Follow, cfg.Dial = shell.CompleteAddrs(cfg.Follow), c.Dial
	return cfg
}

// replicaProcess is a running read replica.
type replicaProcess struct {
	*kvnode.Replica

	// last has the login that is in effect.
	last kvnode.ReplicaConfig
}

func openReplica(ctx context.Context, config configuration) (*replicaProcess, error) {
	if err := config.replica.readLogin(); err != nil {
		return nil, err
	}
	cfg := config.replicaConfig()
	replica, err := kvnode.OpenReplica(ctx, cfg)
	return &replicaProcess{replica, cfg}, err
}

func (p *replicaProcess) describe(config configuration) string {
	line := fmt.Sprintf("replica %s: HTTP on %s, following %s", config.Name, config.httpURL(p.HTTPAddr()), strings.Join(p.last.Follow, ","))
	if config.isDevice() {
		line += ", as a device with its data in " + config.DataDir
	}
	return line
}

// reload keeps the previous login if the new one is broken, so that the users are reloaded regardless.
func (p *replicaProcess) reload(ctx context.Context, config configuration) ([]string, error) {
	loginErr := config.replica.readLogin()
	cfg := config.replicaConfig()
	if loginErr == nil {
		loginErr = config.explain(cfg.Validate())
	}
	if loginErr != nil {
		cfg.FollowUser, cfg.FollowPassword, cfg.FollowToken = p.last.FollowUser, p.last.FollowPassword, p.last.FollowToken
		cfg.FollowTokenFunc = p.last.FollowTokenFunc
		loginErr = fmt.Errorf("the login was not reloaded: %w", loginErr)
	}
	needRestart, err := p.Reload(ctx, cfg)
	if _, isInvalid := errors.AsType[*kvnode.ConfigError](err); !isInvalid {
		p.last = cfg
	}
	return needRestart, errors.Join(err, loginErr)
}
