package cli

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"
)

func (sh *shell) configCommand() *cli.Command {
	examples := []string{"kvnode config show", "kvnode config show --name a --output json"}
	return withExamples(&cli.Command{
		Name:  "config",
		Usage: "show the configuration of a node",
		Subcommands: []*cli.Command{withExamples(&cli.Command{
			Name:        "show",
			Usage:       "print what start would take from these flags, the environment and the file, and where each value comes from",
			Description: "It asks no node, and prints no secret. " + jsonArray,
			Flags:       nodeFlags(),
			Action:      sh.showConfig,
		}, examples...)},
	}, examples...)
}

// checkNodeArgs refuses what a node would pass over on its command line, and so be open to all.
// The variables of a client may well be set where a node starts.
func (sh *shell) checkNodeArgs(c *cli.Context) error {
	for _, flag := range loginFlags() {
		name := flag.Names()[0]
		if _, typed := sh.login.typed[name]; typed {
			return usagef("--%s is a flag of clients: a node takes --tls-cert, --tls-key, --tls-ca and --users", name)
		}
	}
	if c.IsSet("config") && c.String("config") == "" {
		return emptyFileFlag("config")
	}
	_, err := operands(c, "")
	return err
}

// settingJSON is what holds for one setting.
type settingJSON struct {
	Name   string `json:"name"`
	Value  any    `json:"value"`
	Source string `json:"source"`
	// Where is the variable, or the file and its line.
	Where string `json:"where,omitempty"`
}

func (sh *shell) showConfig(c *cli.Context) error {
	if err := sh.checkNodeArgs(c); err != nil {
		return err
	}
	config, err := readConfiguration(c)
	if err != nil {
		return err
	}
	var all []settingJSON
	for _, s := range config.settings() {
		if source, where := config.sourceOf(s); s.usage != "" || source != fromDefault {
			all = append(all, settingJSON{Name: s.name, Value: s.value(), Source: source, Where: where})
		}
	}
	return sh.show(c, all, func(w *tableWriter) {
		w.row("SETTING", "VALUE", "FROM")
		for _, s := range all {
			text := fmt.Sprint(s.Value)
			if list, ok := s.Value.([]string); ok {
				text = strings.Join(list, ",")
			}
			w.row(s.Name, cell(orDash(text)), strings.TrimSpace(s.Source+" "+printable(s.Where)))
		}
	})
}
