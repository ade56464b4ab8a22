package conflict

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func (sh *commands) conflictReportsCommand() *cli.Command {
	return shell.WithExamples(&cli.Command{
		Name: "reports", Usage: "list the overlaps of your own edits, and whose change has won",
		Description: "Every node has these reports for 90 days, until they are dismissed. They belong to a user, or to a device if the " +
			"cluster has no users. Other writes have no author, so find their overlaps with 'kvnode conflict ls --overlaps'.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "user", Usage: "list those of another `USER`, which needs the role admin"},
			&cli.StringFlag{Name: "device", Usage: "list those of the device with this `ID`, in a cluster without users"},
			&cli.BoolFlag{Name: "dismiss", Usage: "dismiss the reports once they are listed"},
		},
		Action: sh.conflictReports,
	}, "kvnode conflict reports", "kvnode conflict reports --dismiss --output json")
}

func (sh *commands) conflictReports(c *cli.Context) error {
	if _, err := shell.Operands(c, ""); err != nil {
		return err
	}
	of := kv.Person{User: c.String("user"), Device: c.String("device")}
	return sh.Request(c, func(ctx context.Context, client *rest.Client) error {
		reports, err := client.OverlapReports(ctx, of)
		if err != nil {
			return err
		}
		sh.NoteIfEmpty(c, len(reports), "there are no reports; 'kvnode conflict ls --overlaps' lists the overlaps of all writes")
		err = sh.Show(c, httpwire.NewReportsJSON(reports).Overlaps, func(w *shell.TableWriter) {
			w.Row("TABLE", "KEY", "PLACE", "OUTCOME", "LOSER", "HAD", "WINNER", "HAS")
			for i := range reports {
				r := &reports[i]
				w.Row(r.Table, shell.Cell(r.Key), shell.Cell(string(r.Place)), r.Outcome,
					personCell(r.Loser.Person), changeCell(&r.Loser), personCell(r.Winner.Person), changeCell(&r.Winner))
			}
		})
		if err != nil || !c.Bool("dismiss") {
			return err
		}
		return client.DismissOverlapReports(ctx, of, reports...)
	})
}

func personCell(p kv.Person) string { return shell.Cell(cmp.Or(p.User, p.Device, "-")) }

func changeCell(s *kv.OverlapSide) string {
	switch {
	case s.Removed:
		return "(removed)"
	case s.MovedTo != nil:
		return "(moved to " + shell.Cell(string(s.MovedTo)) + ")"
	case len(s.Value) == 0:
		return "(left out)"
	}
	var text string
	if isString := s.Value[0] == '"' && json.Unmarshal(s.Value, &text) == nil; isString {
		return shell.DisplayText(text, func(string) bool { return false }) // Cell would quote its quotes
	}
	return shell.Cell(string(s.Value))
}
