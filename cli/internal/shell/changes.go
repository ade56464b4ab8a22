package shell

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/kv"
)

// DryRunFlag returns the flag of the commands that can print their [Changes] instead of making them.
func DryRunFlag() cli.Flag {
	return &cli.BoolFlag{Name: "dry-run", Usage: "print what would change, and change nothing"}
}

// Change is one difference between the cluster and what a command asks for.
type Change struct {
	What string `json:"what"`
	From string `json:"from"`
	To   string `json:"to"`
	// Loss says which data the change puts at risk, if any.
	Loss string `json:"loss,omitempty"`
}

// Changes lists what a command has changed, or would change.
type Changes struct {
	DryRun bool     `json:"dry_run"`
	List   []Change `json:"changes"`
}

// NewChanges returns an empty list for a command with [DryRunFlag].
func NewChanges(c *cli.Context) Changes {
	return Changes{DryRun: c.Bool("dry-run"), List: []Change{}}
}

// Add records a change, unless the two values are equal. An empty value stands for none.
func (cs *Changes) Add(what, from, to string) { cs.AddWithLoss(what, from, to, "") }

// AddWithLoss is Add for a change that may put data at risk.
func (cs *Changes) AddWithLoss(what, from, to, loss string) {
	if from != to {
		cs.List = append(cs.List, Change{What: what, From: from, To: to, Loss: loss})
	}
}

// Fill writes a heading, such as "table carts would be altered", and a line for each change.
func (cs *Changes) Fill(w *TableWriter, subject, done string) {
	switch {
	case len(cs.List) == 0:
		done = "is unchanged"
	case cs.DryRun:
		done = "would be " + done
	}
	w.Row(subject + " " + done)
	for _, c := range cs.List {
		from, to := withoutCommonStart(c.From, c.To)
		line := fmt.Sprintf("  %s: %s -> %s", Cell(c.What), cellOrNone(from), cellOrNone(to))
		if c.Loss != "" {
			line += " (" + c.Loss + ")"
		}
		w.Row(line)
	}
}

// withoutCommonStart shortens two long texts, such as schemas, so that a cell shows where they differ.
func withoutCommonStart(from, to string) (_, _ string) {
	const numKept = 16
	a, b, common := []rune(from), []rune(to), 0
	for common < min(len(a), len(b)) && a[common] == b[common] {
		common++
	}
	if common <= 2*numKept {
		return from, to
	}
	return "..." + string(a[common-numKept:]), "..." + string(b[common-numKept:])
}

func cellOrNone(value string) string {
	if value == "" {
		return "none"
	}
	return Cell(value)
}

// WarnOfUnseenChanges is for a command that changes only what differs. A member that is cut off may have a later
// deployment, which the command cannot see, and which applies everywhere when that member returns.
func (sh *Shell) WarnOfUnseenChanges(members []kv.Member) {
	var names []string
	for _, m := range members {
		if !m.Connected {
			names = append(names, Quoted(m.Name))
		}
	}
	if len(names) > 0 {
		sh.Notef("kvnode: warning: changes that were made at unreachable members (%s) may still apply: repeat this command when they are back", JoinList(names))
	}
}
