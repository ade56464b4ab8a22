package project

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/kvnode/kvnode/internal/model/ownrules"
	"github.com/kvnode/kvnode/plugins/examples"
)

const (
	// exitMissing is the shell's exit code for a missing command. The SDKs' scripts use it too.
	exitMissing = 127
	// grace is how long tools may keep writing after a build is cancelled.
	grace = 2 * time.Second
	// languageVariable tells build.sh the language, which the name of a source such as a.ts does not.
	languageVariable = "KVNODE_LANG"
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
	cmd.Env = append(cmd.Environ(), languageVariable+"="+p.Lang)
	err = cmd.Run()
	exit, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
		if err := p.linkRules(); err != nil {
			return err
		}
		return p.embedLimits()
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, exec.ErrNotFound):
		return fmt.Errorf("%w: %w", ErrTool, err)
	case exited && exit.ExitCode() == exitMissing:
		return fmt.Errorf("%w: plugins in %s need %s", ErrTool, l.title, l.needs)
	case p.sdkIgnoresLibraries():
		return fmt.Errorf("%w (%w): see the output above; the SDK in %s is too old for libraries, so replace it with that of a new project to use any",
			ErrBuild, err, filepath.Join(p.Dir, sdkFolder))
	}
	return fmt.Errorf("%w (%w): see the output above", ErrBuild, err)
}

// linkRules adds json-merge to a module that has rules of its own.
func (p Project) linkRules() error {
	module, _ := os.ReadFile(p.Module()) // whoever needs a missing module reports it
	if !ownrules.NeedsLink(module) {
		return nil
	}
	return os.WriteFile(p.Module(), ownrules.Link(module, examples.JSONMerge()), 0o644)
}

// sdkIgnoresLibraries reports whether the project has the SDK of 0.3.0 or earlier, in a language
// for which that runs neither cargo nor esbuild.
func (p Project) sdkIgnoresLibraries() bool {
	if p.Lang != "rust" && p.Lang != "javascript" {
		return false
	}
	script, err := os.ReadFile(filepath.Join(p.Dir, sdkFolder, "build.sh"))
	return err == nil && !bytes.Contains(script, []byte(languageVariable))
}
