package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/cli/internal/sysmem"
	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/base/tuning"
	"github.com/kvnode/kvnode/internal/base/wait"
)

// These flags are not settings, so no file or variable can give them by accident.
const (
	shardDelaysFlag = "test-shard-delays"
	forgetDelayFlag = "test-forget-delay"
	deviceDelayFlag = "test-forget-devices-after"
)

func (sh *commands) startCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:  "start",
		Usage: "run a node, or with --follow a read replica, until it is interrupted",
		Description: "SIGINT or SIGTERM stops the node gracefully. SIGHUP reloads its configuration, users, certificates and cluster " +
			"secret.\n\n" +
			"With both --follow and --data it is a device: it keeps its copy on disk, and accepts writes to three-way tables without a " +
			"network; see 'kvnode pending'.\n\n" +
			"If you change the files of --tls-cert, --tls-key, --tls-ca, --route-cert, --route-key, --nats-cert, --nats-key or " +
			"--nats-creds, new connections use them without a reload. A certificate that does not match its key is logged and ignored.\n\n" +
			"An empty environment variable counts as unset. A list such as --join comes from one source only: the flags, the environment " +
			"or the file. A password in --nats-url is visible in the list of processes until the node erases it, and always on Windows.\n\n" +
			"A node that is not ready forwards requests to a ready member with the same users. It cannot do so if the client logs in with " +
			"a certificate, or if only one of the two nodes has TLS.\n\n" +
			"Without --users, a node listens only on loopback, unless you pass --insecure. With --users, its routes need a cluster secret or " +
			"certificates.\n\n" +
			"The node tunes Go's garbage collector and sets its soft memory limit. Setting GOGC turns the tuning off. GOMEMLIMIT applies " +
			"only if it is lower than the node's own limit. With '--max-memory auto', the node uses at most one and a half times " +
			"GOMEMLIMIT. If a machine runs more nodes than it has cores, GOMAXPROCS=1 saves processor time, but a node then runs one " +
			"handler at a time.",
		Flags: append(nodeFlags(),
			&cli.StringFlag{Name: shardDelaysFlag, Hidden: true, Usage: "`DELAYS` of sharded tables, for tests only"},
			&cli.DurationFlag{Name: deviceDelayFlag, Hidden: true, Usage: "`DURATION` in place of --forget-devices-after, for tests only"},
			&cli.DurationFlag{Name: forgetDelayFlag, Hidden: true, Usage: "`DURATION` in place of the default of --forget-after, for tests only"}),
		Action: sh.start,
	}, "kvnode start --name a", "kvnode start --name b --data b --http 127.0.0.1:7071 --route 127.0.0.1:6223 --join 127.0.0.1:6222")
}

func (sh *commands) start(c *cli.Context) error {
	if err := sh.checkNodeArgs(c); err != nil {
		return err
	}
	hangups := make(chan os.Signal, 1)
	// A SIGHUP during startup is queued. Windows defines the signal but never sends it.
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	config, err := readConfiguration(c)
	if config.nodeOptions != nil && config.logFormat == "json" {
		sh.JSON = true
	}
	if err != nil {
		return err
	}
	if config.Internal, err = testDelays(c); err != nil {
		return err
	}
	sysmem.TuneMalloc()
	limit := newSoftLimit()
	defer tuneGC(limit, config.maxMemory.bytes, config.gcCeiling())()
	config.Internal.Process = limit
	s, err := sh.openService(c.Context, config)
	if err != nil {
		return err
	}
	s.softLimit = limit
	running, ended := context.WithCancel(c.Context)
	var tasks sync.WaitGroup
	tasks.Go(func() { s.announceReady(running) })
	tasks.Go(func() { s.reloadOn(running, hangups, c) })
	stopped := make(chan struct{})
	defer context.AfterFunc(c.Context, func() { s.shutdown(stopped) })()
	err = s.process.Wait()
	close(stopped)
	ended()
	tasks.Wait()
	if err != nil && !errors.Is(err, kvnode.ErrClosed) {
		return fmt.Errorf("%s %s stopped: %w", s.role, config.Name, err)
	}
	s.notef("%s %s stopped", s.role, config.Name)
	return nil
}

func testDelays(c *cli.Context) (o tuning.Options, err error) {
	for _, flag := range []string{forgetDelayFlag, deviceDelayFlag} {
		if c.IsSet(flag) && c.Duration(flag) <= 0 {
			return o, shell.Usagef("--%s %s: use a positive duration such as 30s", flag, c.Duration(flag))
		}
	}
	o.ForgetDelay = c.Duration(forgetDelayFlag)
	o.ForgetDevicesAfter = c.Duration(deviceDelayFlag)
	if !c.IsSet(shardDelaysFlag) {
		return o, nil
	}
	if o.ShardDelays, err = sharddelay.Parse(c.String(shardDelaysFlag)); err != nil {
		return o, shell.Usagef("--%s %s", shardDelaysFlag, err)
	}
	return o, nil
}

// openService opens a node and prints its addresses.
func (sh *commands) openService(ctx context.Context, config configuration) (*service, error) {
	level := new(slog.LevelVar)
	level.Set(config.logLevel)
	config.Logger = sh.NodeLogger(level)
	if source, _ := config.sourceOf(setting{name: natsURL}); source == fromFlag && len(credentialRanges(config.NATSURL)) > 0 {
		config.Logger.Warn("other users of this machine may see a password on the command line: use --nats-url-file or KVNODE_NATS_URL")
	}
	config.maxMemory.warnIfTooLittle(config.Logger)
	config.maxMemory.warnIfTooMuch(config.Logger)
	config.maxMemory.logRuntimeLimit(config.Logger)
	p, err := openProcess(ctx, config)
	if err != nil {
		return nil, fmt.Errorf("start %s %s: %w", config.role(), config.Name, config.explainDataDir(config.explain(err)))
	}
	s := &service{
		process: p, role: config.role(), log: config.Logger, level: level, logFormat: config.logFormat,
		maxMemory: config.MaxMemory, shutdownTimes: config.shutdownTimes(), notef: sh.Notef, errorf: sh.Notef,
	}
	if config.logFormat == "json" { // notes get the fields of a log line, but appear at every level
		notes := sh.Logger(nil)
		s.errorf = func(format string, args ...any) {
			notes.Error("reload failed", "node", config.Name, "text", fmt.Sprintf(format, args...))
		}
		s.notef = func(format string, args ...any) {
			notes.Info("notice", "node", config.Name, "text", fmt.Sprintf(format, args...))
		}
	}
	s.notef("%s", p.describe(config))
	return s, nil
}

// process is a running node or read replica.
type process interface {
	AwaitReady(ctx context.Context) error
	Wait() error
	Drain()
	Close(ctx context.Context) error
	// describe returns the line with its addresses.
	describe(config configuration) string
	// reload has the results of kvnode.Node.Reload.
	reload(ctx context.Context, config configuration) (needRestart []string, err error)
}

func openProcess(ctx context.Context, config configuration) (process, error) {
	if config.isReplica() {
		return openReplica(ctx, config)
	}
	node, err := kvnode.Open(ctx, config.Config)
	return nodeProcess{node}, err
}

type nodeProcess struct{ *kvnode.Node }

func (p nodeProcess) describe(config configuration) string {
	line := fmt.Sprintf("node %s of cluster %s: HTTP on %s, routes on %s", config.Name, config.Cluster, config.httpURL(p.HTTPAddr()), routesOf(p.Node))
	if p.RESPAddr() != "" {
		line += ", Redis clients on " + p.RESPAddr()
	}
	if config.isDataDirChosen {
		line += "\n" + config.describeDataDir()
	}
	return line
}

func (p nodeProcess) reload(ctx context.Context, config configuration) ([]string, error) {
	return p.Reload(ctx, config.Config)
}

// httpURL formats the address of the HTTP API, which may be empty.
func (c configuration) httpURL(addr string) string {
	if c.TLS.Cert != "" && addr != "" {
		return "https://" + addr
	}
	return shell.OrDash(addr)
}

// routesOf returns the route listen address, and the advertised address if that differs.
func routesOf(node *kvnode.Node) string {
	listens, known := shell.OrDash(node.ListenAddr()), shell.OrDash(node.RouteAddr())
	if listens == known {
		return listens
	}
	return listens + ", advertised as " + known
}

// service is the lifecycle of a node as its operator and systemd see it: readiness, reload and
// shutdown.
type service struct {
	process       process
	role          string
	log           *slog.Logger
	level         *slog.LevelVar
	logFormat     string
	maxMemory     int64
	softLimit     *softLimit
	shutdownTimes shutdownTimes
	notef, errorf func(format string, args ...any)
}

// announceReady notifies systemd when the node is ready. Once is enough, because a restart after a
// trap keeps the process.
func (s *service) announceReady(ctx context.Context) {
	for s.process.AwaitReady(ctx) != nil { // a replica does not wait while a table is too large
		if !wait.Sleep(ctx, time.Second) {
			return
		}
	}
	s.notify(daemon.SdNotifyReady)
}

// notify sends a state to systemd. It does nothing unless NOTIFY_SOCKET is set.
func (s *service) notify(state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		s.notef("cannot notify systemd of %s: %s", state, err)
	}
}

// reloadOn reloads on each signal until ctx is done. The result is printed regardless of the log
// level.
func (s *service) reloadOn(ctx context.Context, signals <-chan os.Signal, c *cli.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
		}
		if outcome, ok := s.reload(ctx, c); ok {
			s.notef("configuration %s", outcome)
		} else {
			s.errorf("configuration %s", outcome)
		}
	}
}

// reload applies the configuration, and describes the result, including changes that need a
// restart. If ok is false, some or all of the configuration could not be applied.
func (s *service) reload(ctx context.Context, c *cli.Context) (outcome string, ok bool) {
	config, err := readConfiguration(c)
	if err != nil {
		return "not reloaded: " + err.Error(), false
	}
	if config.role() != s.role {
		return "not reloaded: adding or removing --follow needs a restart", false
	}
	waiting, err := s.process.reload(ctx, config)
	if _, invalid := errors.AsType[*kvnode.ConfigError](err); invalid {
		return "not reloaded: " + config.explain(err).Error(), false
	}
	s.level.Set(config.logLevel)
	s.softLimit.set(config.maxMemory.bytes)
	outcome = "reloaded"
	if err != nil {
		outcome = "partly reloaded: " + err.Error()
	}
	if config.MaxMemory != s.maxMemory {
		outcome += "; max-memory changed from " + formatLimit(s.maxMemory) + " to " + formatLimit(config.MaxMemory)
		s.maxMemory = config.MaxMemory
		config.maxMemory.warnIfTooLittle(s.log)
		config.maxMemory.warnIfTooMuch(s.log)
		config.maxMemory.logRuntimeLimit(s.log)
	}
	if names := config.overrides(); len(names) > 0 {
		outcome += "; these override the file until you restart without them: " + shell.JoinList(names)
	}
	if config.logFormat != s.logFormat {
		waiting = append(waiting, "LogFormat")
	}
	if config.shutdownDelay != s.shutdownTimes.delay {
		waiting = append(waiting, "ShutdownDelay")
	}
	for i, field := range waiting {
		waiting[i] = settingOf(field)
	}
	slices.Sort(waiting) // two fields may belong to one setting
	if len(waiting) > 0 {
		outcome += "; these changes need a restart: " + shell.JoinList(slices.Compact(waiting))
	}
	return outcome, err == nil
}
