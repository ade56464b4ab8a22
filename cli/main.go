package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// Main is the whole program: [Run] with the arguments, streams and signals of the process, which it
// ends. It takes passwords out of os.Args, which the caller must not have replaced.
func Main() {
	args := redactArgs(os.Args)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// The first signal ends the work in order; the second one ends the process.
	context.AfterFunc(ctx, stop)
	os.Exit(Run(ctx, args, os.Stdin, os.Stdout, os.Stderr))
}
