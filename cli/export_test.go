package cli

import (
	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

// Commands lists every command as it is typed, beginning with "" for kvnode itself.
func Commands() []string {
	all := []string{""}
	var walk func(path string, commands []*cli.Command)
	walk = func(path string, commands []*cli.Command) {
		for _, c := range commands {
			all = append(all, path+c.Name)
			walk(path+c.Name+" ", c.Subcommands)
		}
	}
	walk("", (&program{new(shell.Shell)}).commands())
	return all
}
