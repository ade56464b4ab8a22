package cluster

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) acceptCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "accept", Usage: "let the devices of a lost cluster follow this one, and replace their copies",
		Description: "A device refuses a cluster that is neither its own nor restored from a backup of its own. It keeps its copy, and " +
			"delivers no writes. Run this command once at a node of the new cluster, and all devices with the same cluster name follow it " +
			"when they next connect.\n\n" +
			"The devices then replace their copies with the new cluster's data. So first create the tables, export what you need at the " +
			"devices with 'kvnode scan TABLE --without-pending --output json', and import it with 'kvnode put TABLE --from FILE'. The " +
			"command fails if the cluster has no tables yet.\n\n" +
			"The command also sets --accept-old-writes on the three-way tables that exist, so that the devices deliver their pending " +
			"writes.",
		Flags:  []cli.Flag{shell.YesFlag()},
		Action: sh.accept,
	}, "kvnode cluster accept", "kvnode cluster accept --addr 127.0.0.1:7070")
}

func (sh *commands) accept(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	return sh.AfterConfirming(c, sh.Request, riskOfAccepting, func(ctx context.Context, client *rest.Client) error {
		status, err := client.Status(ctx)
		if err == nil {
			err = client.AcceptCluster(ctx)
		}
		if err != nil {
			return fmt.Errorf("accept the cluster: %w", err)
		}
		return sh.ShowDone(c, "cluster", status.Cluster, "accepted")
	})
}

func riskOfAccepting(ctx context.Context, client *rest.Client) shell.Risk {
	if tables, _ := shell.ThreeWayState(ctx, client); len(tables) == 0 {
		return shell.Risk{}
	}
	return shell.Risk{
		Effect:  "a device may repeat a write that the imported values already contain",
		Instead: "restore a backup of the old cluster, if you have one",
	}
}
