package plugin

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	// logRetryInterval is the delay before reconnecting to an interrupted log stream.
	logRetryInterval = 250 * time.Millisecond
	// maxPrinted is how many lines are remembered to suppress duplicates. It is more than a node
	// keeps.
	maxPrinted = 4000
)

func (sh *commands) pluginLogs(c *cli.Context) error {
	args, err := shell.Operands(c, "[PLUGIN]")
	if err != nil {
		return err
	}
	p := &logPrinter{sh: sh, c: c, plugin: args[0]}
	if !c.Bool("follow") {
		return sh.Request(c, p.printAll)
	}
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		err := p.follow(ctx, client)
		if errors.Is(ctx.Err(), context.Canceled) {
			err = nil // an interrupt is the normal way to stop
		}
		return err
	})
}

// logPrinter prints a node's handler log without duplicates.
type logPrinter struct {
	sh     *commands
	c      *cli.Context
	plugin string
	// printed has the latest lines, oldest first. After a reconnect the node may resend them, so
	// the map again says how often each line is still to be skipped.
	printed []kv.LogLine
	again   map[kv.LogLine]int
}

// printAll prints the lines that the node has now.
func (p *logPrinter) printAll(ctx context.Context, client *rest.Client) error {
	lines, err := client.HandlerLog(ctx, p.plugin, false)
	if err == nil {
		err = p.print(lines)
	}
	if err == nil {
		p.sh.NoteIfEmpty(p.c, len(p.printed), "no plugin on this node has printed anything or trapped")
	}
	return wrapLogError(err)
}

// follow prints existing and new lines until ctx is done, and reconnects when the node restarts.
// The log survives a restart within the process, so old lines may be sent again.
func (p *logPrinter) follow(ctx context.Context, client *rest.Client) error {
	lines, err := client.HandlerLog(ctx, p.plugin, true)
	for err == nil {
		err = p.print(lines)
		if code := rest.ProblemOf(err).Code; err != nil && isTransient(code) {
			p.sh.Notef("kvnode: the log stream was interrupted (%s); it resumes when the node responds again, or press Ctrl-C to stop", code)
			lines, err = p.resume(ctx, client)
		}
	}
	return wrapLogError(err)
}

// resume reconnects until it succeeds or gets a permanent error.
func (p *logPrinter) resume(ctx context.Context, client *rest.Client) (iter.Seq2[kv.LogLine, error], error) {
	p.again = map[kv.LogLine]int{}
	for _, line := range p.printed {
		p.again[line]++
	}
	for {
		if !wait.Sleep(ctx, logRetryInterval) {
			return nil, ctx.Err()
		}
		lines, err := client.HandlerLog(ctx, p.plugin, true)
		if err == nil || !isTransient(rest.ProblemOf(err).Code) {
			return lines, err
		}
	}
}

// isTransient reports whether an error code is expected while a node restarts.
func isTransient(code string) bool {
	return slices.Contains([]string{"closed", "not_ready", "unreachable", "overloaded", "peer_failed"}, code)
}

func (p *logPrinter) print(lines iter.Seq2[kv.LogLine, error]) error {
	for line, err := range lines {
		switch {
		case err != nil && rest.ProblemOf(err).Code == "overloaded":
			p.sh.Notef("kvnode: %s", err.Error())
			continue
		case err != nil:
			return err
		case p.again[line] > 0:
			p.again[line]--
			continue
		}
		if err := p.sh.showLogLine(p.c, line); err != nil {
			return err
		}
		if p.printed = append(p.printed, line); len(p.printed) > maxPrinted {
			p.printed = slices.Delete(p.printed, 0, maxPrinted/10)
		}
	}
	return nil
}

func wrapLogError(err error) error {
	if err != nil {
		return fmt.Errorf("read the plugin log: %w", err)
	}
	return nil
}

// atNode describes where a handler ran, if that is known.
func atNode(name string) string {
	if name == "" {
		return ""
	}
	return ", at node " + shell.Cell(name)
}

func (sh *commands) showLogLine(c *cli.Context, line kv.LogLine) error {
	if c.String("output") == "json" {
		return sh.ShowLine(httpwire.NewLogLineJSON(line))
	}
	text := fmt.Sprintf("%s %s %-5s %s", line.Time.Format(time.RFC3339Nano), shell.ShortHash(line.SHA256), line.Level, line.Text)
	if line.Table != "" {
		text += fmt.Sprintf(" (table %s, key %s%s)", line.Table, shell.Cell(line.Key), atNode(line.Node))
	}
	_, err := fmt.Fprintln(sh.Stdout, shell.Indented(text))
	return shell.WrapOutputError(err)
}
