package queue_test

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
)

func epoch() time.Time { return time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC) }

// device is a queue with a store and clocks. Its copy has the value "10" for every key.
type device struct {
	*queue.Queue

	t        testing.TB
	now      queue.Time
	store    map[string][]byte
	maxBytes int64
	maxSaves int
	ids      byte
}

func newDevice(tb testing.TB) *device {
	tb.Helper()
	d := &device{t: tb, now: queue.Time{Wall: epoch()}, store: map[string][]byte{}}
	d.restart()
	return d
}

func (d *device) records() (records []queue.Record) {
	for _, key := range slices.Sorted(maps.Keys(d.store)) {
		records = append(records, queue.Record{Key: []byte(key), Value: slices.Clone(d.store[key])})
	}
	return records
}

// withoutVersions returns the records apart from the log of versions.
func withoutVersions(store map[string][]byte) map[string][]byte {
	rest := maps.Clone(store)
	maps.DeleteFunc(rest, func(key string, _ []byte) bool { return key[0] == 0xc0 })
	return rest
}

func (d *device) restart() {
	d.t.Helper()
	d.now.Elapsed = 0
	records := d.records()
	slices.Reverse(records)
	newID := func() push.DeviceID { d.ids++; return push.DeviceID{d.ids} }
	q, err := queue.Open(queue.Config{MaxBytes: d.maxBytes, NewID: newID, Issuer: issuer, MaxSaves: d.maxSaves}, records, d.now)
	if err != nil {
		d.t.Fatal(err)
	}
	d.Queue = q
}

func (d *device) pass(duration time.Duration) {
	d.now = queue.Time{Wall: d.now.Wall.Add(duration), Elapsed: d.now.Elapsed + duration}
}

func (d *device) commit(c queue.Changes) queue.Changes {
	for _, r := range c.Records {
		if d.store[string(r.Key)] = r.Value; r.Value == nil {
			delete(d.store, string(r.Key))
		}
	}
	return c
}

func keyOf(key string) queue.Key { return queue.Key{Table: "stock", Key: key} }

// edit returns a put, or a delete for an empty value.
func edit(key, value string) queue.Edit {
	return queue.Edit{Table: "stock", Key: key, Value: []byte(value), IsDelete: value == "", Copy: queue.Copy{TableID: 1, Exists: true, Value: []byte("10"), Context: "copy"}}
}

func (d *device) write(edits ...queue.Edit) error {
	c, err := d.Write(d.now, edits...)
	d.commit(c)
	return err
}

func (d *device) mustWrite(edits ...queue.Edit) {
	d.t.Helper()
	if err := d.write(edits...); err != nil {
		d.t.Fatal(err)
	}
}

func (d *device) next() push.Request {
	request, c := d.Next(d.now)
	d.commit(c)
	return request
}

// push checks the next push, whose numbers are given relative to the epoch, and applies the answers.
func (d *device) push(want string, answers ...push.Answer) (push.Request, queue.Changes) {
	d.t.Helper()
	request := d.next()
	var writes []string
	for _, w := range request.Writes {
		first := uint64(epoch().UnixMicro()) - 1
		text := fmt.Sprintf("%s %s>%s @%s id%d #%d mark%d", w.Key, w.Base, w.Value, w.Context, w.Device[0], w.Number-first, w.Mark-first)
		if w.IsNew {
			text += " new"
		}
		writes = append(writes, text)
	}
	equal(d.t, "the push", strings.Join(writes, "; "), want)
	if len(answers) == 0 {
		return request, queue.Changes{}
	}
	return request, d.commit(d.Answer(d.now, request, answers))
}

func (d *device) shown(key string) queue.Shown {
	shown, _ := d.Shown(keyOf(key))
	return shown
}

func delivered(dot string) push.Answer { return push.Answer{Outcome: push.Delivered, Context: dot} }

func blocked(reason kv.BlockReason) push.Answer {
	return push.Answer{Outcome: push.Blocked, Reason: reason, Message: "ask the operator"}
}

func equal[T any](tb testing.TB, what string, got, want T) {
	tb.Helper()
	if !reflect.DeepEqual(got, want) {
		tb.Fatalf("%s:\n got %+v\nwant %+v", what, got, want)
	}
}

func wantError(tb testing.TB, got, want error) {
	tb.Helper()
	if !errors.Is(got, want) {
		tb.Fatalf("got the error %v, want %v", got, want)
	}
}

func TestWaitingWriteIsReplacedAndKeepsItsBase(t *testing.T) {
	d := newDevice(t)
	d.mustWrite(edit("tea", "9"))
	d.pass(time.Second)
	second := edit("tea", "7")
	second.Copy = queue.Copy{TableID: 1, Exists: true, Value: []byte("110"), Context: "newer"}
	d.mustWrite(second)
	d.restart()
	equal(t, "the list", d.List(d.now), []kv.PendingWrite{{Table: "stock", Key: "tea", Value: []byte("7"), Age: time.Second, State: kv.PendingWaiting}})
	d.push("tea 10>7 @copy id1 #1 mark1")
}

func TestSentWriteNeverChangesAndItsSuccessorWaitsForTheAnswer(t *testing.T) {
	d := newDevice(t)
	d.mustWrite(edit("tea", "7"))
	first, _ := d.push("tea 10>7 @copy id1 #1 mark1")
	d.restart()
	d.mustWrite(edit("tea", ""))
	d.restart()
	again, _ := d.push("tea 10>7 @copy id1 #1 mark1", delivered("dot1"))
	equal(t, "the repeated push", again, first)
	d.restart()
	d.push("tea 7> @dot1 id1 #2 mark2", delivered("dot2"))
	d.mustWrite(edit("tea", "1"))
	d.push("tea >1 @dot2 id1 #3 mark3 new")
}

func TestDeliveredWriteIsShownUntilTheCopyHasIt(t *testing.T) {
	d := newDevice(t)
	d.mustWrite(edit("tea", "7"))
	_, c := d.push("tea 10>7 @copy id1 #1 mark1", delivered("dot1"))
	equal(t, "the changed keys", c.Keys, []queue.Key{keyOf("tea")})
	d.restart()
	first := *d.shown("tea").Delivery
	equal(t, "the deliveries", slices.Collect(d.Deliveries()), []push.Delivery{{Table: "stock", TableID: 1, Key: "tea", Context: "dot1"}})
	equal(t, "the summary has the bytes that count towards the limit", d.Summary(d.now), kv.PendingSummary{Bytes: 141, MaxBytes: queue.DefaultMaxBytes})
	d.mustWrite(edit("tea", "6"))
	d.push("tea 7>6 @dot1 id1 #2 mark2", delivered("dot2"))
	d.commit(d.Confirm(first))
	equal(t, "the value after an old confirmation", string(d.shown("tea").Value), "6")
	equal(t, "the changed keys", d.commit(d.Confirm(*d.shown("tea").Delivery)).Keys, []queue.Key{keyOf("tea")})
	d.restart()
	equal(t, "the keys", slices.Collect(d.Keys()), nil)
	equal(t, "the number of records", len(withoutVersions(d.store)), 1)
}

func TestDeliveredWriteIsKnownBehindALaterOne(t *testing.T) {
	d := newDevice(t)
	d.mustWrite(edit("tea", "7"))
	d.push("tea 10>7 @copy id1 #1 mark1")
	d.mustWrite(edit("tea", "6"))
	equal(t, "the earlier write while it is undelivered", d.shown("tea").Earlier, nil)
	d.MakeAllDue()
	_, c := d.push("tea 10>7 @copy id1 #1 mark1", delivered("dot1"))
	equal(t, "the changed keys", c.Keys, []queue.Key{keyOf("tea")})
	d.restart()
	earlier := d.shown("tea").Earlier
	equal(t, "the earlier value", string(earlier.Value), "7")
	d.commit(d.Confirm(*earlier.Delivery))
	equal(t, "the earlier write once the copy has it", d.shown("tea").Earlier, nil)
	d.push("tea 7>6 @dot1 id1 #2 mark2", delivered("dot2"))
}

func TestContextStaysValidWhileTheValueIsShown(t *testing.T) {
	for steps := range 5 {
		d := newDevice(t)
		first := edit("tea", "7")
		first.Context = "copy"
		d.mustWrite(first)
		wantError(t, d.write(first), kv.ErrStaleContext)
		second := edit("tea", "6")
		second.Context = d.shown("tea").Context
		for _, step := range []func(){
			func() { d.next() },
			d.restart,
			func() { d.commit(d.Answer(d.now, d.next(), []push.Answer{delivered("dot")})) },
			func() {
				d.commit(d.Confirm(*d.shown("tea").Delivery))
				second.Copy.Value, second.Copy.Context = []byte("107"), "merged"
				wantError(t, d.write(second), kv.ErrStaleContext)
				second.Copy.Value = []byte("7")
			},
		}[:steps] {
			step()
		}
		d.mustWrite(second)
		wantError(t, d.write(second), kv.ErrStaleContext)
	}
}

func TestContextOfAnAbsentKeyFitsOnlyThatKeyWhileItIsAbsent(t *testing.T) {
	d := newDevice(t)
	e := edit("tea", "1")
	e.Context, e.Copy.Value = queue.ContextOf(keyOf("tea"), nil, false), nil
	wantError(t, d.write(e), kv.ErrStaleContext) // an empty value is not an absent one
	e.Copy, e.Key = queue.Copy{TableID: 1, Value: []byte("expired")}, "rice"
	wantError(t, d.write(e), kv.ErrStaleContext)
	e.Key = "tea"
	d.mustWrite(e)
	d.push("tea >1 @ id1 #1 mark1 new")
	equal(t, "IsContext", []bool{queue.IsContext(e.Context), queue.IsContext("copy")}, []bool{true, false})
}

func TestRetryOfAClientIsNotQueuedAgain(t *testing.T) {
	d := newDevice(t)
	e := edit("tea", "7")
	e.Context, e.IdempotencyKey = "copy", "one"
	d.mustWrite(e)
	d.restart()
	wantError(t, d.write(e), kv.ErrNotAcknowledged)
	d.push("tea 10>7 @copy id1 #1 mark1", delivered("dot"))
	d.commit(d.Confirm(*d.shown("tea").Delivery))
	wantError(t, d.write(e), kv.ErrNotAcknowledged)
	d.pass(11 * time.Minute)
	e.IsRetry = true
	wantError(t, d.write(e), kv.ErrNotAcknowledged)
	e.IsRetry = false
	d.mustWrite(e)
}

func TestWatermarkIsTheLowestUndeliveredNumberOfItsTable(t *testing.T) {
	d := newDevice(t)
	other, recreated := edit("x", "1"), edit("c", "1")
	other.Table, recreated.Copy.TableID = "orders", 2
	d.mustWrite(edit("a", "1"), other, edit("b", "1"))
	d.push("a 10>1 @copy id1 #1 mark1; x 10>1 @copy id1 #2 mark2; b 10>1 @copy id1 #3 mark1", blocked(kv.BlockedTableReplaced), delivered("x"), delivered("b"))
	d.mustWrite(recreated, edit("a", "2"))
	d.push("c 10>1 @copy id1 #4 mark1", delivered("c"))
	d.MakeAllDue()
	d.push("a 10>1 @copy id1 #1 mark1", push.Answer{Outcome: push.Delivered, Context: "a", TableID: 2})
	request, _ := d.push("a 1>2 @a id1 #5 mark5")
	equal(t, "the table of a write after one that the new table has accepted", request.Writes[0].TableID, 2)
}

func TestRefusalEndsOnlyTheWaitsFromBeforeItsAttempt(t *testing.T) {
	d := newDevice(t)
	d.mustWrite(edit("tea", "7"))
	before, request := d.Round(), d.next()
	d.MakeAllDue()
	d.commit(d.Answer(d.now, request, []push.Answer{blocked(kv.BlockedForbidden)}))
	for round, want := range map[queue.Round]bool{before: true, d.Round(): false} {
		equal(t, "whether the queue is blocked", d.Progress(d.Position(), round, d.now).Blocked != nil, want)
		equal(t, "whether the key is blocked", d.KeyProgress(keyOf("tea"), round, d.now).Blocked != nil, want)
	}
}

func TestRefusedWritesGoLastAndAfterAPause(t *testing.T) {
	d := newDevice(t)
	d.mustWrite(edit("a", "1"), edit("b", "1"))
	_, c := d.push("a 10>1 @copy id1 #1 mark1; b 10>1 @copy id1 #2 mark1", blocked(kv.BlockedForbidden)) // b has no answer
	equal(t, "newly blocked", len(c.Blocked), 1)
	d.push("")
	d.mustWrite(edit("c", "1"))
	d.pass(time.Second)
	d.push("c 10>1 @copy id1 #3 mark1; b 10>1 @copy id1 #2 mark1", delivered("c"), delivered("b"))
	pause, _ := d.Due(d.now)
	equal(t, "the pause", pause, 59*time.Second)
	d.pass(pause)
	_, c = d.push("a 10>1 @copy id1 #1 mark1", blocked(kv.BlockedForbidden))
	equal(t, "the changes of a repeated refusal", c, queue.Changes{})
	d.restart()
	equal(t, "the list", d.List(d.now), []kv.PendingWrite{{
		Table: "stock", Key: "a", Value: []byte("1"), Age: time.Minute, State: kv.PendingBlocked, Reason: kv.BlockedForbidden, Message: "ask the operator",
	}})
	d.push("a 10>1 @copy id1 #1 mark1", delivered("a"))
	_, isDue := d.Due(d.now)
	equal(t, "whether a write is due", isDue, false)
}

func TestProgressReportsABlockedWriteOnlyAfterItWasRepeated(t *testing.T) {
	d := newDevice(t)
	d.mustWrite(edit("a", "1"))
	position := d.Position()
	states := func() string {
		all, key := d.Progress(position, d.Round(), d.now), d.KeyProgress(keyOf("a"), d.Round(), d.now)
		equal(t, "the progress of the key", key, all)
		return fmt.Sprint(all.IsDone, all.Blocked != nil)
	}
	d.push("a 10>1 @copy id1 #1 mark1", blocked(kv.BlockedForbidden))
	equal(t, "done and blocked", states(), "false true")
	d.MakeAllDue()
	equal(t, "done and blocked", states(), "false false")
	d.push("a 10>1 @copy id1 #1 mark1", blocked(kv.BlockedForbidden))
	equal(t, "done and blocked", states(), "false true")
	d.MakeAllDue()
	d.push("a 10>1 @copy id1 #1 mark1", delivered("a"))
	d.mustWrite(edit("later", "1"))
	equal(t, "done and blocked", states(), "true false")
	d.next()
	d.Failed(d.now, push.Request{}, "no route to host")
	equal(t, "the message", d.List(d.now)[0].Message, "no route to host")
}

func TestDivergedWriteWaitsForAPersonAndTheDeviceTakesANewID(t *testing.T) {
	d := newDevice(t)
	d.mustWrite(edit("a", "1"), edit("b", "1"))
	d.push("a 10>1 @copy id1 #1 mark1; b 10>1 @copy id1 #2 mark1", blocked(kv.BlockedDiverged), blocked(kv.BlockedForbidden))
	d.restart()
	d.mustWrite(edit("a", "2"))
	d.push("b 10>1 @copy id1 #2 mark1", blocked(kv.BlockedDiverged))
	n, c := d.Retry(d.now, kv.PendingKeys{Table: "stock", Key: "a"})
	d.commit(c)
	equal(t, "retried", n, 1)
	d.restart()
	d.push("a 10>1 @copy id3 #4 mark4", delivered("dot")) // under one ID, the numbers of a key must rise
	d.push("a 1>2 @dot id2 #3 mark3", delivered("dot2"))
	d.pass(day)
	d.push("")
	equal(t, "blocked", d.Summary(d.now).Blocked, 1)
}

func TestEditOfAnErasedKeyWaitsForAPerson(t *testing.T) {
	d := newDevice(t)
	d.mustWrite(edit("a", "1"))
	d.push("a 10>1 @copy id1 #1 mark1", blocked(push.BlockedErased))
	d.restart()
	d.pass(day)
	d.MakeAllDue()
	d.push("")
	equal(t, "blocked", d.Progress(d.Position(), d.Round(), d.now).Blocked != nil, true)
	n, c := d.Retry(d.now, kv.PendingKeys{All: true})
	d.commit(c)
	equal(t, "retried", n, 1)
	equal(t, "the writes sent", len(d.next().Writes), 1)
}

func TestDiscardKeepsDeliveredWritesAndIgnoresLateAnswers(t *testing.T) {
	d := newDevice(t)
	d.mustWrite(edit("a", "1"))
	d.push("a 10>1 @copy id1 #1 mark1", delivered("dot"))
	d.mustWrite(edit("a", "2"), edit("b", "2"))
	request := d.next()
	d.mustWrite(edit("a", "3"))
	n, c := d.Discard(kv.PendingKeys{All: true})
	d.commit(c)
	equal(t, "discarded", n, 3)
	equal(t, "the value", string(d.shown("a").Value), "1")
	d.mustWrite(edit("a", "4"))
	d.next()
	equal(t, "the changes of a late answer", d.Answer(d.now, request, []push.Answer{delivered("x"), delivered("y")}), queue.Changes{})
	d.restart()
	d.push("a 1>4 @dot id1 #5 mark5")
}

func TestNumbersAreNotUsedAgain(t *testing.T) {
	d := newDevice(t)
	d.mustWrite(edit("a", "1"))
	d.push("a 10>1 @copy id1 #1 mark1", delivered("dot"))
	d.commit(d.Confirm(*d.shown("a").Delivery))
	image := maps.Clone(d.store)
	d.now.Wall = time.Unix(-5, 0)
	d.restart()
	d.mustWrite(edit("b", "1"))
	d.push("b 10>1 @copy id1 #2 mark2")
	d.store, d.now.Wall = image, epoch().Add(time.Millisecond)
	d.restart()
	d.mustWrite(edit("c", "1"))
	d.push("c 10>1 @copy id1 #1001 mark1001")
}

func TestEditTimeUsesTheWallClockOnlyAcrossRestarts(t *testing.T) {
	for _, skew := range []time.Duration{-year, 0, year} {
		d := newDevice(t)
		editTime := func() time.Time {
			d.mustWrite(edit("a", string(d.shown("a").Value)+"1"))
			return d.shown("a").Time
		}
		equal(t, "the time before any report", editTime(), time.Time{})
		d.next()
		d.now.Wall = epoch().Add(skew)
		d.commit(d.ObserveTime(epoch(), d.now))
		d.pass(time.Minute)
		equal(t, "the changes of an expected report", d.ObserveTime(epoch().Add(time.Minute+time.Second), d.now), queue.Changes{})
		d.pass(day - time.Minute)
		d.restart()
		equal(t, "the time after a restart", editTime(), epoch().Add(day))
		d.now.Wall = d.now.Wall.Add(year)
		d.pass(day)
		equal(t, "the time after the wall clock has jumped", editTime(), epoch().Add(2*day))
		d.pass(day)
		d.restart()
		equal(t, "the time after another restart", editTime(), epoch().Add(3*day))
		d.now.Wall = time.Unix(0, 0)
		d.restart()
		equal(t, "the time after the wall clock was reset", editTime(), epoch().Add(3*day))
	}
}

func TestFullQueueRefusesWritesAndEvictsNothing(t *testing.T) {
	d := newDevice(t)
	d.maxBytes = 3000
	d.restart()
	large := strings.Repeat("x", 1000)
	wantError(t, d.write(edit("a", strings.Repeat("x", push.MaxValueBytes+1))), kv.ErrValueTooLarge)
	wantError(t, d.write(edit("a", large), edit("b", large), edit("c", large)), kv.ErrOverloaded)
	equal(t, "the records after a refusal", len(d.store), 0)
	d.mustWrite(edit("a", large), edit("b", large))
	d.mustWrite(edit("a", strings.ToUpper(large))) // it does not grow
	d.maxBytes = 2000
	d.restart()
	d.commit(d.Answer(d.now, d.next(), []push.Answer{delivered("a"), delivered("b")}))
	wantError(t, d.write(edit("c", "1")), kv.ErrOverloaded)
	d.commit(d.Confirm(slices.Collect(d.Deliveries())...))
	d.mustWrite(edit("c", large))
}

func TestPushesKeepTheirLimits(t *testing.T) {
	d := newDevice(t)
	for i := range 300 {
		d.mustWrite(edit(strconv.Itoa(i), "1"))
	}
	for i, size := range []int{100 << 10, 30 << 10, 30 << 10, 30 << 10} {
		d.mustWrite(edit(fmt.Sprint("large", i), strings.Repeat("x", size)))
	}
	for i := range 5 {
		d.mustWrite(edit(fmt.Sprint("small", i), strings.Repeat("x", 15<<10)))
	}
	var lengths []int
	for request := d.next(); len(request.Writes) > 0; request = d.next() {
		lengths = append(lengths, len(request.Writes))
		d.Answer(d.now, request, slices.Repeat([]push.Answer{delivered("dot")}, len(request.Writes)))
	}
	equal(t, "the writes in each push, with the smallest and the first large one", lengths, []int{256, 44 + 3 + 2, 2 + 1, 1})
}

// BenchmarkWrite takes one write through all its states, behind a backlog of blocked ones.
func BenchmarkWrite(b *testing.B) {
	for _, backlog := range []int{0, 10_000, 100_000} {
		b.Run(strconv.Itoa(backlog), func(b *testing.B) {
			d := newDevice(b)
			for i := range backlog {
				d.mustWrite(edit(strconv.Itoa(i), "1"))
				d.Answer(d.now, d.next(), []push.Answer{blocked(kv.BlockedForbidden)})
			}
			for b.Loop() {
				d.mustWrite(edit("tea", "1"))
				d.Answer(d.now, d.next(), []push.Answer{delivered("dot")})
				d.commit(d.Confirm(*d.shown("tea").Delivery))
				d.Summary(d.now)
				d.Progress(d.Position(), d.Round(), d.now)
			}
		})
	}
}
