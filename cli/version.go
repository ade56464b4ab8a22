package cli

import (
	"runtime"
	"runtime/debug"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
)

// version is the build information of this program.
type version struct {
	Version  string `json:"version"`
	Revision string `json:"revision,omitempty"`
	Go       string `json:"go"`
}

func (sh *program) versionCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{Name: "version", Usage: "print the version of kvnode", Action: sh.version},
		"kvnode version", "kvnode version --output json")
}

func (sh *program) version(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	v := version{Version: "(devel)", Go: runtime.Version()}
	if info, ok := debug.ReadBuildInfo(); ok {
		if info.Main.Version != "" {
			v.Version = info.Main.Version
		}
		for _, setting := range info.Settings {
			if setting.Key == "vcs.revision" {
				v.Revision = setting.Value
			}
		}
	}
	return sh.Show(c, v, func(w *shell.TableWriter) {
		w.Row("kvnode", v.Version, shell.OrDash(shell.ShortHash(v.Revision)), v.Go)
	})
}
