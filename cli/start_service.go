package cli

import (
	"context"
	"log/slog"
	"os"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
)

// service is a node as its operator and systemd see it: it gets ready, reloads and leaves.
type service struct {
	node  *kvnode.Node
	level *slog.LevelVar
	say   func(format string, args ...any)
}

// announceReady tells systemd when the node has caught up. It does so once, since a restart in
// place keeps the process.
func (s *service) announceReady(ctx context.Context) {
	if s.node.AwaitReady(ctx) == nil {
		s.notify(daemon.SdNotifyReady)
	}
}

// notify does nothing unless systemd has asked for it.
func (s *service) notify(state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		s.say("systemd cannot be told %s: %s", state, err)
	}
}

// reloadOn reloads at each signal until ctx ends, and answers it whatever the level of the log is.
func (s *service) reloadOn(ctx context.Context, signals <-chan os.Signal, c *cli.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
		}
		switch waiting, err := s.reload(ctx, c); {
		case err != nil:
			s.say("configuration not reloaded: %s", err)
		case len(waiting) > 0:
			s.say("configuration reloaded; these changes need a restart: %s", joined(waiting))
		default:
			s.say("configuration reloaded")
		}
	}
}

// reload returns the settings that have changed and need a restart.
func (s *service) reload(ctx context.Context, c *cli.Context) ([]string, error) {
	config, err := readConfiguration(c)
	if err != nil {
		return nil, err
	}
	s.level.Set(config.logLevel)
	waiting, err := s.node.Reload(ctx, config.Config)
	for i, field := range waiting {
		waiting[i] = settingOf(field)
	}
	return waiting, config.explain(err)
}

// leave ends the node in order; its Wait then returns. A close that does not end in time is said,
// and left to the next signal.
func (s *service) leave() {
	s.notify(daemon.SdNotifyStopping)
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err := s.node.Close(ctx); err != nil && ctx.Err() != nil {
		s.say("still leaving after %s; interrupt again to stop at once", closeTimeout)
	}
}
