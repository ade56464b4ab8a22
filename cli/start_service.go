package cli

import (
	"context"
	"errors"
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
	notef func(format string, args ...any)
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
		s.notef("systemd cannot be told %s: %s", state, err)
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
		if outcome, err := s.reload(ctx, c); err != nil {
			s.notef("configuration not reloaded: %s", err)
		} else {
			s.notef("configuration %s", outcome)
		}
	}
}

// reload says how far it got, and what needs a restart. After an error nothing has changed.
func (s *service) reload(ctx context.Context, c *cli.Context) (string, error) {
	config, err := readConfiguration(c)
	if err != nil {
		return "", err
	}
	waiting, err := s.node.Reload(ctx, config.Config)
	if _, invalid := errors.AsType[*kvnode.ConfigError](err); invalid {
		return "", config.explain(err)
	}
	s.level.Set(config.logLevel)
	outcome := "reloaded"
	if err != nil {
		outcome = "partly reloaded: " + err.Error()
	}
	for i, field := range waiting {
		waiting[i] = settingOf(field)
	}
	if len(waiting) > 0 {
		outcome += "; these changes need a restart: " + joinList(waiting)
	}
	return outcome, nil
}

// shutdown ends the node in order; its Wait then returns. A close that does not end in time is said,
// and left to the next signal.
func (s *service) shutdown() {
	s.notify(daemon.SdNotifyStopping)
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err := s.node.Close(ctx); err != nil && ctx.Err() != nil {
		s.notef("still leaving after %s; interrupt again to stop at once", closeTimeout)
	}
}
