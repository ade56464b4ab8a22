package node

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/kv"
)

func (sh *commands) configCommand() *cli.Command {
	examples := []string{"kvnode config show", "kvnode config show --name a --output json"}
	return shell.WithExamples(&cli.Command{
		Name:  "config",
		Usage: "inspect the configuration of a node",
		Subcommands: []*cli.Command{shell.WithExamples(&cli.Command{
			Name:  "show",
			Usage: "print the settings that 'kvnode start' would use, and the source of each",
			Description: "Combines these flags, the environment and the configuration file. It does not contact a " +
				"node, and it does not print secrets. " + shell.JSONArray,
			Flags:  nodeFlags(),
			Action: sh.showConfig,
		}, examples...)},
	}, examples...)
}

// checkNodeArgs refuses what a node would pass over on its command line, and so be open to all.
// The variables of a client may well be set where a node starts.
func (sh *commands) checkNodeArgs(c *cli.Context) error {
	for _, flag := range shell.LoginFlags() {
		name := flag.Names()[0]
		if _, typed := sh.Login.Typed[name]; typed {
			return shell.Usagef("--%s is a client flag: a node takes --tls-cert, --tls-key, --tls-ca and --users", name)
		}
	}
	if c.IsSet("config") && c.String("config") == "" {
		return emptyFileFlag("config")
	}
	_, err := shell.Operands(c, "")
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

func (sh *commands) showConfig(c *cli.Context) error {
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
	return sh.Show(c, all, func(w *shell.TableWriter) {
		w.Row("SETTING", "VALUE", "FROM")
		for _, s := range all {
			text := fmt.Sprint(s.Value)
			if list, ok := s.Value.([]string); ok {
				text = strings.Join(list, ",")
			}
			if s.Name == "storage" {
				text = shell.StorageName(kv.Storage(text))
			}
			w.Row(s.Name, shell.Cell(shell.OrDash(text)), strings.TrimSpace(s.Source+" "+shell.Printable(s.Where)))
		}
	})
}

// Where the value of a setting comes from; each wins over those below it.
const (
	fromFlag        = "flag"
	fromEnvironment = "environment"
	fromFile        = "file"
	fromDefault     = "default"
)

// sourcedValue is the value of a setting, or an element of it, as somebody has written it.
type sourcedValue struct {
	text   string
	source string
	at     filePosition // if the source is the file
}

// locateError says a mistake in the value, which begins with its flag, in the words of its source.
func (v sourcedValue) locateError(s setting, err error) error {
	switch v.source {
	case fromFile:
		return v.at.errorf("%s", strings.TrimPrefix(err.Error(), "--"))
	case fromEnvironment:
		return shell.Usagef("%s: %s", s.variable(), err)
	default:
		return err
	}
}

// configuration is what holds for a node, and who says so.
type configuration struct {
	*nodeOptions

	given map[string][]sourcedValue // by setting; nothing where the default holds
}

// readConfiguration puts flags, environment and file together. Each call reads the file anew.
func readConfiguration(c *cli.Context) (configuration, error) {
	given, err := readConfigFile(c.String("config"))
	if err != nil {
		return configuration{}, err
	}
	config := configuration{nodeOptions: defaultOptions(), given: given}
	for _, s := range config.settings() {
		if values := flagValues(c, s); values != nil {
			given[s.name] = values
		}
		for _, v := range given[s.name] {
			if err := s.set(v.text); err != nil {
				return configuration{}, v.locateError(s, err)
			}
		}
	}
	if err := config.readNATSURL(); err != nil {
		return configuration{}, err
	}
	return config, config.explain(config.Validate())
}

// readNATSURL takes the URL of the external NATS from its own file, if it has one. Of the URL
// and that file, the one from the stronger source counts.
func (c configuration) readNATSURL() error {
	if c.natsURLFile == "" {
		return nil
	}
	switch url, file := c.precedence(natsURL), c.precedence(natsURLFile); {
	case url > file:
		c.natsURLFile = ""
		delete(c.given, natsURLFile)
		return nil
	case url == file && c.NATSURL != "":
		return c.given[natsURLFile][0].locateError(setting{name: natsURLFile}, shell.Usagef("--%s and --%s are both set: keep one", natsURLFile, natsURL))
	}
	url, err := shell.ReadSecret(natsURLFile, c.natsURLFile)
	c.NATSURL = strings.TrimSpace(url)
	c.given[natsURL] = []sourcedValue{{source: fromFile, at: filePosition{file: &configFile{path: c.natsURLFile, lines: []string{url}}, line: 1, column: 1}}}
	return err
}

// precedence is the greater, the more sources that of a setting wins over.
func (c configuration) precedence(name string) int {
	source, _ := c.sourceOf(setting{name: name})
	return slices.Index([]string{fromDefault, fromFile, fromEnvironment, fromFlag}, source)
}

// flagValues returns what the command line says of a setting, or else the environment.
func flagValues(c *cli.Context, s setting) []sourcedValue {
	typed := *c
	typed.Command = nil // with it, flags that the environment has set are listed too
	source := fromFlag
	if !slices.Contains(typed.LocalFlagNames(), s.name) {
		if source = fromEnvironment; os.Getenv(s.variable()) == "" || !c.IsSet(s.name) {
			return nil
		}
	}
	if !s.isList() {
		return []sourcedValue{{text: fmt.Sprint(c.Value(s.name)), source: source}}
	}
	var values []sourcedValue
	for _, text := range c.StringSlice(s.name) {
		values = append(values, sourcedValue{text: text, source: source})
	}
	return values
}

// explain says what a node finds wrong with a field at the place where its setting was given.
// Other errors stay as they are.
func (c configuration) explain(err error) error {
	wrong, ok := errors.AsType[*kvnode.ConfigError](err)
	if !ok {
		return err
	}
	s := setting{name: settingOf(wrong.Field)}
	err = shell.Usagef("--%s %s: use %s", s.name, shell.Quoted(redactCredentials(wrong.Given)), wrong.Want)
	values := c.given[s.name]
	if len(values) == 0 {
		return err
	}
	i := slices.IndexFunc(values, func(v sourcedValue) bool { return v.text == wrong.Given })
	return values[max(i, 0)].locateError(s, err)
}

// sourceOf says where the value of a setting comes from, and which variable or line it is.
func (c configuration) sourceOf(s setting) (source, where string) {
	values := c.given[s.name]
	switch {
	case len(values) == 0:
		return fromDefault, ""
	case values[0].source == fromFile:
		return fromFile, fmt.Sprintf("%s:%d", values[0].at.file.path, values[0].at.line)
	case values[0].source == fromEnvironment:
		return fromEnvironment, s.variable()
	default:
		return fromFlag, ""
	}
}
