package bench

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// Limits of the benchmark. Every node stores the whole table in addition to the users' data.
const (
	maxBenchRate        = 1_000_000
	maxBenchKeys        = 1_000_000
	maxBenchBytes       = 256 << 20
	maxBenchConnections = 256 // as many as a rest.Client keeps open
)

func (sh *commands) benchCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "bench", Usage: "generate load on a cluster and measure latency",
		Description: "Gets and puts are scheduled at a fixed rate, however slowly the cluster responds. Latency " +
			"is measured from the time a request was scheduled, and service time from the time it was sent.\n\n" +
			"The benchmark creates an eventual table named bench-RANDOM and drops it afterwards, even after Ctrl-C. " +
			"The load affects other clients.",
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "rate", Value: 1000, Usage: "`NUMBER` of requests per second"},
			&cli.DurationFlag{Name: "time", Value: 10 * time.Second, Usage: "`DURATION` of the run"},
			&cli.IntFlag{Name: "reads", Value: 50, Usage: "`PERCENT` of requests that are gets; the rest are puts"},
			&cli.IntFlag{Name: "keys", Value: 1000, Usage: "`NUMBER` of keys; they are written first, then chosen at random"},
			&cli.IntFlag{Name: "value-bytes", Value: 100, Usage: "size of each value in `BYTES`"},
			&cli.IntFlag{Name: "connections", Value: 64, Usage: "maximum `NUMBER` of concurrent requests"},
			&cli.StringFlag{Name: "ack", Value: string(kv.AckAll), Usage: "acknowledgement `LEVEL` of puts: " + shell.AckLevels},
			&cli.StringFlag{Name: "storage", Usage: "`STORAGE` of the table: memory or disk", DefaultText: "the node's --storage"},
		},
		Action: sh.bench,
	}, "kvnode bench --rate 200 --time 1s", "kvnode bench --reads 95 --ack local --time 200ms --output json")
}

// benchJSON is the JSON output: the parameters of the run and its results.
type benchJSON struct {
	benchPlan
	benchStats

	Keys       int         `json:"keys"`
	ValueBytes int         `json:"value_bytes"`
	Ack        kv.AckLevel `json:"ack"`
	Storage    kv.Storage  `json:"storage"`
}

func (sh *commands) bench(c *cli.Context) error {
	if err := checkBench(c); err != nil {
		return err
	}
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		ctx, stop := untilHangup(ctx)
		defer stop()
		table := newBenchTable(c, client)
		if err := table.checkDrop(ctx); err != nil {
			return err
		}
		if err := table.create(ctx); err != nil {
			return err
		}
		sh.Notef("using table %s, which will be dropped afterwards", table.name)
		stats, err := sh.loadTable(ctx, table, benchPlanOf(c))
		if ctx.Err() != nil {
			sh.Notef("dropping the table, which takes at most %s", benchDropTime)
		}
		// Drop the table before printing, because writing to a closed pipe kills the process.
		dropErr := table.drop(ctx)
		if err == nil {
			err = sh.showBench(c, benchJSON{benchPlanOf(c), stats, table.keys, table.valueBytes, table.options.Ack, shell.StorageOf(table.options)})
		}
		return errors.Join(err, dropErr)
	})
}

// untilHangup returns a context that is cancelled by SIGHUP, unless that signal is ignored, as
// under nohup.
func untilHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

func checkBench(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	for _, flag := range []struct {
		name        string
		least, most int
	}{
		{"rate", 1, maxBenchRate},
		{"reads", 0, 100},
		{"keys", 1, maxBenchKeys},
		{"value-bytes", 1, kv.MaxValueBytes},
		{"connections", 1, maxBenchConnections},
	} {
		if n := c.Int(flag.name); n < flag.least || n > flag.most {
			return shell.Usagef("--%s must be between %d and %d, not %d", flag.name, flag.least, flag.most, n)
		}
	}
	if c.Duration("time") <= 0 {
		return shell.Usagef("--time %s: use a positive duration, such as 10s", c.Duration("time"))
	}
	if c.Int("value-bytes") > maxBenchBytes/c.Int("keys") {
		return shell.Usagef("%d values of %d bytes would take more than %d MiB on every node: use fewer --keys",
			c.Int("keys"), c.Int("value-bytes"), maxBenchBytes>>20)
	}
	return nil
}

func benchPlanOf(c *cli.Context) benchPlan {
	return benchPlan{Rate: c.Int("rate"), Time: c.Duration("time"), Reads: c.Int("reads"), Connections: c.Int("connections")}
}

func (sh *commands) loadTable(ctx context.Context, table *benchTable, plan benchPlan) (benchStats, error) {
	p := sh.NewProgress("bench")
	defer p.Stop()
	if err := table.fill(ctx, p); err != nil {
		return benchStats{}, fmt.Errorf("write the keys: %w", err)
	}
	table.connect(ctx, plan.Connections)
	return plan.run(ctx, table.request, func(f benchStats) { p.Update(f.Elapsed.Seconds()/plan.Time.Seconds(), plan.progress(f)) }), nil
}

// progress formats the running totals. The number of waiting requests makes a stall visible while
// it lasts.
func (p benchPlan) progress(f benchStats) string {
	due := int64(min(f.Elapsed, p.Time).Seconds() * float64(p.Rate))
	return fmt.Sprintf("%s: %d done, %d waiting, %d failed, p99 so far %s",
		f.Elapsed.Round(time.Second), f.All.Requests, max(0, due-f.All.Requests), f.All.Failed, shell.Rounded(f.All.Latency.P99))
}

// showBench prints the results, and returns an error if any request failed.
func (sh *commands) showBench(c *cli.Context, b benchJSON) error {
	if err := sh.Show(c, b, b.fill); err != nil {
		return err
	}
	sh.Notef("%.0f successful requests per second (target %d) over %s; ack %s, storage %s", b.PerSecond, b.Rate, shell.Rounded(b.Elapsed), b.Ack, kinds.StorageName(b.Storage))
	switch {
	case b.Interrupted:
		sh.Notef("interrupted: the results cover the requests scheduled up to that point")
	case b.All.Missed > 0:
		sh.Notef("the target rate was not reached, so the true latency is higher than shown: lower --rate or raise --connections")
	}
	if b.firstError != nil {
		return fmt.Errorf("%d of %d requests failed, the first with: %w", b.All.Failed, b.All.Requests, b.firstError)
	}
	return nil
}

func (f benchStats) fill(w *shell.TableWriter) {
	w.Row("KIND", "TIME", "REQUESTS", "FAILED", "MISSED", "P50", "P90", "P99", "P99.9", "MAX")
	rows := func(kind string, r requestStats) {
		if r.Requests > 0 {
			w.Row(append([]any{kind, "latency", r.Requests, r.Failed, r.Missed}, r.Latency.cells()...)...)
			w.Row(append([]any{kind, "service", r.Requests - r.Missed, r.Failed, "-"}, r.Service.cells()...)...)
		}
	}
	rows("get", f.Get)
	rows("put", f.Put)
	if f.Get.Requests > 0 && f.Put.Requests > 0 {
		rows("all", f.All)
	}
}

func (p percentiles) cells() []any {
	return []any{shell.Rounded(p.P50), shell.Rounded(p.P90), shell.Rounded(p.P99), shell.Rounded(p.P999), shell.Rounded(p.Max)}
}
