package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/kvnode/kvnode"
)

// demoPoll is the polling interval.
const demoPoll = 20 * time.Millisecond

// put writes a cart on a node and prints the write.
func (d *demo) put(ctx context.Context, node, key, value string, opts ...kvnode.WriteOption) error {
	if _, err := d.lab.Node(node).Put(ctx, demoTable, []kvnode.KV{{Key: key, Value: []byte(value)}}, opts...); err != nil {
		return fmt.Errorf("put at %s: %w", node, err)
	}
	d.printf("  %s %s %s %s", d.dim("put at"), node, key, d.bold(value))
	return nil
}

func (d *demo) cart(ctx context.Context, node string) (string, error) {
	e, err := d.lab.Node(node).Get(ctx, demoTable, demoKey)
	if err != nil {
		return "", fmt.Errorf("get at %s: %w", node, err)
	}
	return string(e.Value), nil
}

// awaitValue waits until each of the nodes reads the wanted value, and prints that. On failure, the
// error says what a node reads instead.
func (d *demo) awaitValue(ctx context.Context, nodes []string, table, key, want string) error {
	for _, node := range nodes {
		var last kvnode.Entry
		err := poll(ctx, func() (_ bool, err error) {
			last, err = d.lab.Node(node).Get(ctx, table, key)
			if errors.Is(err, kvnode.ErrNotFound) || errors.Is(err, kvnode.ErrNoTable) {
				return false, nil
			}
			return shown(last) == want, err
		})
		if err != nil {
			return fmt.Errorf("%s should read %s, but reads %s: %w", node, want, shown(last), err)
		}
		d.confirm("%s reads %s %s: %s", node, table, key, want)
	}
	return nil
}

// shown returns the number of a counter, and the text of any other value.
func shown(e kvnode.Entry) string {
	if n, err := e.Number(); err == nil && e.Exists() {
		return strconv.FormatInt(n, 10)
	}
	return string(e.Value)
}

// poll calls ask until it returns true or an error.
func poll(ctx context.Context, ask func() (bool, error)) error {
	tick := time.NewTicker(demoPoll)
	defer tick.Stop()
	for {
		yes, err := ask()
		if yes || err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("timed out: %w", ctx.Err())
		}
	}
}

// conflict finds the journal's newest entry for a key.
func (d *demo) conflict(ctx context.Context, node, key string) (kvnode.Conflict, error) {
	entries, err := d.lab.Node(node).Conflicts(ctx)
	if err != nil {
		return kvnode.Conflict{}, fmt.Errorf("journal of %s: %w", node, err)
	}
	for _, entry := range entries {
		if entry.Key == key {
			return entry, nil
		}
	}
	return kvnode.Conflict{}, fmt.Errorf("the journal of %s has no conflict on %s", node, key)
}

func (d *demo) showConflict(entry kvnode.Conflict) {
	d.printf("  conflict %s on %s", d.bold(entry.ID), d.bold(entry.Key))
	for i, v := range entry.Versions {
		d.printf("    %s %s %s", d.dim("version "+strconv.Itoa(i+1)), d.dim(v.Time.Format("15:04:05.000")), v.Value)
	}
	if entry.State == kvnode.Resolved {
		d.printf("    %s %s", d.green("merged into"), d.bold(string(entry.Value)))
		return
	}
	d.printf("    %s, because the handler crashed", d.red(string(entry.State)))
}

// writeConcurrently creates a conflict without a network split: two clients write based on the same
// read.
func (d *demo) writeConcurrently(ctx context.Context) error {
	if err := d.put(ctx, "ada", demoPoison, `{"lines":[]}`); err != nil {
		return err
	}
	seen, err := d.lab.Node("ada").Get(ctx, demoTable, demoPoison)
	if err != nil {
		return fmt.Errorf("read before writing: %w", err)
	}
	if err := d.put(ctx, "ada", demoPoison, `{"lines":[{"sku":"fig","qty":1}]}`, kvnode.WithContext(seen.Context)); err != nil {
		return err
	}
	return d.put(ctx, "cyd", demoPoison, `{"lines":[{"sku":"kiwi","qty":5}]}`, kvnode.WithContext(seen.Context))
}

// awaitRestarted waits until a node runs as its next incarnation.
func (d *demo) awaitRestarted(ctx context.Context, node string) error {
	return poll(ctx, func() (bool, error) {
		s, err := d.lab.Node(node).Status(ctx)
		if errors.Is(err, kvnode.ErrClosed) {
			return false, nil
		}
		return err == nil && s.Restarts == 1 && s.Ready, err
	})
}

func (d *demo) checkRestarts(ctx context.Context, restarted string) error {
	for _, name := range demoNames() {
		s, err := d.lab.Node(name).Status(ctx)
		if err != nil {
			return fmt.Errorf("status of %s: %w", name, err)
		}
		want, claim := 0, "kept running"
		if name == restarted {
			want, claim = 1, "restarted once"
		}
		if err := d.check(s.Restarts == want, "%s %s", name, claim); err != nil {
			return err
		}
	}
	return nil
}

// checkNothingLost checks that every node has both versions of the quarantined cart, as well as the
// earlier cart.
func (d *demo) checkNothingLost(ctx context.Context) error {
	for _, name := range demoNames() {
		e, err := d.lab.Node(name).Get(ctx, demoTable, demoPoison)
		if err != nil {
			return fmt.Errorf("read the quarantined cart at %s: %w", name, err)
		}
		ok := e.State == kvnode.Quarantined && len(e.Siblings) == 2
		if err := d.check(ok, "%s still has both versions of %s", name, demoPoison); err != nil {
			return err
		}
		if _, err := d.cart(ctx, name); err != nil {
			return err
		}
	}
	entry, err := d.conflict(ctx, "ada", demoPoison)
	if err != nil {
		return err
	}
	d.showConflict(entry)
	return nil
}

func (d *demo) checkRestartCount(context.Context) error {
	return d.check(d.events.count(kvnode.EventRestart) == 1, "the crash caused exactly one restart in the cluster")
}

// demoEvents collects what the nodes report. Safe for concurrent use.
type demoEvents struct {
	mu  sync.Mutex
	all []demoEvent
}

type demoEvent struct {
	node string
	kvnode.Event
}

func newDemoEvents() *demoEvents { return &demoEvents{} }

func (d *demoEvents) add(node string, e kvnode.Event) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all = append(d.all, demoEvent{node, e})
}

func (d *demoEvents) find(kind kvnode.EventKind, key string) (demoEvent, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range d.all {
		if e.Kind == kind && e.Key == key {
			return e, true
		}
	}
	return demoEvent{}, false
}

func (d *demoEvents) count(kind kvnode.EventKind) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := 0
	for _, e := range d.all {
		if e.Kind == kind {
			n++
		}
	}
	return n
}

// await waits for the first event of a kind about a key.
func (d *demoEvents) await(ctx context.Context, kind kvnode.EventKind, key string) (demoEvent, error) {
	var found demoEvent
	err := poll(ctx, func() (bool, error) {
		e, ok := d.find(kind, key)
		found = e
		return ok, nil
	})
	return found, err
}

// narrator prints the demo, in color on a terminal, and counts the claims that it has checked.
type narrator struct {
	out    io.Writer
	color  bool
	checks int
	began  time.Time
}

func newNarrator(out io.Writer) *narrator {
	f, ok := out.(*os.File)
	_, plain := os.LookupEnv("NO_COLOR")
	return &narrator{out: out, began: time.Now(), color: ok && !plain && term.IsTerminal(int(f.Fd()))}
}

func (n *narrator) title(text string) { n.printf("\n%s", n.bold(text)) }

// step prints the heading of a step, with the elapsed time.
func (n *narrator) step(number, text string) {
	n.printf("\n%s %s %s", n.paint("36;1", number+"."), n.bold(text), n.dim(fmt.Sprintf("(%.1f s since the start)", n.elapsed().Seconds())))
}

func (n *narrator) elapsed() time.Duration { return time.Since(n.began) }

func (n *narrator) printf(format string, args ...any) {
	_, _ = fmt.Fprintf(n.out, format+"\n", args...) // a closed pipe shows in the exit code
}

// check prints a claim, and returns an error if it is false.
func (n *narrator) check(ok bool, format string, args ...any) error {
	if !ok {
		text := fmt.Sprintf(format, args...)
		n.printf("  %s %s", n.red("✗"), text)
		return fmt.Errorf("this claim is false: %s", text)
	}
	n.confirm(format, args...)
	return nil
}

// confirm prints a claim that the caller has checked.
func (n *narrator) confirm(format string, args ...any) {
	n.checks++
	n.printf("  %s %s", n.green("✓"), fmt.Sprintf(format, args...))
}

func (n *narrator) bold(text string) string { return n.paint("1", text) }

func (n *narrator) dim(text string) string { return n.paint("2", text) }

func (n *narrator) green(text string) string { return n.paint("32", text) }

func (n *narrator) red(text string) string { return n.paint("31", text) }

func (n *narrator) paint(code, text string) string {
	if !n.color {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}
