// Package content implements 'kvnode content', which shows how content tables are stored.
package content

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// commands has the actions of this package as its methods.
type commands struct{ *shell.Shell }

// Commands returns the top-level commands of this package, which use s for input and output.
func Commands(s *shell.Shell) []*cli.Command {
	sh := &commands{s}
	return []*cli.Command{shell.WithExamples(&cli.Command{
		Name: "content", Usage: "inspect the chunks of content tables (those with --copies)",
		Subcommands: []*cli.Command{
			shell.WithExamples(&cli.Command{
				Name: "status", Usage: "show each node's chunks, garbage and missing copies", Action: sh.status,
				Description: "GARBAGE and MISSING are from each node's last scan, which runs every five minutes. COLLECTED " +
					"is the age of its last complete garbage collection. " + shell.JSONArray + "\n\n" +
					"GARBAGE counts the bytes of chunks that no key refers to. It can include a running upload or restore, whose " +
					"chunks will not be deleted. MISSING counts the chunks that the node should hold but lacks.",
			}, "kvnode content status", "kvnode content status --output json"),
			shell.WithExamples(&cli.Command{
				Name: "check", Usage: "list the keys whose chunks lack copies", ArgsUsage: "TABLE", Action: sh.check,
				Description: "Counts the copies of each chunk on the reachable nodes. A copy of the wrong size does not count. The exit " +
					"code is 1 if a key has fewer copies than it should.",
				Flags: []cli.Flag{&cli.BoolFlag{Name: "verify", Usage: "have the nodes read every copy, and repair those with wrong bytes"}},
			}, "kvnode content check media", "kvnode content check media --verify"),
			shell.WithExamples(&cli.Command{
				Name: "keys", Usage: "list the keys whose value has a given content hash", ArgsUsage: "TABLE HASH", Action: sh.keys,
				Description: "HASH is what sha256sum prints for the value, unless the nodes have --content-key-file. With " +
					"--output json, each key is an object on a line of its own.",
			}, `kvnode content keys media "$hash"`, `kvnode content keys media "$hash" --output json`),
		},
	}, "kvnode content status", "kvnode content check media")}
}

func (sh *commands) status(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		nodes, err := client.ContentStatus(ctx)
		if err != nil {
			return fmt.Errorf("describe the chunk stores: %w", err)
		}
		sh.NoteIfEmpty(c, len(nodes), "no content tables: create one with 'kvnode table create TABLE --copies 2'")
		return sh.Show(c, nodes, func(w *shell.TableWriter) {
			w.Row("NODE", "SLOTS", "CHUNKS", "BYTES", "GARBAGE", "MISSING", "COLLECTED", "STATE")
			for _, s := range nodes {
				fillStatus(w, s)
			}
		})
	})
}

func fillStatus(w *shell.TableWriter, s kv.ContentStatus) {
	slots, collected := cmp.Or(s.Slots, fmt.Sprintf("weight=%d", s.Weight)), "-"
	if s.Error != "" {
		w.Row(s.Name, slots, "?", "?", "?", "?", "?", shell.Printable(s.Error))
		return
	}
	if !s.Collected.IsZero() {
		collected = max(time.Since(s.Collected), 0).Truncate(time.Second).String()
	}
	w.Row(s.Name, slots, s.Chunks, s.Bytes, s.GarbageBytes, s.Missing, collected, stateOf(s))
}

func stateOf(s kv.ContentStatus) string {
	var all []string
	if s.Full {
		all = append(all, "full")
	}
	if s.Repairing || s.Missing > 0 {
		all = append(all, "repairing")
	}
	if s.Unplaced > 0 {
		all = append(all, "some slots have no holder")
	}
	if len(s.BlockedBy) > 0 {
		all = append(all, "collection waits for "+shell.JoinList(s.BlockedBy))
	} else if s.CollectionError != "" {
		all = append(all, "last collection abandoned: "+shell.Printable(s.CollectionError))
	}
	return cmp.Or(strings.Join(all, "; "), "ok")
}

func (sh *commands) check(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE")
	if err != nil {
		return err
	}
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		run := client.CheckContent
		if c.Bool("verify") {
			run = client.VerifyContent
		}
		check, err := run(ctx, args[0])
		if err != nil {
			return shell.TableError("check", args[0], err)
		}
		err = sh.Show(c, httpwire.NewContentCheckJSON(check), func(w *shell.TableWriter) { fillCheck(w, check) })
		if err != nil || check.NumLacking == 0 {
			return err
		}
		if c.Bool("verify") && !slices.ContainsFunc(check.Lacking, func(k kv.KeyCopies) bool { return k.Copies == 0 }) {
			return fmt.Errorf("copies are missing or damaged for %s: the nodes that are up are repairing theirs, so run the command again",
				shell.Plural(check.NumLacking, "key"))
		}
		return fmt.Errorf("copies are missing for %s: see 'kvnode content status'; if no member is down, a key with 0 copies is lost: "+
			"put it again, or restore a backup with --merge", shell.Plural(check.NumLacking, "key"))
	})
}

func fillCheck(w *shell.TableWriter, check kv.ContentCheck) {
	if check.NumLacking == 0 {
		w.Row("no copy is missing: checked " + shell.Plural(check.Keys, "key") + " with chunks")
		return
	}
	w.Row("KEY", "COPIES", "WANTED")
	for _, k := range check.Lacking {
		w.Row(shell.Cell(k.Key), k.Copies, k.Wanted)
	}
}

func (sh *commands) keys(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE HASH")
	if err != nil {
		return err
	}
	hash := strings.Trim(args[1], `"`) // as in an ETag
	if hash == "" {
		return shell.Usagef("HASH is empty: give the 64 hexadecimal digits of a content hash")
	}
	return sh.Stream(c, func(ctx context.Context, client *rest.Client) error {
		found := 0
		for e, err := range client.Scan(ctx, args[0], kv.Query{Content: hash, KeysOnly: true}) {
			if errors.Is(err, kv.ErrBadPattern) {
				return shell.Usagef("bad HASH %s: give the 64 hexadecimal digits of a content hash", shell.Quoted(hash))
			}
			if err != nil {
				return shell.TableError("search", args[0], err)
			}
			if err := sh.showKey(c, e); err != nil {
				return err
			}
			found++
		}
		sh.NoteIfEmpty(c, found, "no key has this content; if the nodes have --content-key-file, give the value's HMAC")
		return nil
	})
}

func (sh *commands) showKey(c *cli.Context, e kv.Entry) error {
	if c.String("output") == "json" {
		return sh.ShowLine(httpwire.NewEntryJSON(e))
	}
	_, err := fmt.Fprintln(sh.Stdout, shell.Cell(e.Key))
	return shell.WrapOutputError(err)
}
