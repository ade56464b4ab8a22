package shell

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/rest"
)

// ConfirmRemoval asks a person at a terminal before a command removes data, unless --yes is set. describe returns the
// question, or "" if nothing would be removed. A script is not asked, because it may be older than the question.
func (sh *Shell) ConfirmRemoval(c *cli.Context, describe func(context.Context, *rest.Client) (string, error)) error {
	if c.Bool("yes") || !sh.CanAsk() {
		return nil
	}
	var question string
	err := sh.Request(c, func(ctx context.Context, client *rest.Client) (err error) {
		question, err = describe(ctx, client)
		return err
	})
	if err == nil && question != "" && !sh.Agrees(c, question) { // the answer's time does not count towards --timeout
		return errDeclined
	}
	return err
}
