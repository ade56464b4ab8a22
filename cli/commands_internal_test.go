package cli

import "github.com/urfave/cli/v2"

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
	walk("", new(shell).commands())
	return all
}
