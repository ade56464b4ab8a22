package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
)

// closeTimeout bounds the leaving of a cluster.
const closeTimeout = 15 * time.Second

func (sh *shell) startCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name:        "start",
		Usage:       "run a node until it is interrupted",
		Description: "SIGHUP makes the node read its configuration, users, certificates and cluster secret again.",
		Flags:       nodeFlags(),
		Action:      sh.start,
	}, "kvnode start --name a", "kvnode start --name b --http 127.0.0.1:7071 --route 127.0.0.1:6223 --join 127.0.0.1:6222")
}

func (sh *shell) start(c *cli.Context) error {
	if err := sh.checkNodeArgs(c); err != nil {
		return err
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // one that comes during the start waits; Windows has the name, and sends none
	defer signal.Stop(hangups)
	config, err := readConfiguration(c)
	if err != nil {
		return err
	}
	defer tuneGC()()
	s, err := sh.openService(c.Context, config)
	if err != nil {
		return err
	}
	running, ended := context.WithCancel(c.Context)
	var tasks sync.WaitGroup
	tasks.Go(func() { s.announceReady(running) })
	tasks.Go(func() { s.reloadOn(running, hangups, c) })
	defer context.AfterFunc(c.Context, s.shutdown)()
	err = s.node.Wait()
	ended()
	tasks.Wait()
	if err != nil && !errors.Is(err, kvnode.ErrClosed) {
		return fmt.Errorf("node %s ended: %w", config.Name, err)
	}
	sh.notef("node %s ended", config.Name)
	return nil
}

// openService opens a node and says where it listens.
func (sh *shell) openService(ctx context.Context, config configuration) (*service, error) {
	level := new(slog.LevelVar)
	level.Set(config.logLevel)
	config.Logger = sh.nodeLogger(level)
	if source, _ := config.sourceOf(setting{name: natsURL}); source == fromFlag && len(credentialRanges(config.NATSURL)) > 0 {
		config.Logger.Warn("other users of this machine may see a password on the command line: use --nats-url-file or KVNODE_NATS_URL")
	}
	node, err := kvnode.Open(ctx, config.Config)
	if err != nil {
		return nil, fmt.Errorf("start node %s: %w", config.Name, config.explain(err))
	}
	http := orDash(node.HTTPAddr())
	if config.TLS.Cert != "" && node.HTTPAddr() != "" {
		http = "https://" + http
	}
	sh.notef("node %s of cluster %s: HTTP on %s, routes on %s", config.Name, config.Cluster, http, routesOf(node))
	return &service{node: node, level: level, notef: sh.notef}, nil
}

// routesOf says where the node takes routes, and where it sends others for them.
func routesOf(node *kvnode.Node) string {
	listens, known := orDash(node.ListenAddr()), orDash(node.RouteAddr())
	if listens == known {
		return listens
	}
	return listens + ", known to others as " + known
}
