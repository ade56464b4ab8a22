package shell

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/internal/base/caller"
)

// SkipCheckName is the name of SkipCheckFlag.
const SkipCheckName = "skip-check"

// SkipCheckFlag returns the flag --skip-check. Request, Stream and Transfer apply it.
func SkipCheckFlag() cli.Flag {
	return &cli.BoolFlag{Name: SkipCheckName, Usage: "write even what the check of the table's plugin would refuse; needs the role admin"}
}

// WithSkipCheck returns the command's context with --skip-check applied.
func WithSkipCheck(c *cli.Context) context.Context {
	if c.Bool(SkipCheckName) {
		return caller.SkippingCheck(c.Context)
	}
	return c.Context
}
