package project

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"time"
)

const (
	// exitMissing is the shell's exit code for a missing command. The SDKs' scripts use it too.
	exitMissing = 127
	// grace is how long tools may keep writing after a build is cancelled.
	grace = 2 * time.Second
)

// Build builds the project's module by running build.sh from the project's copy of the SDK, and
// streams the tools' output to output. It returns ErrTool, saying what to install, or ErrBuild.
// Cancelling ctx stops the build.
func (p Project) Build(ctx context.Context, output io.Writer) error {
	l, err := languageOf(p.Lang, p.Name)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "sh", filepath.Join(sdkFolder, "build.sh"), p.Source, p.module())
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = p.Dir, output, output, grace
	err = cmd.Run()
	exit, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
		return p.embedLimits()
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, exec.ErrNotFound):
		return fmt.Errorf("%w: %w", ErrTool, err)
	case exited && exit.ExitCode() == exitMissing:
		return fmt.Errorf("%w: plugins in %s need %s", ErrTool, l.title, l.needs)
	}
	return fmt.Errorf("%w (%w): see the output above", ErrBuild, err)
}
