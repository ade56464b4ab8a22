package table

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/units"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// noLimit is how the command line spells kv.NoShardLimit.
const noLimit = "none"

// shardFlags returns the flags of a shard policy. 'table alter' accepts the separator only so that the
// node can explain the refusal.
func shardFlags(isAlter bool) []cli.Flag {
	flag := func(name, byDefault, usage string) *cli.StringFlag {
		if isAlter {
			byDefault = unchanged
		}
		return &cli.StringFlag{Name: name, Usage: usage, DefaultText: byDefault}
	}
	separator := flag("key-group-separator", "each key is a group",
		"keys that are equal up to their first `CHARACTER` form a key group, which stays in one shard and can have transactions")
	separator.Hidden = isAlter
	return []cli.Flag{
		flag("shards", "not sharded", "spread a strong table over `MIN..MAX` shards, such as 1..16; it starts with one shard, and shards "+
			"are never merged to fewer than MIN"),
		separator,
		flag("shard-keys", noLimit, "`NUMBER` of keys above which a shard splits, or none"),
		flag("shard-bytes", "256MiB", "`SIZE` above which a shard splits, or none"),
		flag("shard-load", noLimit, "`NUMBER` of reads and writes per second above which a shard splits, or none"),
	}
}

// shardPolicy returns the policy set by flags. It refuses empty and zero values, which the node would
// take for not given.
func shardPolicy(c *cli.Context) (kv.ShardPolicy, error) {
	p := kv.ShardPolicy{Separator: c.String("key-group-separator")}
	if c.IsSet("key-group-separator") && (len(p.Separator) != 1 || p.Separator[0] >= utf8.RuneSelf) {
		return p, shell.Usagef("--key-group-separator must be one ASCII character, such as /, not %s", shell.Quoted(p.Separator))
	}
	parseCount := func(text string) (int64, error) { return strconv.ParseInt(text, 10, 64) }
	var rangeErr, keysErr, bytesErr, loadErr error
	p.Min, p.Max, rangeErr = shardRange(c)
	p.Keys, keysErr = shardLimit(c, "shard-keys", "a positive number", parseCount)
	p.Bytes, bytesErr = shardLimit(c, "shard-bytes", "a size such as 64MiB", units.ParseBytes)
	p.Load, loadErr = shardLimit(c, "shard-load", "a positive number", parseCount)
	return p, cmp.Or(rangeErr, keysErr, bytesErr, loadErr)
}

func shardRange(c *cli.Context) (least, most int, _ error) {
	if !c.IsSet("shards") {
		return 0, 0, nil
	}
	lower, upper, _ := strings.Cut(c.String("shards"), "..")
	least, lowerErr := strconv.Atoi(lower)
	most, upperErr := strconv.Atoi(upper)
	if lowerErr != nil || upperErr != nil || least < 1 || most < least || most > kv.MaxShards {
		return 0, 0, shell.Usagef("--shards must be a range within 1..%d, such as 1..16, not %s", kv.MaxShards, shell.Quoted(c.String("shards")))
	}
	return least, most, nil
}

func shardLimit(c *cli.Context, flag, wanted string, parse func(string) (int64, error)) (int64, error) {
	switch limit, err := parse(c.String(flag)); {
	case !c.IsSet(flag):
		return 0, nil
	case c.String(flag) == noLimit:
		return kv.NoShardLimit, nil
	case err != nil || limit < 1:
		return 0, shell.Usagef("--%s must be %s, or %s, not %s", flag, wanted, noLimit, shell.Quoted(c.String(flag)))
	default:
		return limit, nil
	}
}

// fillShardPolicy writes the rows of 'table info' for a sharded table.
func fillShardPolicy(w *shell.TableWriter, p kv.ShardPolicy) {
	for _, row := range shardRows(p) {
		w.Row(row.flag, shell.Cell(row.value))
	}
}

type shardRow struct{ flag, value string }

func shardRows(p kv.ShardPolicy) []shardRow {
	limit := func(n int64) string {
		if n <= 0 {
			return noLimit
		}
		return strconv.FormatInt(n, 10)
	}
	rows := []shardRow{{"shards", fmt.Sprintf("%d..%d", p.Min, p.Max)}}
	if p.Separator != "" {
		rows = append(rows, shardRow{"key-group-separator", p.Separator})
	}
	return append(rows, shardRow{"shard-keys", limit(p.Keys)}, shardRow{"shard-bytes", limit(p.Bytes)}, shardRow{"shard-load", limit(p.Load)})
}

func (sh *commands) shardsCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "shards", Usage: "list, split or merge the shards of a sharded table", ArgsUsage: "TABLE | TABLE split KEY | TABLE merge KEY",
		Description: "A shard has the keys from FROM up to, but not including, TO. LOAD is its reads and writes per second, " +
			"averaged over a minute. " + shell.JSONArray + "\n\n" +
			"'split' starts a new shard at the beginning of KEY's key group. 'merge' joins KEY's shard to the shard before it. Both " +
			"wait for up to a minute, or for --timeout; after that the work continues in the cluster. The cluster may later undo " +
			"either one, when it splits and merges shards according to the table's limits.",
		Action: sh.shards,
	}, "kvnode table shards orders", "kvnode table shards orders split m/")
}

func (sh *commands) shards(c *cli.Context) error {
	switch action := c.Args().Get(1); {
	case action == "split":
		return sh.handOver(c, action, (*rest.Client).SplitShard)
	case action == "merge":
		return sh.handOver(c, action, (*rest.Client).MergeShard)
	case c.NArg() > 1:
		return shell.Usagef("unexpected argument %s: the usage is '%s %s'", shell.Quoted(action), c.Command.HelpName, c.Command.ArgsUsage)
	}
	args, err := shell.Operands(c, "TABLE")
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error { return sh.showShards(ctx, c, client, args[0]) })
}

// handOver splits or merges a shard, and shows the result.
func (sh *commands) handOver(c *cli.Context, action string, verb func(*rest.Client, context.Context, string, string) error) error {
	args, err := shell.Operands(c, "TABLE "+action+" KEY")
	if err != nil {
		return err
	}
	return sh.Transfer(c, func(ctx context.Context, client *rest.Client) error {
		if err := verb(client, ctx, args[0], args[2]); err != nil {
			return shell.TableError(action+" a shard of", args[0], err)
		}
		if err := sh.showShards(ctx, c, client, args[0]); err != nil {
			return fmt.Errorf("the %s is done, but: %w", action, err)
		}
		return nil
	})
}

func (sh *commands) showShards(ctx context.Context, c *cli.Context, client *rest.Client, table string) error {
	shards, err := client.Shards(ctx, table)
	if err != nil {
		return shell.TableError("list the shards of", table, err)
	}
	return sh.Show(c, httpwire.NewShardsJSON(shards).Shards, func(w *shell.TableWriter) {
		w.Row("SHARD", "FROM", "TO", "KEYS", "BYTES", "LOAD", "LEADER", "COPIES", "STATE")
		for _, s := range shards {
			leader, copies := describeCopies(s.Copies)
			state := cmp.Or(strings.Trim(s.Problem+"; "+s.Activity, "; "), "ok")
			if s.ID == "" { // no copy is connected, so its size is not known
				w.Row("-", shell.BoundCell(s.From), shell.BoundCell(s.To), "-", "-", "-", leader, copies, shell.Printable(state))
				continue
			}
			w.Row(s.ID, shell.BoundCell(s.From), shell.BoundCell(s.To), s.Keys, s.Bytes, s.Load, leader, copies, shell.Printable(state))
		}
	})
}

func describeCopies(copies []kv.ShardCopy) (leader, all string) {
	names := make([]string, len(copies))
	for i, c := range copies {
		names[i] = c.Node
		if c.Leads {
			leader = c.Node
		}
		if !c.Votes {
			names[i] += "(learner)"
		}
		if !c.Connected {
			names[i] += "(absent)"
		}
	}
	return shell.OrDash(leader), shell.OrDash(strings.Join(names, ","))
}
