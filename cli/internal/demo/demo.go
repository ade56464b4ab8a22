// Package demo implements 'kvnode demo', a narrated tour of a three-node cluster that runs in this
// process and checks each claim that it prints. With --console, the visitor leads the tour in a browser,
// and --app serves an example application.
package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/plugins/examples"
)

// demoTimeout bounds the whole demonstration.
const demoTimeout = 60 * time.Second

// Command returns the demo command.
func Command() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name:      "demo",
		Usage:     "watch three nodes handle a network split, a conflict and a failing handler",
		ArgsUsage: " ",
		Description: "Starts three nodes in this process, connects them over TCP on this machine, and checks every claim that it prints. " +
			"With --console, the nodes keep running, and you cut and heal the network yourself in the web console. With --app, you edit a " +
			"shared board in two windows of your browser. It leaves nothing behind.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "app", Usage: "serve a shared board that works offline, with development logins, until Ctrl-C"},
			&cli.BoolFlag{Name: "console", Usage: "keep the nodes running until Ctrl-C, and print the address of their web console"},
			&cli.BoolFlag{Name: "redis", Usage: "show two Redis clients that count and fill a cart across a network split"},
			&cli.BoolFlag{Name: "sites", Usage: "show two regions that are joined by a slow link, get cut off from each other, and survive the loss of one"},
			&cli.BoolFlag{Name: "offline", Usage: "show two shops that sell without a network, and the exact stock afterwards"},
			&cli.IntFlag{Name: "port", Usage: "loopback `PORT` for --app or --console", DefaultText: "a free port"},
		},
		Action: run,
	}, "kvnode demo", "kvnode demo --app")
}

func run(c *cli.Context) error {
	if err := checkFlags(c); err != nil {
		return err
	}
	switch {
	case c.Bool("app"):
		return runOnPort(c.Context, c.App.Writer, c.Int("port"), runApp)
	case c.Bool("console"):
		return runOnPort(c.Context, c.App.Writer, c.Int("port"), runConsole)
	case c.IsSet("port"):
		return shell.Usagef("--port needs --console or --app")
	}
	ctx, cancel := context.WithTimeout(c.Context, demoTimeout)
	defer cancel()
	switch {
	case c.Bool("redis"):
		return runRedisDemo(ctx, c.App.Writer)
	case c.Bool("sites"):
		return runSitesDemo(ctx, c.App.Writer)
	case c.Bool("offline"):
		return runOfflineDemo(ctx, c.App.Writer)
	}
	return runDemo(ctx, c.App.Writer)
}

func checkFlags(c *cli.Context) error {
	hasAny := func(flags ...string) bool { return slices.ContainsFunc(flags, c.Bool) }
	switch {
	case c.Args().Present():
		return cli.Exit("demo takes no arguments", 2)
	case c.Bool("app") && hasAny("console", "offline", "redis", "sites"):
		return shell.Usagef("--app is a demo of its own: leave out --console, --offline, --redis and --sites")
	case c.Bool("offline") && hasAny("console", "redis", "sites"):
		return shell.Usagef("--offline is a demo of its own: leave out --console, --redis and --sites")
	case c.Bool("sites") && hasAny("console", "redis"):
		return shell.Usagef("--sites is a demo of its own: leave out --console and --redis")
	case c.Bool("console") && c.Bool("redis"):
		return shell.Usagef("leave out --redis: with --console, the nodes serve your own Redis clients")
	}
	return nil
}

// demoNames returns the names of the nodes.
func demoNames() []string { return []string{"ada", "bob", "cyd"} }

const (
	demoTable = "carts"
	demoKey   = "cart:42"
	// demoPoison is the key on which the trapping handler traps.
	demoPoison = "poison"
)

// demo is the state of one run.
type demo struct {
	*narrator
	lab    *kvnode.Lab
	events *demoEvents
}

// runDemo runs all steps, and stops at the first claim that is false.
func runDemo(ctx context.Context, out io.Writer) (err error) {
	d := &demo{narrator: newNarrator(out), events: newDemoEvents()}
	d.title("kvnode: you decide how conflicts are resolved")
	d.printf("Three nodes start in this process, and connect to each other over TCP on this machine.")
	d.lab, err = kvnode.OpenLab(ctx, demoNames(), func(c *kvnode.Config) {
		name := c.Name
		c.Events = func(e kvnode.Event) { d.events.add(name, e) }
	})
	if err != nil {
		return fmt.Errorf("start the cluster: %w", err)
	}
	defer func() { err = errors.Join(err, d.lab.Close(context.WithoutCancel(ctx))) }()
	return d.runSteps(ctx, d.write, d.split, d.heal, d.agree, d.trap, d.recover)
}

func (d *demo) runSteps(ctx context.Context, steps ...func(context.Context) error) error {
	for _, act := range steps {
		if err := act(ctx); err != nil {
			return err
		}
	}
	d.title(fmt.Sprintf("Done: %d claims checked in %.1f s.", d.checks, d.elapsed().Seconds()))
	return nil
}

func (d *demo) write(ctx context.Context) error {
	d.step("1", "A table, a handler, a first cart")
	ada := d.lab.Node("ada")
	if _, err := ada.CreateTable(ctx, demoTable, kvnode.TableOptions{}); err != nil {
		return fmt.Errorf("create table: %w", err)
	}
	plugin, err := ada.InstallPlugin(ctx, demoTable, examples.Cart(), kvnode.Limits{})
	if err != nil {
		return fmt.Errorf("install handler: %w", err)
	}
	d.printf("Table %s exists on all nodes. Its conflict handler %s is a plugin, written in Go, that merges two carts.",
		d.bold(demoTable), d.bold(plugin.Name+"@"+plugin.SHA256[:8]))
	if err := d.put(ctx, "ada", demoKey, `{"lines":[{"sku":"apple","qty":1}]}`); err != nil {
		return err
	}
	for _, name := range demoNames() {
		value, err := d.cart(ctx, name)
		if err != nil {
			return err
		}
		if err := d.check(value == `{"lines":[{"sku":"apple","qty":1}]}`, "%s reads the cart: %s", name, value); err != nil {
			return err
		}
	}
	return nil
}

func (d *demo) cut(ctx context.Context) error {
	d.step("2", "The network splits; both sides keep writing")
	d.lab.Cut([]string{"ada"}, []string{"bob", "cyd"})
	if err := awaitCut(ctx, d.lab); err != nil {
		return err
	}
	d.printf("The network is cut: ada is alone, while bob and cyd can still reach each other.")
	return nil
}

func (d *demo) split(ctx context.Context) error {
	if err := d.cut(ctx); err != nil {
		return err
	}
	if err := d.put(ctx, "ada", demoKey, `{"lines":[{"sku":"apple","qty":3}]}`); err != nil {
		return err
	}
	if err := d.put(ctx, "bob", demoKey, `{"lines":[{"sku":"apple","qty":1},{"sku":"pear","qty":2}]}`); err != nil {
		return err
	}
	cyd, err := d.cart(ctx, "cyd")
	if err != nil {
		return err
	}
	ada, err := d.cart(ctx, "ada")
	if err != nil {
		return err
	}
	return d.check(ada != cyd, "the two sides disagree: ada has %s, cyd has %s", ada, cyd)
}

func (d *demo) heal(ctx context.Context) error {
	d.step("3", "The network heals; the two carts are merged")
	d.lab.Heal()
	if err := d.lab.AwaitWhole(ctx); err != nil {
		return err
	}
	d.printf("All nodes are connected again. Each side changed the cart without seeing the other's change. That is a conflict, so " +
		"one node runs the handler.")
	resolved, err := d.events.await(ctx, kvnode.EventResolved, demoKey)
	if err != nil {
		return fmt.Errorf("wait for the merging node: %w", err)
	}
	entry, err := d.conflict(ctx, resolved.node, demoKey)
	if err != nil {
		return err
	}
	d.showConflict(entry)
	return d.check(entry.State == kvnode.Resolved && len(entry.Versions) == 2, "%s ran the handler, which merged the two versions", resolved.node)
}

func (d *demo) agree(ctx context.Context) error {
	d.step("4", "All three nodes agree")
	const want = `{"lines":[{"sku":"apple","qty":3},{"sku":"pear","qty":2}]}`
	return d.awaitValue(ctx, demoNames(), demoTable, demoKey, want)
}

func (d *demo) trap(ctx context.Context) error {
	d.step("5", "A handler that crashes")
	bob := d.lab.Node("bob")
	bad, err := bob.InstallPlugin(ctx, "faulty", examples.Trap(), kvnode.Limits{})
	if err != nil {
		return fmt.Errorf("install the trapping handler: %w", err)
	}
	if _, err := bob.Activate(ctx, demoTable, bad.SHA256); err != nil {
		return fmt.Errorf("activate the trapping handler: %w", err)
	}
	d.printf("%s is now the handler. It has a bug, and traps (crashes) on the key %s. "+
		"That cart starts empty, and then two clients change it at the same time.",
		d.bold("faulty@"+bad.SHA256[:8]), d.bold(demoPoison))
	if err := d.writeConcurrently(ctx); err != nil {
		return err
	}
	restart, err := d.events.await(ctx, kvnode.EventRestart, demoPoison)
	if err != nil {
		return fmt.Errorf("wait for the restart: %w", err)
	}
	d.printf("The handler crashed on %s. That node restarts, and quarantines the conflict so that no node runs this handler on it again.", d.bold(restart.node))
	if err := d.awaitRestarted(ctx, restart.node); err != nil {
		return err
	}
	if err := d.lab.AwaitWhole(ctx); err != nil {
		return err
	}
	if err := d.checkRestarts(ctx, restart.node); err != nil {
		return err
	}
	return d.checkNothingLost(ctx)
}

func (d *demo) recover(ctx context.Context) error {
	d.step("6", "Back to the working handler")
	// A change of the merge mode needs all members, and on a busy machine one can be absent for a moment.
	var lastErr error
	timeout := poll(ctx, func() (bool, error) {
		_, lastErr = d.lab.Node("cyd").Activate(ctx, demoTable, demoTable)
		return !errors.Is(lastErr, kvnode.ErrNoQuorum), nil
	})
	if err := cmp.Or(lastErr, timeout); err != nil {
		return fmt.Errorf("activate the working handler: %w", err)
	}
	const want = `{"lines":[{"sku":"fig","qty":1},{"sku":"kiwi","qty":5}]}`
	if err := d.awaitValue(ctx, demoNames(), demoTable, demoPoison, want); err != nil {
		return err
	}
	return d.checkRestartCount(ctx)
}
