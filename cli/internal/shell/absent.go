package shell

import (
	"context"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// ErasesLater is the consequence of an erasure for the members that are not connected.
const ErasesLater = "they keep the old values until they return, and then erase them together with any edits"

// EraseFlag returns the flag of the commands that delete.
func EraseFlag() cli.Flag {
	return &cli.BoolFlag{Name: "erase", Usage: "eventual tables only: remove the old values from every member, and refuse all later edits of them"}
}

// AbsentMembers returns the names of the members that are not connected. It returns none if it cannot tell.
func AbsentMembers(ctx context.Context, client *rest.Client) []string {
	members, _ := client.Members(ctx) // only for a warning
	return absentOf(members)
}

func absentOf(members []kv.Member) (absent []string) {
	for _, m := range members {
		if !m.Connected {
			absent = append(absent, m.Name)
		}
	}
	return absent
}

// WarnOfAbsent names absent members, if there are any, and what follows from their absence.
func (sh *Shell) WarnOfAbsent(absent []string, consequence string) {
	if len(absent) > 0 {
		sh.Notef("kvnode: warning: not connected: %s; %s", Printable(strings.Join(absent, ", ")), consequence)
	}
}
