package continuous

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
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
	end             logEnd
	isLoaded        bool
	position        increment.Position
	hasGoneBack     bool
	standbyUntil    time.Time
	hasMetLostChunk bool
	onlyInFull      []string
	maintenance     maintenance

	// The background task shares these.
	used          usedChunks
	chunkUploads  singleflight.Group
	chunkRequests chan struct{}
}

// NewFollower returns a follower, which does nothing until Run or Round.
func NewFollower(cfg Config) *Follower {
	f := &Follower{cfg: cfg, id: rand.Text(), chunkRequests: make(chan struct{}, numChunkRequests)}
	f.maintenance = maintenance{follower: f, isFullWanted: cfg.StartsWithFull}
	return f
}

// Close stops the background task.
func (f *Follower) Close() { f.maintenance.stop() }

// Round stores what has changed. If it returns nil, the destination has every write that was acknowledged before the call.
// It may start a background task, which ends with ctx.
func (f *Follower) Round(ctx context.Context) error {
	if err := f.refresh(ctx); err != nil {
		return err
	}
	f.maintenance.collect() // before the increment is read, which must be newer than a full backup that its entry names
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
	case a.summary.HasChanges || f.maintenance.needsEntry():
		err = f.append(ctx, a, isFull)
	default:
		f.position = a.summary.Position
	}
	f.noteOnlyInFull(a.summary.OnlyInFull)
	if f.end.isIntact() && !errors.Is(err, ErrStandby) {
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
	isOwn := end.isIntact() && end.last.Author == f.id && end.number > f.end.number // the answer to its creation was lost
	isOfRival := f.isLoaded && end.number > f.end.number && !isOwn
	f.setEnd(end)
	if !isOwn {
		f.maintenance.stop()
	}
	if isOfRival {
		f.standbyUntil = time.Now().Add(standbyRounds * f.cfg.Interval)
		return ErrStandby
	}
	return nil
}

// isEndCurrent also notices an outage or an emptied destination while the cluster is idle.
func (f *Follower) isEndCurrent(ctx context.Context) (bool, error) {
	if !f.isLoaded || f.end.number == 0 {
		return false, nil
	}
	d := f.cfg.Destination
	if hasLast, err := d.exists(ctx, entryName(f.end.number)); !hasLast {
		return false, err
	}
	hasNext, err := d.exists(ctx, entryName(f.end.number+1))
	return !hasNext, err
}

// prepare finds the end of the log, and marks a new destination as ours.
func (d Destination) prepare(ctx context.Context, hadEntries bool) (logEnd, error) {
	unmarked := d.checkFormat(ctx)
	if unmarked != nil && !isFileError(unmarked) {
		return logEnd{}, unmarked
	}
	end, err := d.findEnd(ctx)
	switch {
	case err != nil, unmarked == nil:
		return end, err
	case end.last != nil:
		err = d.Store.Remove(ctx, formatFile)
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
	f.hasGoneBack = false
	switch {
	case end.isIntact():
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
	a, err := ask(ctx, f.cfg.Node, increment.Changes, f.position)
	if err != nil || f.end.last == nil {
		return a, true, err
	}
	last := f.end.last
	isSame := f.position.IsOf(a.head.Lineage.Origins)
	// New transactions soon make up for the lost versions, so this is remembered.
	f.hasGoneBack = f.hasGoneBack || isSame && !last.isContinuedBy(a)
	if isSame && !f.hasGoneBack {
		return a, !f.end.isIntact(), nil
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
	a, err = ask(ctx, f.cfg.Node, increment.Changes, increment.Position{Origins: a.head.Lineage.Origins})
	return a, true, err
}

// append stores an increment, and creates its entry.
func (f *Follower) append(ctx context.Context, a *answer, isFull bool) error {
	changes, err := (&upload{follower: f, answer: a, skipsLost: f.hasMetLostChunk}).run(ctx, f.end.number+1)
	f.hasMetLostChunk = errors.Is(err, kv.ErrContentLost)
	if err != nil {
		return err
	}
	e := f.nextEntry(a, changes, isFull)
	if err := f.cfg.Destination.createEntry(ctx, e); err != nil {
		return err
	}
	f.setEnd(logEnd{e.Number, e})
	if e.Generation.First == e.Number {
		f.maintenance.isFullWanted, f.maintenance.hasGap = false, false
		f.cfg.Log.Info("stored a full backup", "tables", len(e.Summary.Position.Tables), "bytes", e.Generation.Bytes)
	}
	return nil
}

func (f *Follower) nextEntry(a *answer, changes stream, isFull bool) *entry {
	last, now := cmp.Or(f.end.last, new(entry)), a.head.Made
	e := &entry{
		Number: f.end.number + 1, Author: f.id, Previous: last.Changes.ID, Changes: changes, Head: *a.head, Summary: *a.summary,
		Generation: last.Generation, LastChange: last.LastChange, NumErasureFiles: last.NumErasureFiles + changes.NumErasures,
	}
	e.Emptied = f.emptiedTables(last, a)
	e.Oldest = cmp.Or(max(last.Oldest, f.maintenance.oldest.First), e.Number)
	if a.summary.HasChanges && !isFull {
		e.LastChange = e.Number
	}
	switch full := f.maintenance.full; {
	case isFull:
		e.Generation = generation{After: e.Number - 1, First: e.Number, Began: now, Earliest: now}
	case full != nil:
		e.Generation = generation{Full: &full.stream, After: full.after, First: e.Number, Began: now, Earliest: now, Bytes: full.stream.Bytes}
	}
	e.Generation.Earliest = min(e.Generation.Earliest, now)
	e.Generation.Latest = max(e.Generation.Latest, now)
	e.Generation.Bytes += changes.Bytes
	return e
}

// createEntry returns ErrStandby if another follower has taken the number.
func (d Destination) createEntry(ctx context.Context, e *entry) error {
	name := entryName(e.Number)
	isTaken, err := d.exists(ctx, name) // some services would replace it
	if err == nil && !isTaken {
		err = d.create(ctx, name, increment.Encode(e))
		isTaken = errors.Is(err, fs.ErrExist)
	}
	if !isTaken {
		return err
	}
	// The S3 client repeats a request whose answer was lost, so the entry may be this one.
	stored, err := d.readEntry(ctx, e.Number)
	if err != nil || stored.Changes.ID == e.Changes.ID {
		return err
	}
	d.discard(ctx, &e.Changes)
	return ErrStandby
}

func (f *Follower) noteOnlyInFull(tables []string) {
	if len(tables) > 0 && !slices.Equal(tables, f.onlyInFull) {
		f.cfg.Log.Warn("only the full backups cover sharded tables", "tables", tables, "full_every", f.cfg.FullEvery)
	}
	f.onlyInFull = tables
}
