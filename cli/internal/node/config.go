package node

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/node/datadir"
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
			Description: "Combines these flags, the environment and the configuration file. It does not contact a node, and it does not " +
				"print secrets.\n\n" +
				"Some defaults depend on other settings, as --late-bytes does on --max-memory. They are shown with the value that applies " +
				"and how it is computed, or as automatic if only a running node knows the value. Run the command where the node runs, " +
				"because it detects limits such as the available memory from its own environment. " + shell.JSONArray,
			Flags:  nodeFlags(),
			Action: sh.showConfig,
		}, examples...)},
	}, examples...)
}

// checkNodeArgs rejects client flags such as --cert. A node would ignore them, and run unprotected
// while the operator believes otherwise. Client environment variables are allowed, since they are
// often set in the same shell.
func (sh *commands) checkNodeArgs(c *cli.Context) error {
	for _, flag := range shell.LoginFlags() {
		name := flag.Names()[0]
		if _, typed := sh.Login.Typed[name]; typed {
			return shell.Usagef("--%s is a client flag: a node takes --tls-cert, --tls-key, --tls-ca and --users, "+
				"and a replica connects with --follow-ca and --follow-token-file, --follow-user or --follow-cert", name)
		}
	}
	if c.IsSet("config") && c.String("config") == "" {
		return emptyFileFlag("config")
	}
	_, err := shell.Operands(c, "")
	return err
}

// settingJSON is the effective value of one setting.
type settingJSON struct {
	Name   string `json:"name"`
	Value  any    `json:"value"`
	Source string `json:"source"`
	// Where is the name of the variable, the file and line, or where a default was detected.
	Where string `json:"where,omitempty"`
	// Derived is the rule that gives the value, if the setting does not apply as it is. Given is then what the
	// user has set, if anything. Automatic reports that Value is a placeholder, because only a running node knows
	// the value.
	Derived   string `json:"derived,omitempty"`
	Given     any    `json:"given,omitempty"`
	Automatic bool   `json:"automatic,omitempty"`
}

// describe returns a setting with the value that applies.
func (c configuration) describe(s setting) settingJSON {
	d := c.derive(s)
	j := settingJSON{Name: s.name, Value: s.value(), Derived: d.rule, Automatic: d.rule != "" && d.value == nil}
	j.Source, j.Where = c.sourceOf(s)
	if d.value == nil {
		return j
	}
	if j.Value = d.value; j.Source != fromDefault {
		j.Given = s.value()
	}
	return j
}

// valueText returns the column VALUE.
func (j settingJSON) valueText() string {
	list, isList := j.Value.([]string)
	switch text := fmt.Sprint(j.Value); {
	case j.Automatic:
		return "automatic"
	case isList:
		return strings.Join(list, ",")
	case j.Name == "storage":
		return kinds.StorageName(kv.Storage(text))
	default:
		return text
	}
}

// sourceText returns the column FROM.
func (j settingJSON) sourceText() string {
	text := strings.TrimSpace(j.Source + " " + shell.Printable(j.Where))
	if j.Given != nil {
		text += fmt.Sprintf(", given as %v", j.Given)
	}
	if j.Derived != "" {
		text += ": " + j.Derived
	}
	return text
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
		if j := config.describe(s); s.usage != "" && config.whyUnused(s.name) == "" || j.Source != fromDefault {
			all = append(all, j)
		}
	}
	return sh.Show(c, all, func(w *shell.TableWriter) {
		w.Row("SETTING", "VALUE", "FROM")
		for _, s := range all {
			w.Row(s.Name, shell.Cell(shell.OrDash(s.valueText())), s.sourceText())
		}
	})
}

// The sources of a setting, in decreasing order of precedence.
const (
	fromFlag        = "flag"
	fromEnvironment = "environment"
	fromFile        = "file"
	fromDefault     = "default"
)

// sourcedValue is the text of a setting, or of one list element, with its source.
type sourcedValue struct {
	text   string
	source string
	at     filePosition // set if the source is the file
}

func (v sourcedValue) hasSameText(other sourcedValue) bool { return v.text == other.text }

// locateError rewrites an error that starts with a flag's name so that it points to the variable
// or line that the value came from.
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

// configuration is the effective settings of a node, with their sources.
type configuration struct {
	*nodeOptions

	given map[string][]sourcedValue // by setting; no entry if the default applies
	// overridden has the settings whose value in the file is replaced by another from a flag or variable.
	overridden []setting
}

// readConfiguration merges flags, environment and file. It rereads the file on each call.
func readConfiguration(c *cli.Context) (configuration, error) {
	given, err := readConfigFile(c.String("config"))
	if err != nil {
		return configuration{}, err
	}
	config := configuration{nodeOptions: defaultOptions(), given: given}
	for _, s := range config.settings() {
		if values := flagValues(c, s); values != nil {
			config.override(s, values)
		}
		for _, v := range given[s.name] {
			if err := s.set(v.text); err != nil {
				return configuration{}, v.locateError(s, err)
			}
		}
	}
	if err := cmp.Or(config.checkRole(), config.readNATSURL()); err != nil {
		return configuration{}, err
	}
	if config.logFormat != "text" && config.logFormat != "json" {
		return config, config.explain(&kvnode.ConfigError{Field: "LogFormat", Given: config.logFormat, Want: "text or json"})
	}
	if config.shutdownDelay < 0 {
		return config, config.explain(&kvnode.ConfigError{Field: "ShutdownDelay", Given: config.shutdownDelay.String(), Want: "a duration such as 5s"})
	}
	if config.isReplica() {
		return config, config.explain(config.validateReplica())
	}
	return config, config.explain(config.completeNode())
}

// completeNode fills in the settings of a node that follow from others, and validates the result.
func (c configuration) completeNode() error {
	noDataDir := c.chooseDataDir()
	if noDataDir != nil {
		c.Storage = "" // so that --storage disk does not get another error
	}
	if len(c.given["name"]) == 0 {
		c.Name = cmp.Or(datadir.NodeName(c.DataDir), c.Name)
	}
	if isTurnedOff := len(c.given[bootstrapExpect]) > 0 && c.BootstrapExpect == 0; isTurnedOff && len(c.Join) > 0 {
		c.BootstrapExpect = 1 // Config would treat zero as the default
	}
	c.ForgetAll = len(c.given[forgetAfter]) > 0
	c.FixLateBytes = len(c.given[lateBytes]) > 0
	c.maxMemory.detect()
	c.MaxMemory = c.maxMemory.limit()
	return cmp.Or(c.Validate(), noDataDir)
}

// override puts the values of a flag or variable in place of the file's.
func (c *configuration) override(s setting, values []sourcedValue) {
	if inFile := c.given[s.name]; len(inFile) > 0 && !slices.EqualFunc(inFile, values, sourcedValue.hasSameText) {
		c.overridden = append(c.overridden, s)
	}
	c.given[s.name] = values
}

// overrides names the flags and variables that hide a value in the file.
func (c configuration) overrides() (names []string) {
	for _, s := range c.overridden {
		_, variable := c.sourceOf(s)
		names = append(names, cmp.Or(variable, "--"+s.name))
	}
	return names
}

// readNATSURL reads the NATS URL from --nats-url-file. If --nats-url is set too, the one whose
// source has the higher precedence wins.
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

// precedence ranks the source of a setting. A higher number wins.
func (c configuration) precedence(name string) int {
	source, _ := c.sourceOf(setting{name: name})
	return slices.Index([]string{fromDefault, fromFile, fromEnvironment, fromFlag}, source)
}

// flagValues returns a setting's values from the command line, or else from the environment.
func flagValues(c *cli.Context, s setting) []sourcedValue {
	typed := *c
	typed.Command = nil // with a command, LocalFlagNames would also list flags that the environment set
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

// explain turns a *kvnode.ConfigError into an error about the flag, variable or line that set the
// field. It returns other errors unchanged.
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

// sourceOf returns the source of a setting, and the variable or line if there is one.
func (c configuration) sourceOf(s setting) (source, where string) {
	values := c.given[s.name]
	switch {
	case len(values) == 0 && s.into == &c.maxMemory:
		return fromDefault, c.maxMemory.source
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
