package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/sync/continuous"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const restoreContinuousHelp = "In place of FILE, name the destination of 'kvnode backup --follow' to restore its latest state, or that of --at. " +
	"What the destination or the cluster knows to be erased is left out. The members of spaces do not go back: the cluster keeps its " +
	"own, or gets the latest. With --prefix, keys get their old values by ordinary writes, and newer keys stay. Then --merge writes only " +
	"the keys that are absent, and --replace also deletes the newer ones. These writes skip the check of a table's plugin, so such a " +
	"table needs the role admin."

func restoreContinuousFlags() []cli.Flag {
	return append([]cli.Flag{
		&cli.StringFlag{Name: "at", Usage: "from a destination: the state at a `TIME`, such as 2030-01-31T12:00:00Z or '2h ago'", DefaultText: "the latest"},
		&cli.StringFlag{Name: "prefix", Usage: "from a destination: only the keys with this `PREFIX`, as ordinary edits"},
		&cli.BoolFlag{Name: "dry-run", Usage: "with --prefix: only list the keys that would change"},
		&cli.BoolFlag{Name: "old-members", Usage: "with --replace: also bring back the members that spaces had at that time"},
		&cli.BoolFlag{Name: "skip-damaged", Usage: "from a destination: do without the files that are missing or damaged, and say what is lacking"},
	}, destinationFlags()...)
}

func (sh *commands) restoreContinuous(c *cli.Context, name string, o kv.RestoreOptions) error {
	selection, err := selectionOf(c, o.Tables)
	if err != nil {
		return err
	}
	d, err := openDestination(c, name)
	if err != nil {
		return err
	}
	if err := sh.confirmReplacing(c, o); err != nil {
		return err
	}
	apply := sh.restorePrefix
	var assess shell.Assessment
	if selection.Prefix == "" {
		apply = sh.restoreState
		assess = func(ctx context.Context, client *rest.Client) shell.Risk {
			return riskOfRestoring(ctx, client, o.Tables)
		}
	}
	return sh.AfterConfirming(c, sh.Stream, assess, func(ctx context.Context, client *rest.Client) error {
		state, err := d.Read(ctx, selection, client)
		if err != nil {
			return explainReading(err)
		}
		defer state.Close()
		if err := checkState(state, selection, o); err != nil {
			return err
		}
		sh.describeState(state)
		err = apply(ctx, c, client, state, o)
		if replacesCluster := state.IsForNewCluster && len(o.Tables) == 0 && selection.Prefix == ""; replacesCluster && err == nil {
			sh.expectFollower(ctx, client, d.Store.String())
		}
		return err
	})
}

func checkState(state *continuous.State, selection continuous.Selection, o kv.RestoreOptions) error {
	if len(state.Tables())+len(state.KeptMembers) == 0 && len(state.Gaps) > 0 {
		return errors.New("only bad files have the selected tables: pass an earlier time with --at")
	}
	if len(state.Tables()) == 0 {
		return errors.New("the members of spaces do not go back, because removed ones would return: to do that anyway, use --replace --old-members")
	}
	if deletesNewerKeys := selection.Prefix != "" && o.Mode == kv.RestoreReplace; deletesNewerKeys && len(state.Gaps) > 0 {
		return errors.New("restore: files are damaged, and --prefix with --replace would delete the keys that only they have: leave out --replace")
	}
	return nil
}

func (sh *commands) describeState(state *continuous.State) {
	sh.Notef("restoring the state of %s", continuous.FormatTime(state.Time))
	for _, gap := range state.Gaps {
		for _, file := range gap.Files {
			sh.Notef("kvnode: warning: skipped because it is %s: %s", file.Problem, file.File)
		}
		sh.Notef("kvnode: warning: %s", describeGap(gap))
	}
	if len(state.LostTables) > 0 {
		sh.Notef("kvnode: warning: these tables are left out, because only the skipped files have them: %s", shell.JoinList(state.LostTables))
	}
	if len(state.LostOptions) > 0 {
		sh.Notef("kvnode: warning: check the options, handlers and indexes of these tables, which are those of another time: %s", shell.JoinList(state.LostOptions))
	}
	if len(state.OnlyInFull) > 0 {
		sh.Notef("kvnode: warning: sharded tables are as in the full backup of %s: %s", continuous.FormatTime(state.FullTime), shell.JoinList(state.OnlyInFull))
	}
	for _, name := range state.Tables() {
		if at := state.Emptied[name]; at != 0 {
			sh.Notef("kvnode: warning: %s is local or in memory, and its node has changed or restarted: for its keys from before that, restore it with --at %s",
				name, continuous.FormatTime(time.UnixMilli(at)))
		}
	}
}

func describeGap(gap continuous.Gap) string {
	subjects := slices.Clone(gap.Tables)
	if gap.HasPlugins {
		subjects = append(subjects, "the plugins")
	}
	if isAtEnd := gap.To.IsZero(); isAtEnd {
		subjects = append(subjects, "any new table")
	}
	if len(subjects) == 0 {
		return "other files have all keys that were skipped"
	}
	var period string
	if !gap.From.IsZero() {
		period += " after " + continuous.FormatTime(gap.From)
	}
	if !gap.To.IsZero() {
		period += " up to " + continuous.FormatTime(gap.To)
	}
	return fmt.Sprintf("this state may lack the changes%s to: %s. A key that has not changed since is as it was before, even if it was deleted",
		period, shell.JoinList(subjects))
}

// expectFollower keeps a new server from running without a backup unnoticed.
func (sh *commands) expectFollower(ctx context.Context, client *rest.Client, location string) {
	if err := client.ReportBackup(ctx, kv.BackupReport{Destination: location}); err != nil {
		sh.Notef("kvnode: warning: this cluster has no backup until you start its follower, and cannot monitor that: %v", err)
		return
	}
	sh.Notef("next: start the follower, or /statusz fails in two minutes. After a rehearsal, run 'kvnode backup --unfollow %s' instead", shell.QuoteArg(location))
}

func selectionOf(c *cli.Context, tables []string) (s continuous.Selection, err error) {
	s = continuous.Selection{Tables: tables, Prefix: c.String("prefix"), HasOldMembers: c.Bool("old-members"), SkipsDamaged: c.Bool("skip-damaged")}
	switch {
	case c.IsSet("prefix") && s.Prefix == "":
		err = shell.EmptyFlag("prefix")
	case s.Prefix != "":
		err = refuseFlags(c, "cannot be used with --prefix", "old-members", "storage")
	default:
		err = refuseFlags(c, "needs --prefix", "dry-run")
	}
	if err == nil && c.IsSet("at") {
		s.At, err = shell.ParsePastTime("--at", c.String("at"), time.Now())
	}
	return s, err
}

// explainReading adds the next step to an error that has kept a restore from writing anything.
func explainReading(err error) error {
	bad, isOfFile := errors.AsType[*continuous.FileError](err)
	_, isOfTable := errors.AsType[*continuous.NoTableError](err)
	hint := "restore all that the other files have with --skip-damaged, or pass the time of an intact state from 'kvnode backup verify DESTINATION' with --at"
	switch {
	case isOfTable:
		return &notInBackupError{"restore: " + err.Error()}
	case !isOfFile:
		return fmt.Errorf("restore: %w", err)
	case bad.IsArchived():
		hint = "have the bucket's service bring back the archived files, which 'kvnode backup verify DESTINATION' lists, and try again"
	case errors.Is(err, continuous.ErrLostMarks):
		hint = lostMarksHint(strconv.FormatUint(bad.Number(), 10))
	case errors.Is(err, continuous.ErrDamagedValue):
		hint = "restore all other keys with --skip-damaged"
	case errors.Is(err, continuous.ErrLatestMembers):
		hint = "restore the members of that time with --old-members, and repeat the later removals"
	case errors.Is(err, continuous.ErrLostPositions):
		hint = "pass the time of an intact state from 'kvnode backup verify DESTINATION' with --at"
	}
	return &shell.KeyError{Step: "restore", Hint: hint, Err: err}
}

func lostMarksHint(number string) string {
	return "erased values could return, so bring that file back. Failing that, remove the files from number " + number +
		" on in log/, confirmed/ and erasures/ of a copy of the destination, restore that, and repeat the later erasures"
}

func (sh *commands) restoreState(ctx context.Context, c *cli.Context, client *rest.Client, state *continuous.State, o kv.RestoreOptions) error {
	if len(o.Tables) > 0 {
		o.Tables = state.Tables()
	}
	o.OldMembers = o.OldMembers || state.ReplacesMembers
	from, into := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := state.WriteArchive(ctx, into)
		_ = into.CloseWithError(err) // always returns nil
		written <- err
	}()
	out, err := sh.upload(ctx, client, from, 0, o)
	_ = from.Close()
	if failure := <-written; failure != nil && !errors.Is(failure, io.ErrClosedPipe) {
		return explainReading(failure)
	}
	if err != nil {
		return explainRestore(c, err)
	}
	sh.noteLeftOut(state)
	switch {
	case c.Bool("old-members"):
		sh.warnOfSpaces(ctx, client, out, o)
	case len(state.KeptMembers) > 0:
		sh.Notef("left as it is, so that no removed member of a space returns: %s", shell.JoinList(state.KeptMembers))
	case len(state.LatestMembers) > 0:
		sh.Notef("restored in its latest state, so that no removed member of a space returns: %s", shell.JoinList(state.LatestMembers))
	}
	return cmp.Or(sh.ShowRestored(c, out, o.Mode), state.CheckErasures(ctx))
}

func (sh *commands) noteLeftOut(state *continuous.State) {
	if state.NumErased > 0 {
		sh.Notef("left out because of later erasures: %s", shell.Plural(state.NumErased, "key"))
	}
	for _, key := range state.Skipped {
		sh.Notef("kvnode: warning: left out because it is damaged: %s", key)
	}
}
