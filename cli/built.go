package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/plugins/project"
)

// builtModuleHelp ends the help of commands that take a module.
const builtModuleHelp = "Without FILE, or where it is a folder, it is the module that 'kvnode plugin build' has made there."

// moduleFile is the file that the operand FILE of a command stands for: without one, or for a folder, the module that was built of the handler there.
func (sh *shell) moduleFile(c *cli.Context, file string) (string, error) {
	if file != "" && !isDir(file) {
		return file, nil
	}
	p, err := sh.builtProject(file)
	if file == "" && errors.Is(err, fs.ErrNotExist) {
		return "", usagef("FILE is missing: the usage is '%s %s'; it can be left out in the folder of a handler that 'kvnode plugin new' has made", c.Command.HelpName, c.Command.ArgsUsage)
	}
	return p.Module(), err
}

// builtProject is the handler in a folder, the current one unless it is named, whose module is there.
func (sh *shell) builtProject(dir string) (project.Project, error) {
	if dir == "" {
		dir = "."
	}
	p, err := project.Open(dir)
	if err != nil {
		return p, err
	}
	module, err := os.Stat(p.Module())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return p, &fileError{printable(p.Module()) + " is not built yet: run 'kvnode plugin build'"}
	case err != nil:
		return p, fmt.Errorf("look for the module: %w", err)
	}
	source, err := os.Stat(filepath.Join(dir, p.Source))
	if err == nil && source.ModTime().After(module.ModTime()) {
		sh.notef("kvnode: %s is newer than %s: run 'kvnode plugin build' again", p.Source, p.Module())
	}
	return p, nil
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
