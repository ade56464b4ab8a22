package tablecopy

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

const description = "TO must exist and be empty, and may be of any kind but an owned table. Each key gets the value that readers see, and " +
	"keeps its expiry time. The --ttl of TO does not apply. Options, handlers and indexes are not copied. You need the role read on FROM, " +
	"and write on TO. Do not write to TO meanwhile.\n\n" +
	"With --follow it keeps applying changes. Stop the writers of FROM, and then interrupt the command once: it catches up and exits. Exit " +
	"code 0 means that TO has every write that any node had acknowledged by then. For that guarantee, --addr must name nodes and not a " +
	"load balancer, and for an eventual table all members must be connected. A second interrupt stops the command at once.\n\n" +
	"If a node is unavailable, the command keeps trying until --timeout. If the answer to a write is lost, the copy fails, unless TO is a " +
	"strong table without shards. After a failure, run the command again with --replace.\n\n" +
	"A table in memory, or without --sync always, may lose keys when all its nodes restart. If that happens to TO, the copy starts over. " +
	"If it happens to FROM, the copy fails and leaves TO as it is.\n\n" +
	"A counter becomes a number, unless both tables have the handler counter. Unresolved siblings are copied between eventual tables, " +
	"apart from content and Redis tables. Only a content table keeps content types.\n\n" +
	"TO may be unable to hold some keys: those with unresolved siblings or several values, values that are too large, duplicates in a " +
	"unique index, and Redis hashes and sets, which only a backup can copy. The command names each such key. It fails unless you change or " +
	"delete them all before it finishes, and it gives up at 1,000 of them."

// Command returns the command 'table copy', which uses sh for input and output.
func Command(sh *shell.Shell) *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "copy", Usage: "copy all keys into a table of any kind, in this cluster or another", ArgsUsage: "FROM TO",
		Description: description,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "follow", Usage: "keep applying the changes of FROM until interrupted"},
			&cli.BoolFlag{Name: "replace", Usage: "allow a TO that has keys: overwrite them, and delete those that FROM lacks"},
			shell.SkipCheckFlag(),
		}, destinationFlags()...),
		Action: func(c *cli.Context) error { return run(sh, c) },
	}, "kvnode table copy carts carts2", "kvnode table copy carts carts --to-addr 127.0.0.1:7071 --follow")
}

func run(sh *shell.Shell, c *cli.Context) error {
	args, err := shell.Operands(c, "FROM TO")
	if err != nil {
		return err
	}
	if slices.Contains(args, "") {
		return shell.Usagef("bad table name: FROM or TO is empty")
	}
	c.Context = shell.WithSkipCheck(c)
	from := &source{name: args[0], timeout: c.Duration("timeout")}
	to := &destination{name: args[1], timeout: from.timeout, isRemote: c.IsSet(toAddr), label: args[1]}
	if to.isRemote {
		to.label += " in the other cluster"
	}
	// Ctrl-C also stops the reader of a pipe, such as tee, and the copy still has to catch up.
	shell.SurviveClosedPipes()
	if to.client, err = destinationClient(sh, c); err != nil {
		return err
	}
	defer to.client.Close()
	defer from.close()
	if from.nodes, err = sourceClients(sh, c); err != nil {
		return err
	}
	if err := prepare(c, from, to); err != nil {
		return err
	}
	noteLosses(sh, from.traits, to.traits)
	job := &copier{sh: sh, from: from, to: to, skipped: map[string]error{}}
	asOf, err := job.run(c.Context, c.Bool("follow"))
	switch {
	case err == nil:
		return report(c, job, asOf)
	case job.isSourceLost:
		sh.Notef("%s may now have keys that the source lacks: check it before you use --replace, which would delete them", to.label)
	default:
		sh.Notef("%s may be incomplete: run the command again with --replace", to.label)
	}
	return err
}

// prepare describes both tables, and refuses a copy that cannot work before it changes anything.
func prepare(c *cli.Context, from *source, to *destination) error {
	ctx := c.Context
	if err := from.open(ctx); err != nil {
		return shell.TableError("copy", from.name, err)
	}
	if err := to.describe(ctx, to.client); err != nil {
		return to.explain(err)
	}
	switch {
	case from.status.ReadReplica != nil, to.status.ReadReplica != nil:
		return shell.Usagef("a read replica may lack writes: give the addresses of nodes")
	case from.isSameAs(&to.table):
		return shell.Usagef("FROM and TO are the same table: create another one, or name another cluster with --%s", toAddr)
	case to.isOwned:
		return shell.Usagef("%s is an owned table, in which each node writes only its own keys: copy into another kind of table", to.name)
	case to.isLocal && len(destinationAddrs(c)) > 1, from.isLocal && len(from.nodes) > 1:
		return shell.Usagef("each node has its own keys of a local table: give one address")
	}
	if err := checkEmptiness(ctx, from, to, c.Bool("replace")); err != nil {
		return err
	}
	return to.remove(ctx, []string{"kvnode-copy-" + rand.Text()}) // a key that does not exist, to check the rights
}

// checkEmptiness refuses a destination with keys, unless they may be replaced by those of the source. An
// empty source more likely means that FROM and TO were swapped.
func checkEmptiness(ctx context.Context, from *source, to *destination, mayReplace bool) error {
	if hasKeys, err := to.hasKeys(ctx, to.client); !hasKeys {
		return to.explain(err)
	}
	hint := "add --replace to overwrite its keys, and to delete those that the source lacks"
	switch hasKeys, err := from.hasKeys(ctx, from.node()); {
	case err != nil:
		return shell.TableError("copy", from.name, err)
	case !hasKeys:
		hint = "the source is empty: check the order of FROM and TO, or use 'kvnode table clear'"
	case mayReplace:
		return nil
	}
	return &shell.KeyError{
		Step: "copy into " + shell.Quoted(to.name), Table: to.name, Err: reword.As("the table is not empty", kv.ErrNotEmpty), Hint: hint,
	}
}

// noteLosses tells the user what the destination will not keep, although the copy succeeds.
func noteLosses(sh *shell.Shell, from, to traits) {
	if from.isContent && !to.isContent {
		sh.Notef("content types are not copied: only a content table has them")
	}
	if from.isLocal || to.isLocal {
		sh.Notef("a local table is not replicated: the copy concerns only the node that you connect to")
	}
	if to.isCache {
		sh.Notef("the destination is a cache, and may evict keys that were copied")
	}
}

// resultJSON is the output with --output json.
type resultJSON struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Keys counts the keys of the last scan, and Changes the puts and deletes that were applied besides.
	Keys    int `json:"keys"`
	Changes int `json:"changes"`
	// Removed counts the keys that were deleted because the source lacked them.
	Removed int `json:"removed"`
	// AsOf is a time before which every acknowledged write is in the copy.
	AsOf time.Time `json:"as_of"`
}

// report prints the result of a copy that has run to its end, or says what the destination lacks.
func report(c *cli.Context, job *copier, asOf time.Time) error {
	r := resultJSON{From: job.from.name, To: job.to.name, Keys: job.keys, Changes: job.changes, Removed: job.removed, AsOf: asOf.UTC()}
	if len(job.skipped) > 0 {
		for _, key := range slices.Sorted(maps.Keys(job.skipped)) {
			job.sh.Notef("not copied: %s: %s", shell.Quoted(key), job.skipped[key])
		}
		return fmt.Errorf("%s lacks %s: change or delete them in %s, and run the command again with --replace. "+
			"If a plugin's check has refused them, an administrator can run it with --replace --skip-check",
			r.To, shell.Plural(len(job.skipped), "key"), r.From)
	}
	return job.sh.Show(c, r, func(w *shell.TableWriter) {
		w.Row(fmt.Sprintf("copied %s and %s from %s to %s", shell.Plural(r.Keys, "key"), shell.Plural(r.Changes, "later change"), r.From, job.to.label))
		if r.Removed > 0 {
			w.Row(fmt.Sprintf("removed %s that %s did not have", shell.Plural(r.Removed, "key"), r.From))
		}
		w.Row(fmt.Sprintf("%s has every write that was acknowledged before %s", job.to.label, r.AsOf.Format(time.RFC3339)))
	})
}
