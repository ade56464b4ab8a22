package continuous

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/kv"
)

// standbyRounds is the number of intervals for which a follower pauses after another one has written an entry.
const standbyRounds = 3

var (
	// ErrOtherCluster means that the destination has the backup of another cluster.
	ErrOtherCluster = errors.New("the destination has the backup of another cluster, and is left as it is: " +
		"follow into a new destination or, if this cluster is to get that data, run 'kvnode restore DESTINATION'")
	// ErrWentBack means that the cluster has lost transactions that the destination has.
	ErrWentBack = errors.New("the cluster is older than its backup, as after a start from a disk snapshot, so the backup is left as it is: " +
		"run 'kvnode restore DESTINATION --replace', or keep the older data by restarting the follower with --full")
	// ErrNoTables means that the cluster has lost all its tables.
	ErrNoTables = errors.New("the cluster has no tables, so the backup is left as it is: restore it, or create a table")
	// ErrStandby means that another follower is at work.
	ErrStandby = errors.New("another follower writes to this destination, so this one stands by")
)

// Config configures a Follower. All fields but StartsWithFull are required.
type Config struct {
	Destination Destination
	Node        Node
	// Interval is the time between increments, and FullEvery that between full backups. Keep is how far back a restore can go.
	Interval, FullEvery, Keep time.Duration
	// StartsWithFull asks for a full backup even if none is due.
	StartsWithFull bool
	Log            *slog.Logger
}

// Follower keeps a destination current. One goroutine calls its methods, and Close at the end.
type Follower struct {
	cfg Config
	id  string

	// end is valid if isLoaded is set. position is that of its entry, or a later one with the same data.
	end      logEnd
	isLoaded bool
	// hasUnconfirmed says that this follower may have stored an entry after end.
	hasUnconfirmed  bool
	position        increment.Position
	hasGoneBack     bool
	standbyUntil    time.Time
	hasMetLostChunk bool
	onlyInFull      []string
	maintenance     maintenance
	checker         checker

	// The background tasks share these.
	badChunks     badChunks
	used          usedChunks
	chunkUploads  singleflight.Group
	chunkRequests chan struct{}
}

// NewFollower returns a follower, which does nothing until Run or Round.
func NewFollower(cfg Config) *Follower {
	f := &Follower{cfg: cfg, id: rand.Text(), chunkRequests: make(chan struct{}, numChunkRequests)}
	f.maintenance = maintenance{follower: f, isFullWanted: cfg.StartsWithFull}
	f.checker = checker{follower: f, scrubber: newScrubber(cfg.Destination, &f.badChunks)}
	return f
}

// Close stops the background tasks.
func (f *Follower) Close() {
	f.maintenance.stop()
	f.checker.close()
}

// Round stores what has changed. If it returns nil, the destination has every write that was acknowledged before the call.
// It may start background tasks, which end with ctx.
func (f *Follower) Round(ctx context.Context) error {
	if err := f.refresh(ctx); err != nil {
		return err
	}
	f.maintenance.task.collect() // before the increment is read, which must be newer than a full backup that its entry names
	f.checker.task.collect()
	a, isFull, err := f.fetch(ctx)
	if err != nil {
		return err
	}
	defer a.spool.close()
	switch isEmpty := len(a.summary.Position.Tables) == 0; {
	case isEmpty && f.end.last != nil:
		return ErrNoTables
	case isEmpty:
		return nil // a new server, which must not claim the destination before it is restored
	case a.summary.HasChanges, f.maintenance.needsEntry(), f.checker.needsEntry():
		err = f.append(ctx, a, isFull)
	case !f.end.isConfirmed():
		// An older sibling could still take the place of the last entry, but not that of its successor.
		err = f.append(ctx, a, isFull)
	default:
		f.position = a.summary.Position.WithNewDefinitionsOf(f.position)
	}
	f.noteOnlyInFull(a.summary.OnlyInFull)
	if f.end.isIntact() && !errors.Is(err, ErrStandby) {
		f.checker.startIfDue(ctx)
		f.maintenance.startIfDue(ctx, a.head.Time(), err == nil) // a full destination must still get rid of old backups
	}
	return err
}

// refresh makes sure that this follower knows the end of the log, and may continue it.
func (f *Follower) refresh(ctx context.Context) error {
	if time.Now().Before(f.standbyUntil) {
		return ErrStandby
	}
	if isCurrent, err := f.isEndCurrent(ctx); isCurrent || err != nil {
		return err
	}
	end, err := f.cfg.Destination.prepare(ctx, f.end.number != 0)
	if err != nil {
		return err
	}
	hasGrown := f.isLoaded && end.number > f.end.number
	isOwn := hasGrown && end.isIntact() && end.last.Author == f.id // its confirmation has failed
	if isUnchanged := f.isLoaded && end.isSameAs(f.end); isUnchanged {
		f.hasUnconfirmed = false
		return nil
	}
	if err := f.cfg.Destination.maybeLoadPositions(ctx, end.last); err != nil {
		return err
	}
	f.setEnd(end)
	if !isOwn {
		f.maintenance.stop()
	}
	if isOfRival := hasGrown && !isOwn; isOfRival {
		f.standbyUntil = time.Now().Add(standbyRounds * f.cfg.Interval)
		return ErrStandby
	}
	return nil
}

// isEndCurrent also notices an outage or an emptied destination while the cluster is idle. It looks for an unconfirmed entry
// of another follower only before a check, since a listing costs more. Otherwise appendEntry finds that.
func (f *Follower) isEndCurrent(ctx context.Context) (bool, error) {
	if !f.end.isIntact() || f.hasUnconfirmed {
		return false, nil
	}
	d := f.cfg.Destination
	if hasLast, err := d.exists(ctx, f.end.last.name); !hasLast {
		return false, err
	}
	if f.checker.isDue() {
		hasNext, err := d.hasSibling(ctx, &entry{Number: f.end.number + 1})
		if hasNext || err != nil {
			return false, err
		}
	}
	hasNext, err := d.exists(ctx, numberedName(confirmedFolder, f.end.number+1))
	return !hasNext, err
}

// prepare finds the end of the log, and marks a new destination as ours.
func (d Destination) prepare(ctx context.Context, hadEntries bool) (logEnd, error) {
	_, unmarked := d.checkFormat(ctx)
	if unmarked != nil && !isFileError(unmarked) {
		return logEnd{}, unmarked
	}
	end, err := d.findEnd(ctx)
	switch {
	case err != nil, unmarked == nil:
		return end, err
	case end.last != nil:
		// The entry proves the format and the key.
	case problemOf(unmarked) == archived:
		err = d.unusable("is archived as a whole: remove the bucket's rule that archives files, and follow into a new destination")
	case hadEntries:
		// A share has been unmounted, for example. A new backup would end up on the disk that it is meant to outlive.
		err = fmt.Errorf("the backup in %s has disappeared: bring it back, or restart the follower to begin a new one", d.Store)
	default:
		err = d.checkEmpty(ctx)
	}
	if err != nil {
		return end, err
	}
	return end, d.writeFormat(ctx)
}

func (f *Follower) setEnd(end logEnd) {
	f.end, f.isLoaded = end, true
	f.hasGoneBack, f.hasUnconfirmed = false, false
	switch {
	case end.hasPosition():
		f.position = end.last.Summary.Position
		f.maintenance.noteEntry(end.last)
	case end.last != nil:
		f.position = increment.Position{Origins: end.last.Summary.Position.Origins}
	default:
		f.position = increment.Position{}
	}
}

// fetch returns the next increment, and reports whether it is a full backup.
func (f *Follower) fetch(ctx context.Context) (_ *answer, isFull bool, _ error) {
	// The entry that names a full backup has all tables. An option may have been changed while that was taken, and changed
	// back before this increment. A restore would otherwise take it from the full backup.
	omitsIdle := f.maintenance.full == nil
	a, err := ask(ctx, f.cfg.Node, increment.Request{Operation: increment.Changes, Since: f.position, OmitsIdle: omitsIdle})
	if err != nil || f.end.last == nil {
		return a, true, err
	}
	last := f.end.last
	isSame := f.position.IsOf(a.head.Lineage.Origins)
	// New transactions soon make up for the lost versions, so this is remembered.
	f.hasGoneBack = f.hasGoneBack || isSame && !last.isContinuedBy(a)
	if isSame && !f.hasGoneBack {
		return a, !f.end.hasPosition(), nil
	}
	a.spool.close()
	f.maintenance.stop()
	switch {
	case last.wasRestoredInto(a):
	case !isSame:
		return nil, false, ErrOtherCluster
	case !f.maintenance.isFullWanted:
		f.position = a.summary.Position // so that the node does not send whole tables in every round
		return nil, false, ErrWentBack
	}
	a, err = ask(ctx, f.cfg.Node, increment.Request{Operation: increment.Changes, Since: increment.Position{Origins: a.head.Lineage.Origins}})
	return a, true, err
}

// append stores an increment and its entry.
func (f *Follower) append(ctx context.Context, a *answer, isFull bool) error {
	last := cmp.Or(f.end.last, new(entry))
	if mayBeOfFormat1 := !last.Changes.HasLinkedMarks; mayBeOfFormat1 {
		if err := f.cfg.Destination.renewFormat(ctx); err != nil {
			return err
		}
	}
	u := &upload{follower: f, answer: a, lastMarks: last.lastMarks(), skipsLost: f.hasMetLostChunk}
	changes, err := u.run(ctx, f.end.number+1)
	f.hasMetLostChunk = errors.Is(err, kv.ErrContentLost)
	if err != nil {
		return err
	}
	e := f.nextEntry(last, a, changes, isFull)
	if err := f.cfg.Destination.chooseBase(ctx, e, last); err != nil {
		f.cfg.Destination.discard(ctx, &e.Changes)
		return err
	}
	f.hasUnconfirmed = true
	if err := f.cfg.Destination.appendEntry(ctx, e); err != nil {
		return err
	}
	f.setEnd(logEnd{number: e.Number, confirmed: e.confirmation(), last: e})
	if e.Generation.First == e.Number {
		f.maintenance.isFullWanted = false
		f.cfg.Log.Info("stored a full backup", "tables", len(e.Summary.Position.Tables), "bytes", e.Generation.Bytes)
	}
	return nil
}

func (f *Follower) nextEntry(last *entry, a *answer, changes stream, isFull bool) *entry {
	now := a.head.Made
	e := &entry{
		Number: f.end.number + 1, Author: f.id, Previous: last.Changes.ID, Changes: changes, Head: *a.head, Summary: *a.summary,
		Generation: last.Generation, LastChange: last.LastChange, EarlierMarks: last.lastMarks(), NumUnlinkedMarks: last.NumUnlinkedMarks,
		name: entryName(changes.ID),
	}
	e.Emptied = f.emptiedTables(last, a)
	e.Checked = *cmp.Or(f.checker.progress, &last.Checked)
	e.Oldest = cmp.Or(max(last.Oldest, f.maintenance.oldest.First), e.Number)
	if a.summary.HasChanges && !isFull {
		e.LastChange = e.Number
	}
	switch full := f.maintenance.full; {
	case isFull:
		e.Generation = generation{After: e.Number - 1, First: e.Number, Previous: e.Previous, Began: now, Earliest: now}
	case full != nil:
		e.Generation = generation{Full: &full.stream, After: full.after, First: e.Number, Previous: e.Previous, Began: now, Earliest: now, Bytes: full.stream.Bytes}
	}
	e.Generation.Earliest = min(e.Generation.Earliest, now)
	e.Generation.Latest = max(e.Generation.Latest, now)
	e.Generation.Bytes += changes.Bytes
	return e
}

// appendEntry stores and confirms an entry. It returns ErrStandby if another one has the same number. Both then stay, since
// a third follower may already have continued either.
func (d Destination) appendEntry(ctx context.Context, e *entry) error {
	if err := d.writeAs(ctx, e.name, e.stored()); err != nil {
		return err
	}
	switch hasSibling, err := d.hasSibling(ctx, e); {
	case err != nil:
		return err
	case hasSibling:
		return ErrStandby
	}
	return d.confirm(ctx, e)
}

func (f *Follower) noteOnlyInFull(tables []string) {
	if len(tables) > 0 && !slices.Equal(tables, f.onlyInFull) {
		f.cfg.Log.Warn("only the full backups cover sharded tables", "tables", tables, "full_every", f.cfg.FullEvery)
	}
	f.onlyInFull = tables
}
