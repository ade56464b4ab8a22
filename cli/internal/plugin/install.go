package plugin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const activateHelp = "With --activate, exactly this module becomes the table's handler, even if the handler was disabled. If it is " +
	"the handler already, nothing changes. " + keepsConfigHelp

const keepsConfigHelp = "The table keeps its handler configuration, and a plugin with rules adds its own to those of the table. " +
	"A module that does not accept the configuration is refused, unless you give another one or --no-handler-config."

// installation is one run of 'plugin install'.
type installation struct {
	name   string
	module []byte
	limits kv.Limits
	check  []byte
	// config is the handler configuration of --activate, or nil if the tables keep theirs.
	config *string

	// tables are those of --activate, and modules those of the name, as they were before.
	tables  []kv.TableInfo
	modules []kv.PluginInfo
	changes shell.Changes
}

// changesJSON is what 'plugin install --output json' prints with --activate or --dry-run.
type changesJSON struct {
	httpwire.InstalledJSON
	shell.Changes
}

// install installs and activates a module as the flags say, and prints the outcome.
func (sh *commands) install(ctx context.Context, c *cli.Context, client *rest.Client, in installation) (kv.PluginInfo, error) {
	if c.IsSet("merge") && !c.IsSet("activate") {
		return kv.PluginInfo{}, shell.Usagef("--merge requires --activate")
	}
	var err error
	if in.config, err = sh.AskedHandlerConfig(c); err != nil {
		return kv.PluginInfo{}, err
	}
	if in.config != nil && !c.IsSet("activate") {
		return kv.PluginInfo{}, shell.Usagef("a handler configuration requires --activate")
	}
	in.changes = shell.NewChanges(c)
	if err := sh.readTables(ctx, c, client, &in); err != nil {
		return kv.PluginInfo{}, err
	}
	info, err := sh.installModule(ctx, client, &in)
	if err != nil {
		return info, fmt.Errorf("install plugin %s: %w", shell.Quoted(in.name), err)
	}
	in.compareModule(info)
	if len(in.tables) == 0 && !in.changes.DryRun {
		if len(in.changes.List) == 0 && !sh.JSON {
			sh.Notef("plugin %s is unchanged", in.name)
		}
		return info, sh.Show(c, httpwire.NewInstalledJSON(info, in.check), func(w *shell.TableWriter) { fillPlugins(w, []kv.PluginInfo{info}) })
	}
	status, _ := client.Status(ctx) // only for a warning
	sh.WarnOfUnseenChanges(status.Members)
	for _, t := range in.tables {
		if err := sh.activateInstalled(c, client, &in, info, t); err != nil {
			return info, fmt.Errorf("activate %s@%d for %s: %w", info.Name, info.Number, shell.Quoted(t.Name), err)
		}
		info.Tables = append(info.Tables, t.Name)
		info.CandidateFor = slices.DeleteFunc(info.CandidateFor, func(name string) bool { return name == t.Name })
	}
	slices.Sort(info.Tables)
	info.Tables = slices.Compact(info.Tables)
	return info, sh.Show(c, changesJSON{httpwire.NewInstalledJSON(info, in.check), in.changes},
		func(w *shell.TableWriter) { in.changes.Fill(w, "plugin "+in.name, "installed") })
}

// readTables refuses a table that cannot have a handler, before anything is installed.
func (sh *commands) readTables(ctx context.Context, c *cli.Context, client *rest.Client, in *installation) error {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(shell.RepeatedValues(c, "activate")))) {
		t, err := client.Table(ctx, name)
		if errors.Is(err, kv.ErrNoTable) && in.changes.DryRun { // the script's creation was a dry run too
			sh.Notef("kvnode: note: table %s does not exist, so an earlier command must create it", shell.Quoted(name))
			t, err = kv.TableInfo{Name: name}, nil
		}
		if err := cmp.Or(err, kinds.Of(t.Options).Refuse(kinds.Handlers, name)); err != nil {
			return shell.TableError("activate a handler for", name, err)
		}
		in.tables = append(in.tables, t)
	}
	return nil
}

func (sh *commands) installModule(ctx context.Context, client *rest.Client, in *installation) (kv.PluginInfo, error) {
	modules, err := client.Plugin(ctx, in.name)
	in.modules = slices.DeleteFunc(modules, func(p kv.PluginInfo) bool { return p.Name != in.name }) // a name can look like a hash
	needsModules := in.changes.DryRun || len(in.tables) > 0
	switch {
	case needsModules && err != nil && !errors.Is(err, kv.ErrNoPlugin):
		return kv.PluginInfo{}, err
	case in.changes.DryRun:
		return sh.predictModule(ctx, client, in)
	}
	return client.InstallPlugin(ctx, in.name, in.module, in.limitsToSend(ctx, client), kvnode.WithCheck(in.check))
}

// predictModule checks a module in this process, and describes it as a node would after installing it.
func (sh *commands) predictModule(ctx context.Context, client *rest.Client, in *installation) (kv.PluginInfo, error) {
	sha := in.sha()
	info, isKnown := in.find(sha)
	isBuiltinName := slices.Contains(kvnode.Builtins(), in.name) && (len(in.modules) == 0 || in.modules[0].Builtin)
	switch {
	case !tablerules.IsName(in.name):
		return info, kv.ErrBadPluginName
	case isBuiltinName && !isKnown:
		return info, kv.ErrBuiltinName
	case !isKnown:
		info = kv.PluginInfo{Name: in.name, SHA256: sha, Number: 1, Size: len(in.module), Tables: []string{}}
		for _, p := range in.modules {
			info.Number = max(info.Number, p.Number+1)
		}
	}
	info.Limits = in.predictLimits(ctx, client)
	host, err := sh.host(false)
	if err != nil {
		return info, err
	}
	checked, err := handlers.Resolver{Host: host}.Check(ctx, in.module, info.Limits)
	info.ThreeWay = info.ThreeWay || checked.ThreeWay
	return info, cmp.Or(err, host.Close(context.WithoutCancel(ctx)))
}

func (in *installation) sha() string {
	sum := sha256.Sum256(in.module)
	return hex.EncodeToString(sum[:])
}

func (in *installation) find(sha string) (_ kv.PluginInfo, ok bool) {
	if i := slices.IndexFunc(in.modules, func(p kv.PluginInfo) bool { return p.SHA256 == sha }); i >= 0 {
		return in.modules[i], true
	}
	return kv.PluginInfo{}, false
}

func (in *installation) compareModule(now kv.PluginInfo) {
	before, isKnown := in.find(now.SHA256)
	var newest kv.PluginInfo
	if len(in.modules) > 0 {
		newest = in.modules[len(in.modules)-1]
	}
	if isHandler := len(now.Tables)+len(now.CandidateFor) > 0; isHandler || !isKnown {
		in.changes.Add("module", describeModule(newest.Name, newest.Number, newest.SHA256), describeModule(now.Name, now.Number, now.SHA256))
	}
	if !isKnown {
		return
	}
	in.changes.Add("limits", compactJSON(before.Limits), compactJSON(now.Limits))
	if len(in.check) > 0 && compactJSON(before.Check) != compactJSON(json.RawMessage(in.check)) {
		in.changes.Add("check", checkOf(before), "a new report")
	}
}

func compactJSON(value any) string {
	text, _ := json.Marshal(value) // it is only compared and shown
	return string(text)
}

func describeModule(name string, number int, sha string) string {
	if name == "" {
		return ""
	}
	return fmt.Sprintf("%s@%d %s", name, number, shell.ShortHash(sha))
}

// activateInstalled makes a module the handler of a table, unless it is already. A needless activation
// would lift the table's quarantines, and resolve its conflicts again.
func (sh *commands) activateInstalled(c *cli.Context, client *rest.Client, in *installation, p kv.PluginInfo, t kv.TableInfo) error {
	active := *cmp.Or(t.Active, &kv.Handler{})
	mode, err := shell.MergeMode(t.Options, cmp.Or(kv.MergeMode(c.String("merge")), in.chosenMode(t)), p.ThreeWay)
	switch err := cmp.Or(err, kinds.CheckHistory(t.Options, mode == kv.MergeThreeWay)); {
	case err != nil && in.changes.DryRun:
		sh.Notef("kvnode: warning: unless an earlier command changes table %s, the activation fails: %s", shell.Quoted(t.Name), err)
	case err != nil:
		return err
	}
	from, to := describeModule(active.Plugin, active.Number, active.SHA256), describeModule(p.Name, p.Number, p.SHA256)
	if active.Disabled {
		from += " (disabled)"
	}
	in.changes.Add("handler of "+t.Name, from, to)
	in.changes.Add("merge of "+t.Name, string(active.Merge), string(mode))
	config := *cmp.Or(in.config, &active.Config)
	in.changes.Add("handler-config of "+t.Name, active.Config, config)
	if isActive := from == to && active.Merge == mode && active.Config == config; isActive || in.changes.DryRun {
		return nil
	}
	if err := sh.ConfirmRisk(c, shell.RiskOfChange(t, kv.TableOptions{}, mode)); err != nil {
		return err
	}
	ctx, cancel := shell.WithTimeout(c.Context, c) // the answer may have taken longer than --timeout
	defer cancel()
	now, err := client.ActivateWith(ctx, t.Name, p.Name+"@"+p.SHA256, kv.Activation{Merge: mode, Config: in.config, Force: c.Bool("force")})
	if err == nil {
		sh.ReportChangedHandler(t, &now)
	}
	return err
}

// chosenMode returns a table's merge mode if someone has chosen it, or "" if it follows from the module.
func (in *installation) chosenMode(t kv.TableInfo) kv.MergeMode {
	if t.Active == nil {
		return ""
	}
	module, isSamePlugin := in.find(t.Active.SHA256)
	if t.Active.Merge == kv.MergeWhole || isSamePlugin && t.Active.Merge != defaultMode(module.ThreeWay) {
		return t.Active.Merge
	}
	return ""
}
