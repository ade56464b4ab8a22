package table

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) indexCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "index", Usage: "add, list and drop the indexes of a table",
		Description: "An index finds keys by a field of their JSON values. Read it with 'kvnode scan TABLE --index FIELD'.",
		Subcommands: []*cli.Command{
			shell.WithExamples(&cli.Command{
				Name: "add", Usage: "index a JSON field; repeating the same command is not an error", ArgsUsage: "TABLE FIELD",
				Description: "FIELD is a name such as email, or a path such as address.city. The index skips values that " +
					"are not JSON, that lack the field, or that have an object in it. It also skips arrays, unless you pass --each.\n\n" +
					"A path cannot lead into an array, or through a name that contains a dot. A field has one index, so drop it " +
					"to change its options. --unique fails if two keys already have the same value, and names them; with --each, " +
					"no two keys may share an element. A proxy that decodes %2F cannot pass on a field with '/' in its name.\n\n" +
					"Each node keeps the index of an eventual table in memory, and indexes the values that its readers see. " +
					"The table stays writable while the index is built. " + waitDescription,
				Flags: []cli.Flag{
					&cli.BoolFlag{Name: "unique", Usage: "strong tables only: refuse a second key with the same value in the field, unless that is null"},
					&cli.BoolFlag{Name: "each", Usage: "index each element of an array in the field, such as a list of tags"},
					noWaitFlag(),
				},
				Action: sh.indexAdd,
			}, "kvnode table index add users email --unique", "kvnode table index add posts tags --each"),
			shell.WithExamples(&cli.Command{
				Name: "ls", Usage: "list the indexes of a table", ArgsUsage: "TABLE", Description: shell.JSONArray, Action: sh.indexList,
			}, "kvnode table index ls users", "kvnode table index ls users --output json"),
			shell.WithExamples(&cli.Command{
				Name: "drop", Usage: "remove an index, or stop building it; the keys stay", ArgsUsage: "TABLE FIELD", Action: sh.indexDrop,
			}, "kvnode table index drop posts author.name", "kvnode table index drop users email --output json"),
		},
	}, "kvnode table index add users email --unique", "kvnode table index ls users")
}

func (sh *commands) indexAdd(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE FIELD")
	if err != nil {
		return err
	}
	table, field := args[0], args[1]
	return sh.runJob(c, jobRequest{
		table: table,
		step:  fmt.Sprintf("index %s of %s", shell.Quoted(field), shell.Quoted(table)),
		stop:  fmt.Sprintf("kvnode table index drop %s %s", shell.QuoteArg(table), shell.QuoteArg(field)),
		start: func(ctx context.Context, client *rest.Client) (kv.Job, error) {
			return client.AddIndex(ctx, table, kv.Index{Field: field, Unique: c.Bool("unique"), Each: c.Bool("each")})
		},
	})
}

func (sh *commands) indexList(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE")
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		info, err := client.Table(ctx, args[0])
		if err != nil {
			return shell.TableError("list the indexes of", args[0], err)
		}
		sh.NoteIfEmpty(c, len(info.Indexes), "no indexes: add one with 'kvnode table index add'")
		return sh.Show(c, append([]kv.IndexInfo{}, info.Indexes...), func(w *shell.TableWriter) {
			w.Row("FIELD", "UNIQUE", "ROWS", "BYTES", "STATE", "EACH")
			for _, x := range info.Indexes {
				w.Row(shell.Cell(x.Field), shell.YesNo(x.Unique), x.Rows, x.Bytes, indexState(x, info.Jobs), shell.YesNo(x.Each))
			}
		})
	})
}

func (sh *commands) indexDrop(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE FIELD")
	if err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		if err := client.DropIndex(ctx, args[0], args[1]); err != nil {
			return shell.TableError("drop an index of", args[0], err)
		}
		return sh.ShowDone(c, "index", args[1], "dropped")
	})
}

// indexState says whether an index can be read, and otherwise how far its build has come.
func indexState(x kv.IndexInfo, jobs []kv.Job) string {
	if x.Ready && x.TruncatedKeys > 0 {
		return fmt.Sprintf("ready, but has only the first %d elements of %s", kv.MaxIndexRows, shell.Plural(x.TruncatedKeys, "key"))
	}
	if x.Ready {
		return "ready"
	}
	for _, j := range jobs {
		if j.State == kv.JobRunning && j.Field == x.Field {
			return "building, " + progressOf(j)
		}
	}
	return "building"
}

// fillIndexes writes a row of 'table info' for each index.
func fillIndexes(w *shell.TableWriter, t kv.TableInfo) {
	for _, x := range t.Indexes {
		name := shell.Cell(x.Field)
		if x.Unique {
			name += " (unique)"
		}
		if x.Each {
			name += " (each)"
		}
		state := indexState(x, t.Jobs)
		if !kinds.Has(t.Options, kinds.Linearizable) {
			state += fmt.Sprintf(", %d bytes of memory", x.Bytes)
		}
		w.Row("index", name+": "+state)
	}
}
