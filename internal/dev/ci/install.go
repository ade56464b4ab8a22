//go:build unix

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// installer installs the Debian packages of steps.
type installer struct {
	// common has the packages that every step needs.
	common []string
	// mentioned has those that could not be installed, and have been named once.
	mentioned []string
	isRoot    bool
	isUpdated bool
}

// install installs the packages that are missing. Without root or Debian it only names them, and
// leaves it to the step to fail, since the programs may have been installed in another way.
func (in *installer) install(ctx context.Context, out printer, packages []string) error {
	missing := slices.DeleteFunc(slices.Concat(in.common, packages), func(name string) bool {
		return slices.Contains(in.mentioned, name) || isInstalled(ctx, name)
	})
	if len(missing) == 0 {
		return nil
	}
	if _, err := exec.LookPath("apt-get"); err != nil || !in.isRoot {
		in.mentioned = append(in.mentioned, missing...)
		out.printf("this may need the Debian packages %s, or their equivalents\n", strings.Join(missing, " "))
		return nil //nolint:nilerr // a system without apt-get is not an error
	}
	out.printf("installing %s\n", strings.Join(missing, " "))
	if !in.isUpdated {
		if err := aptGet(ctx, "update"); err != nil {
			return err
		}
		in.isUpdated = true
	}
	return aptGet(ctx, append([]string{"install", "-y", "--no-install-recommends"}, missing...)...)
}

// isInstalled reports whether a package is installed, or a program of the same name.
func isInstalled(ctx context.Context, name string) bool {
	if _, err := exec.LookPath(name); err == nil {
		return true
	}
	status, err := exec.CommandContext(ctx, "dpkg-query", "-W", "-f", "${Status}", name).Output()
	return err == nil && strings.HasSuffix(string(status), " installed")
}

func aptGet(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, "apt-get", append([]string{"-qq", "-o", "DPkg::Lock::Timeout=300"}, args...)...)
	cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive")
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("apt-get %s: %w: %s", args[0], err, strings.Join(lastLines(string(output), 3), "; "))
	}
	return nil
}
