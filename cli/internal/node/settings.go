package node

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/units"
	"github.com/kvnode/kvnode/kv"
)

// nodeOptions holds the values of all settings.
type nodeOptions struct {
	kvnode.Config

	logLevel    slog.Level
	logFormat   string
	natsURLFile string
	maxMemory   maxMemory
	replica     replicaOptions

	shutdownDelay time.Duration
	// isDataDirChosen is set if DataDir is the default folder.
	isDataDirChosen bool
}

func defaultOptions() *nodeOptions {
	o := &nodeOptions{Config: kvnode.DefaultConfig(), logFormat: "text", replica: defaultReplicaOptions()}
	o.HTTP, o.AwaitOthers = kvnode.DefaultHTTP, true
	return o
}

// setting is a flag of 'kvnode start', and also an environment variable and a key of the
// configuration file.
type setting struct {
	name  string
	field string // field of kvnode.Config, as named by errors and reloads
	into  any    // points to the value
	usage string // if empty, the setting is hidden and has no variable
}

// These settings mean something else when they are given than their defaults do, even with the same value.
const (
	forgetAfter     = "forget-after"
	bootstrapExpect = "bootstrap-expect"
	lateBytes       = "late-bytes"
)

// historyBytes is also called mergeRecordBytes, since people took it for the limit of a table's --history.
const historyBytes, mergeRecordBytes = "history-bytes", "merge-record-bytes"

// negated is a switch that is on by default, and whose field says whether it is off.
type negated struct{ isOff *bool }

// settings returns the settings that write to o.
func (o *nodeOptions) settings() []setting {
	return append([]setting{
		{"name", "Name", &o.Name, "`NAME` of this node, unique in the cluster; if omitted, a node keeps the name that is stored in --data"},
		{"http", "HTTP", &o.HTTP, "`HOST:PORT` of the HTTP API, or '-' to disable it; port 0 picks a free port"},
		{"resp", "RESP", &o.RESP, "`HOST:PORT` at which to serve Redis clients; off by default"},
		{"resp-advertise", "RESPAdvertise", &o.RESPAdvertise, "`HOST:PORT` to announce to Redis Sentinel clients instead of --resp, such as a published port or a certificate's name"},
		{"route", "Route", &o.Route, "`HOST:PORT` on which to accept connections from other nodes; port 0 picks a free port"},
		{"advertise", "Advertise", &o.Advertise, "`HOST:PORT` to announce to other nodes instead of --route"},
		{"join", "Join", &o.Join, "route address (`HOST:PORT`) of another node; repeat the flag or separate with commas"},
		{bootstrapExpect, "BootstrapExpect", &o.BootstrapExpect, "`NUMBER` of empty nodes that start a new cluster together; " +
			"a node without data serves only once it has met that many, or has copied from a member. Unless you set it, a node with " +
			"--data and --join expects the nodes in --join and itself. With 1, it may serve alone"},
		{"dial", "Dial", &o.Dial, ""},
		{"cluster", "Cluster", &o.Cluster, "`NAME` of the cluster; nodes of other clusters are refused"},
		{"site", "Site", &o.Site, "`NAME` of the region or zone of this node; the nodes of one site can fail together"},
		{"data", "DataDir", &o.DataDir, "`DIRECTORY` for tables, plugins and the list of members. Unless you set it or --storage memory, it is " +
			"kvnode-data or kvnode-data-NAME in the current directory, and a node with --join or --nats-url does not start. With --follow, it is for the copy and the pending writes of a device, which works offline"},
		{"storage", "Storage", &o.Storage, "`STORAGE` of eventual tables that are created on this node, unless they name their own: memory or disk. " +
			"Unless you set it, all but caches are on disk. With memory and no --data, the node writes no files"},
		{natsURL, "NATSURL", &o.NATSURL, "`URL` of an external NATS cluster to use instead of the embedded " +
			"server; if it contains a password, use --nats-url-file"},
		{"on-trap", "OnTrap", &o.OnTrap, "`ACTION` after a handler traps: restart (within the process) or exit (with code 70). The node " +
			"exits only if a ready member has all of its data, and restarts otherwise"},
		{"ready-wait", "ReadyWait", &o.ReadyWait, "`DURATION` to wait for other nodes before serving alone; a single server waits only at its first start, and not with --bootstrap-expect 1"},
		{"max-memory", "MaxMemory", &o.maxMemory, "memory limit in `BYTES` (at least 256MiB), of which half is for data. auto uses the " +
			"limit of the cgroup or the machine's memory, and none turns the limit off"},
		{lateBytes, "LateBytes", &o.LateBytes, "`BYTES` of overwritten values to keep, so that a late write can be merged with the value " +
			"that its author read. Idempotency keys may take the same amount. Unless you set it, it is 1/128 of --max-memory, but at most " +
			"64 MiB"},
		{historyBytes, "HistoryBytes", &o.HistoryBytes, "`BYTES` of merge records, which are the edits that three-way tables keep for merging. It does not " +
			"limit a table's --history. Unless you set it, it is 256 MiB plus four times the size of those tables"},
		{"journal-bytes", "JournalBytes", &o.JournalBytes, "`BYTES` that the conflict journal may take in --data; when it is full, the " +
			"oldest conflicts are deleted, starting with those that have no overlaps"},
		{"journal-age", "JournalAge", &o.JournalAge, "`DURATION` for which the conflict journal in --data keeps a conflict"},
		{"journal-skip-memory-tables", "JournalSkipMemoryTables", &o.JournalSkipMemoryTables, "has no effect: the values of tables in memory never reach the journal's files"},
		{forgetAfter, "ForgetAfter", &o.ForgetAfter, "`DURATION` after which an unreachable member is forgotten. If you set it, it applies " +
			"to all members. Otherwise, it applies only to members without --data that have stopped gracefully or that a majority cannot " +
			"reach"},
		{"forget-devices-after", "ForgetDevicesAfter", &o.ForgetDevicesAfter, "`DURATION` for which nodes remember which writes a device " +
			"has delivered, at least 1h. If the device sends such a write again after that, the write is blocked until you retry or " +
			"discard it"},
		{"forget-on-leave", "ForgetOnLeave", &o.ForgetOnLeave, "leave the cluster permanently on a graceful stop " +
			"(but not on a restart after a trap); for nodes that are replaced under new names"},
		{"leave-timeout", "LeaveTimeout", &o.LeaveTimeout, "`DURATION` that --forget-on-leave may take to hand over shards and chunks; " +
			"after it the node stops, but stays a member"},
		{shutdownDelay, "ShutdownDelay", &o.shutdownDelay, "`DURATION` for which to keep serving after SIGINT or SIGTERM, " +
			"while /readyz fails, so that a load balancer can stop sending requests"},
		{"stale-after", "StaleAfter", &o.StaleAfter, "`DURATION` after which a silent connection is reopened; raise it for links slower than 2 Mbit/s, " +
			"which also delays the detection of failures"},
		{"compress", "DisableCompression", negated{&o.DisableCompression}, "with --site, compress the traffic to nodes that are over 10 ms away; " +
			"--compress=false turns it off, since the sizes of packets can reveal their contents despite TLS"},
		{"log-level", "", &o.logLevel, "minimum log `LEVEL`: debug, info, warn or error"},
		{"log-format", "LogFormat", &o.logFormat, "`FORMAT` of the log: text, or json with one object on each line, " +
			"whose durations are numbers in fields that end in _seconds"},
		{"users", "UsersFile", &o.UsersFile, "`FILE` of users and their rights, created by 'kvnode user add'; without it, anyone can do anything"},
		{"insecure", "Insecure", &o.Insecure, "start without --users although anyone could then read, write and install code: " +
			"at an address beyond loopback, with a --data that has had users, or at a replica that has a login"},
		{"open-metrics", "OpenMetrics", &o.OpenMetrics, "serve /metrics without authentication"},
		{"allow-origin", "AllowOrigins", &o.AllowOrigins, "`ORIGIN` of a web page that may read and write; " +
			"repeat the flag or separate with commas"},
		{"allow-host", "AllowHosts", &o.AllowHosts, "another DNS `NAME` under which a node without users answers, besides its own; " +
			"repeat the flag or separate with commas"},
		{"max-connections", "MaxConnections", &o.MaxConnections, "maximum `NUMBER` of open connections of HTTP and Redis clients; " +
			"at most one for each 256 KiB of --max-memory, and fewer if the limit on open files is low"},
		{"console", "DisableConsole", negated{&o.DisableConsole}, "serve the web console at /ui/; --console=false turns it off"},
		{"tls-cert", "TLS.Cert", &o.TLS.Cert, "certificate `FILE` for clients; enables HTTPS, and TLS on --resp"},
		{"tls-key", "TLS.Key", &o.TLS.Key, "private key `FILE` for --tls-cert"},
		{"tls-ca", "TLS.CA", &o.TLS.CA, "CA `FILE` for verifying client certificates and the --tls-cert of other nodes"},
		{"tls-require-client-cert", "RequireClientCert", &o.RequireClientCert, "refuse clients that have no certificate signed by --tls-ca, " +
			"except for paths that need no login"},
		{"cluster-secret-file", "ClusterSecretFile", &o.ClusterSecretFile, "`FILE` with a secret shared by all " +
			"nodes; encrypts routes with TLS and rejects nodes without the secret. With --users, a node that is alone makes one, as cluster.secret in --data"},
		{"route-cert", "RouteTLS.Cert", &o.RouteTLS.Cert, "this node's certificate `FILE` for routes, as an alternative to a cluster secret"},
		{"route-key", "RouteTLS.Key", &o.RouteTLS.Key, "private key `FILE` for --route-cert"},
		{"route-ca", "RouteTLS.CA", &o.RouteTLS.CA, "CA `FILE` for verifying the --route-cert of all nodes"},
	}, slices.Concat(o.natsSettings(), o.contentSettings(), o.replica.settings())...)
}

func (o *nodeOptions) natsSettings() []setting {
	return []setting{
		{natsURLFile, "", &o.natsURLFile, "`FILE` that contains the value of --nats-url"},
		{"nats-creds", "NATSCredentialsFile", &o.NATSCredentialsFile, "`FILE` with the login for the external NATS cluster: a user's JWT and seed, or the seed of an NKey"},
		{"nats-cert", "NATSTLS.Cert", &o.NATSTLS.Cert, "client certificate `FILE` for the external NATS cluster"},
		{"nats-key", "NATSTLS.Key", &o.NATSTLS.Key, "private key `FILE` for --nats-cert"},
		{"nats-ca", "NATSTLS.CA", &o.NATSTLS.CA, "CA `FILE` for verifying the external NATS cluster"},
		{"nats-tls-first", "NATSTLSFirst", &o.NATSTLSFirst, "begin with the TLS handshake, as an external NATS cluster with handshake_first requires"},
	}
}

func (o *nodeOptions) contentSettings() []setting {
	c := &o.Content
	return []setting{
		{"slots", "Content.Slots", &c.Slots, "`RANGE` of the slots 0 to 255 whose chunks this node stores for content tables, such as " +
			"0-84, or none. from-name takes the range from a node name such as a-0-84. By default, chunks are spread by hashing"},
		{"content-weight", "Content.Weight", &c.Weight, "this node's share of the chunks under hashing, as a `NUMBER` relative to other nodes"},
		{"content-max-bytes", "Content.MaxBytes", &c.MaxBytes, "`BYTES` of chunks to store at most. Unless you set it, it is what fits in " +
			"--data, or 1 GiB of memory without --data"},
		{"content-key-file", "Content.KeyFile", &c.KeyFile, "`FILE` with a key that makes content hashes HMACs; give all nodes the same"},
		{"content-grace", "Content.Grace", &c.Grace, "`DURATION` for which the chunks of a replaced value are kept, so that downloads can finish"},
		{"content-rate", "Content.Rate", &c.Rate, "`BYTES` per second for the repair, handoff and scrub of chunks"},
		{"content-interval", "Content.Interval", &c.Interval, ""},
		{"content-scrub-period", "Content.ScrubPeriod", &c.ScrubPeriod, ""},
		{"plain-table", "PlainTable", &o.PlainTable, "eventual `TABLE` to serve also as plain GET, PUT and DELETE of /KEY; created with three copies if it is missing"},
	}
}

// nodeFlags returns the flags of the commands that read a node's configuration.
func nodeFlags() []cli.Flag {
	flags := []cli.Flag{&cli.StringFlag{
		Name: "config", EnvVars: []string{"KVNODE_CONFIG"},
		Usage: "YAML `FILE` whose keys are the names of these flags; flags override environment variables, which override the file",
	}}
	for _, s := range defaultOptions().settings() {
		flags = append(flags, s.flag())
	}
	return flags
}

// settingOf returns the name of the setting for a field of kvnode.Config.
func settingOf(field string) string {
	switch field {
	case "ForgetAll":
		return forgetAfter
	case "FixLateBytes":
		return lateBytes
	}
	for _, s := range new(nodeOptions).settings() {
		if s.field == field {
			return s.name
		}
	}
	return field
}

func (s setting) aliases() []string {
	if s.name == historyBytes {
		return []string{mergeRecordBytes}
	}
	return nil
}

// variables returns the environment variables of the setting's name and of its aliases.
func (s setting) variables() (names []string) {
	for _, name := range append([]string{s.name}, s.aliases()...) {
		names = append(names, "KVNODE_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_")))
	}
	return names
}

// variable returns the first of those that is set, or else the first.
func (s setting) variable() string {
	all := s.variables()
	return all[max(slices.IndexFunc(all, func(name string) bool { return os.Getenv(name) != "" }), 0)]
}

func (s setting) isPath() bool {
	return strings.Contains(s.usage, "`FILE`") || strings.Contains(s.usage, "`DIRECTORY`")
}

func (s setting) isList() bool {
	_, ok := s.flag().(*cli.StringSliceFlag)
	return ok
}

// flag declares the setting as a flag, with its current value as the default.
func (s setting) flag() cli.Flag {
	variables := s.variables()
	switch into := s.into.(type) {
	case *[]string:
		return &cli.StringSliceFlag{Name: s.name, EnvVars: variables, Usage: s.usage}
	case *map[string]string:
		return &cli.StringSliceFlag{Name: s.name, Hidden: true}
	case *bool:
		return &cli.BoolFlag{Name: s.name, EnvVars: variables, Usage: s.usage}
	case negated:
		return &cli.BoolFlag{Name: s.name, EnvVars: variables, Usage: s.usage, Value: true}
	case *time.Duration:
		flag := &cli.DurationFlag{Name: s.name, EnvVars: variables, Usage: s.usage, Value: *into}
		if s.usage == "" {
			flag.Hidden, flag.EnvVars = true, nil
		}
		if *into == 0 {
			flag.DefaultText = "no limit"
		}
		if s.name == shutdownDelay {
			flag.DefaultText = "none"
		}
		return flag
	case *int64:
		flag := &cli.Uint64Flag{
			Name:        s.name,
			Aliases:     s.aliases(),
			EnvVars:     variables,
			Usage:       s.usage,
			Value:       uint64(*into),
			DefaultText: fmt.Sprintf("%d MiB", *into>>20),
		}
		if *into == 0 || s.name == lateBytes {
			flag.DefaultText = "automatic"
		}
		return flag
	case *int:
		flag := &cli.IntFlag{Name: s.name, EnvVars: variables, Usage: s.usage, Value: *into}
		if s.name == bootstrapExpect {
			flag.DefaultText = "automatic"
		}
		return flag
	default:
		return &cli.StringFlag{Name: s.name, EnvVars: variables, Usage: s.usage, Value: fmt.Sprint(s.value())}
	}
}

// value returns the current value as it would be written in a file, with secrets redacted.
func (s setting) value() any {
	switch into := s.into.(type) {
	case *string:
		if mayHaveCredentials(s.name) {
			return redactCredentials(*into)
		}
		return *into
	case *kv.Storage:
		return string(*into)
	case *[]string:
		return append([]string{}, *into...)
	case *map[string]string:
		return *into
	case *bool:
		return *into
	case negated:
		return !*into.isOff
	case *int64:
		return *into
	case *int:
		return *into
	case *maxMemory:
		return into.value()
	default:
		return strings.ToLower(fmt.Sprint(into))
	}
}

// set parses a value, or appends an element to a list. Its errors start with the flag's name.
func (s setting) set(text string) error {
	switch into := s.into.(type) {
	case *bool:
		return s.setSwitch(into, true, text)
	case negated:
		return s.setSwitch(into.isOff, false, text)
	case *maxMemory:
		return into.set(s.name, text)
	}
	err := cmp.Or(shell.CheckValue(shell.WithUnits(s.flag()), s.name, text), s.checkFileName(text))
	if err != nil {
		return err
	}
	switch into := s.into.(type) {
	case *string:
		*into = text
	case *kv.Storage:
		*into = kv.Storage(text).Canonical()
	case *[]string:
		*into = append(*into, text)
	case *map[string]string:
		return s.addDialOverride(into, text)
	case *int:
		if *into, err = strconv.Atoi(text); *into == 0 && s.name != bootstrapExpect { // Config would treat zero as the default
			return shell.Usagef("--%s 0: use a positive number", s.name)
		}
	case *int64:
		usual := *into
		if *into, err = units.ParseBytes(text); *into == 0 && usual != 0 {
			return shell.Usagef("--%s 0: use a positive number of bytes", s.name)
		}
	case *time.Duration:
		usual := strings.Replace(into.String(), "h0m0s", "h", 1)
		if *into, err = units.ParseDuration(text); *into == 0 && usual != "0s" {
			return shell.Usagef("--%s 0s: use a positive duration such as %s", s.name, usual)
		}
	case *slog.Level:
		if into.UnmarshalText([]byte(text)) != nil {
			return shell.Usagef("--%s must be debug, info, warn or error, not %s", s.name, shell.Quoted(text))
		}
	}
	return err
}

// checkFileName rejects an invalid file name. An empty flag is most likely an unset shell variable,
// and would silently turn off what the configuration file enables.
func (s setting) checkFileName(text string) error {
	switch {
	case text == "" && strings.Contains(s.usage, "`DIRECTORY`"):
		return shell.Usagef("--%s is empty: name a directory, or omit the flag", s.name)
	case !strings.Contains(s.usage, "`FILE`"):
	case text == "":
		return emptyFileFlag(s.name)
	case strings.ContainsFunc(text, unicode.IsControl):
		return shell.Usagef("--%s has a control character: give the name of a file", s.name)
	}
	return nil
}

func emptyFileFlag(name string) error {
	return shell.Usagef("--%s is empty: name a file, or omit the flag", name)
}

func (s setting) setSwitch(field *bool, whenOn bool, text string) error {
	switch strings.ToLower(text) {
	case "true", "yes", "on", "1":
		*field = whenOn
	case "false", "no", "off", "0":
		*field = !whenOn
	default:
		return shell.Usagef("--%s must be true or false, not %s", s.name, shell.Quoted(text))
	}
	return nil
}

// addDialOverride parses ADDRESS=REPLACEMENT: an address, and the one to dial instead.
func (s setting) addDialOverride(overrides *map[string]string, text string) error {
	addr, instead, ok := strings.Cut(text, "=")
	if !ok {
		return shell.Usagef("--%s %s: use HOST:PORT=HOST:PORT", s.name, shell.Quoted(text))
	}
	if *overrides == nil {
		*overrides = map[string]string{}
	}
	(*overrides)[addr] = instead
	return nil
}
