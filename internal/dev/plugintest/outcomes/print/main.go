// Command print prints the outcomes of example and generated handlers at this machine. It runs in
// the repository's root.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/kvnode/kvnode/internal/dev/plugintest/outcomes"
	"github.com/kvnode/kvnode/plugins"
)

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "print:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	host, err := plugins.NewHost(plugins.Config{Workers: 1})
	if err != nil {
		return err
	}
	p := outcomes.Printer{Host: host, Out: os.Stdout}
	return errors.Join(p.Generated(ctx), p.Examples(ctx, "plugins/examples"), host.Close(ctx))
}
