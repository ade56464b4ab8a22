package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *shell) recoverCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name: "recover", Usage: "go on with consistent tables whose majority is gone for good", ArgsUsage: "[LOST-NODE...]",
		Description: "The most advanced copy that can be reached becomes the only voter, and the other nodes get a new copy from it. " +
			"Writes that only the lost voters had are gone. Without names it changes nothing, and says what it would do.",
		Action: sh.recover,
	}, "kvnode cluster recover", "kvnode cluster recover b c")
}

func (sh *shell) recover(c *cli.Context) error {
	return sh.stream(c, func(ctx context.Context, client *rest.Client) error {
		r, err := client.Recover(ctx, nodeNames(c))
		if err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		sh.noteRecovery(r)
		return sh.show(c, r, func(w *tableWriter) {
			w.row("LOST", "COPY", "VERSION", "DONE")
			w.row(strings.Join(r.Lost, ","), r.Node, r.Version, yesNo(r.Done))
		})
	})
}

func (sh *shell) noteRecovery(r kv.Recovery) {
	lost := strings.Join(r.Lost, " ")
	if !r.Done {
		sh.notef("nothing was changed. A recovery keeps all up to version %d; later writes may be gone, though they were answered. "+
			"If these voters are gone for good, and not just cut off, run: kvnode cluster recover %s", r.Version, lost)
		return
	}
	sh.notef("all up to version %d is kept; later writes are gone if only the lost had them. Give votes to more nodes with 'kvnode cluster voters NODE...', "+
		"and take those that stay away off the list with 'kvnode cluster forget NODE...'", r.Version)
	sh.warnFewVoters([]string{r.Node})
}

func (sh *shell) adoptCommand() *cli.Command {
	return withExamples(&cli.Command{
		Name: "adopt", Usage: "bring the asked node's consistent tables to the others",
		Description: "For the smaller of two groups of voters that have met, and for a node that a recovery has left behind. " +
			"Its tables are put beside the others as NAME.GROUP, and its nodes join these with a new copy. If it breaks off, repeat it at the same node.",
		Action: sh.adopt,
	}, "kvnode cluster adopt", "kvnode cluster adopt --addr 127.0.0.1:7070")
}

func (sh *shell) adopt(c *cli.Context) error {
	if _, err := operands(c, ""); err != nil {
		return err
	}
	return sh.stream(c, func(ctx context.Context, client *rest.Client) error {
		tables, err := client.Adopt(ctx)
		if err != nil {
			return fmt.Errorf("adopt: %w%s", err, resumeHint(err))
		}
		sh.notef("these tables have new names now: compare them with the others, and drop what you do not need")
		return sh.showRestored(c, kv.Restored{Tables: tables, Plugins: []string{}})
	})
}

func resumeHint(err error) string {
	if errors.Is(err, kv.ErrUnsupported) {
		return ""
	}
	return "; if it had begun, repeat it at this same node"
}
