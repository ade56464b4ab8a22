package backup

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/bucket"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/sync/continuous"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/rest"
)

const (
	day = 24 * time.Hour
	// After twice maxInterval, the cluster counts a backup as behind.
	minInterval, maxInterval = 10 * time.Millisecond, time.Minute
	minFullRounds            = 6

	followHelp = "With --follow, the command keeps running, and keeps a backup of all tables current. " + destinationHelp + " It " +
		"continues after its own restart, after an outage, and at another node of --addr. Of two followers, one stands by. It reads " +
		"the latest state back every 30 intervals, and repairs it with a full backup. From its first " +
		"report on, the cluster's /statusz fails whenever this backup is behind or damaged, until you use --unfollow."
)

func followFlags() []cli.Flag {
	return append([]cli.Flag{
		&cli.BoolFlag{Name: "follow", Usage: "keep a continuous backup in the folder or bucket that takes the place of FILE"},
		&cli.BoolFlag{Name: "unfollow", Usage: "tell the cluster to no longer expect that continuous backup; its files stay"},
		&cli.DurationFlag{Name: "keep", Value: 30 * day, DefaultText: "30d", Usage: "with --follow: the `DURATION` for which a restore can go back"},
		&cli.DurationFlag{Name: "interval", Value: 10 * time.Second, Usage: "with --follow: the `DURATION` between increments, up to 1m"},
		&cli.DurationFlag{Name: "full-every", Value: day, DefaultText: "1d", Usage: "with --follow: the `DURATION` between full backups"},
		&cli.BoolFlag{Name: "full", Usage: "with --follow: take a full backup at the start, even of a cluster that is older than its backup"},
	}, destinationFlags()...)
}

func (sh *commands) follow(c *cli.Context) error {
	cfg, err := followerConfig(c)
	if err != nil {
		return err
	}
	shell.SurviveClosedPipes()
	cfg.Log = sh.Logger(nil)
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		cfg.Node = client
		return continuous.NewFollower(cfg).Run(ctx, client, isMisconfigured)
	})
}

func followerConfig(c *cli.Context) (cfg continuous.Config, err error) {
	cfg = continuous.Config{Interval: c.Duration("interval"), FullEvery: c.Duration("full-every"), Keep: c.Duration("keep"), StartsWithFull: c.Bool("full")}
	switch {
	case c.NArg() != 1:
		return cfg, shell.Usagef("a continuous backup has all tables, so give only its destination: kvnode backup --follow DESTINATION")
	case cfg.Interval < minInterval || cfg.Interval > maxInterval:
		return cfg, shell.Usagef("--interval must be between %s and 1m", minInterval)
	case cfg.FullEvery < minFullRounds*cfg.Interval:
		return cfg, shell.Usagef("--full-every must be at least %s, which is %d times --interval", minFullRounds*cfg.Interval, minFullRounds)
	case cfg.Keep < cfg.FullEvery:
		// Someone who types 6m for six months would lose all but the latest backup.
		return cfg, shell.Usagef("--keep %s is shorter than --full-every: write days as in --keep 30d, or lower --full-every", cfg.Keep)
	}
	if err := refuseFlags(c, "cannot be used with --follow", "unfollow", "force", "read", "at-least"); err != nil {
		return cfg, err
	}
	cfg.Destination, err = openDestination(c, c.Args().First())
	return cfg, err
}

// isMisconfigured reports whether an error will last until the follower is started differently.
func isMisconfigured(err error) bool {
	lasting := []error{continuous.ErrUnusable, bucket.ErrRefused, fs.ErrPermission, access.ErrUnauthenticated, access.ErrForbidden}
	return slices.ContainsFunc(lasting, func(target error) bool { return errors.Is(err, target) })
}

func (sh *commands) unfollow(c *cli.Context) error {
	args, err := shell.OperandsWithFlag(c, "DESTINATION", "--unfollow")
	if err != nil {
		return err
	}
	location, err := locate(args[0])
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		if err := client.ForgetBackup(ctx, location); err != nil {
			return err
		}
		sh.Notef("the cluster no longer expects a backup in %s, unless its follower still runs", shell.Printable(location))
		return nil
	})
}
