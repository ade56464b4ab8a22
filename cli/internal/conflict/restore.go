package conflict

import (
	"context"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/base/format/mergecheck"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) conflictRestoreCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "restore", Usage: "make your lost change of a key again, and bring back what was removed", ArgsUsage: "TABLE KEY",
		Description: "It restores a report that 'kvnode conflict reports' lists as lost. With --history, what was removed returns with " +
			"all edits that were made of it. Otherwise it returns as you had it. It is safe to repeat.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "place", Usage: "choose the report with this `PLACE`, if the key has several"},
			&cli.StringFlag{Name: "user", Usage: "restore the change of another `USER`, which needs the role admin"},
			&cli.StringFlag{Name: "device", Usage: "restore that of the device with this `ID`, in a cluster without users"},
			shell.SkipCheckFlag(),
		},
		Action: sh.conflictRestore,
	}, "kvnode conflict restore stock lamp", `kvnode conflict restore boards main --place '["cards",{"id":"c7"}]'`)
}

func (sh *commands) conflictRestore(c *cli.Context) error {
	args, err := shell.Operands(c, "TABLE KEY")
	if err != nil {
		return err
	}
	table, key := args[0], args[1]
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		reports, err := findLost(ctx, c, client, table, key)
		if err != nil {
			return err
		}
		changed, err := restoreNewestFirst(ctx, client, reports)
		if err != nil {
			step := fmt.Sprintf("restore an edit of %s in %s", shell.Quoted(key), shell.Quoted(table))
			if changed {
				step = "one edit is restored; " + step
			}
			hint := "see the report with 'kvnode conflict reports', and change the key with 'kvnode edit'"
			return &shell.KeyError{Step: step, Table: table, Key: key, Err: err, Hint: hint}
		}
		if changed {
			sh.Notef("the edit is restored; its report stays until 'kvnode conflict reports --dismiss' removes all of yours")
		} else {
			sh.Notef("nothing was changed, because that edit has been brought back before")
		}
		return sh.Show(c, httpwire.ChangedJSON{Changed: changed}, func(*shell.TableWriter) {})
	})
}

func restoreNewestFirst(ctx context.Context, client *rest.Client, reports []kv.OverlapReport) (changed bool, _ error) {
	for _, report := range slices.Backward(reports) {
		hasChanged, err := client.RestoreEdit(ctx, report)
		if err != nil {
			return changed, err
		}
		changed = changed || hasChanged
	}
	return changed, nil
}

// findLost returns the reports of one place. There are several if a person has edited it on two devices.
func findLost(ctx context.Context, c *cli.Context, client *rest.Client, table, key string) ([]kv.OverlapReport, error) {
	reports, err := client.OverlapReports(ctx, kv.Person{User: c.String("user"), Device: c.String("device")})
	if err != nil {
		return nil, err
	}
	reports = slices.DeleteFunc(reports, func(r kv.OverlapReport) bool {
		isElsewhere := c.IsSet("place") && c.String("place") != r.Pointer && !mergecheck.Equal(r.Place, []byte(c.String("place")))
		return r.Table != table || r.Key != key || r.Outcome != kv.OverlapLost || isElsewhere
	})
	isOfOtherPlace := func(r kv.OverlapReport) bool { return !mergecheck.Equal(r.Place, reports[0].Place) }
	switch {
	case len(reports) == 0:
		return nil, &shell.KeyError{
			Step: "find the report", Table: table, Key: key, Hint: "list the reports with 'kvnode conflict reports'",
			Err: reword.As("not found: there is no such report of a lost change", kv.ErrNotFound),
		}
	case !slices.ContainsFunc(reports, isOfOtherPlace):
		return reports, nil
	}
	return nil, shell.Usagef("%d changes of the key are lost: choose one, such as --place %s",
		len(reports), shell.Printable(shell.QuoteArg(string(reports[0].Place))))
}
