package queue_test

import (
	"slices"
	"testing"
	"time"

	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

const issuer queue.Issuer = 17

// entry is what a client has read of the key "tea".
type entry struct{ value, context string }

// ten returns the entry of the copy.
func ten() entry { return entry{"10", "copy" + issuer.CopySuffix(1)} }

// saveOf returns the first attempt at a save, with its base.
func saveOf(seen entry, value string) queue.Save {
	s := queue.Save{Edit: edit("tea", value), Base: new([]byte(seen.value)), IsFirst: true}
	s.Context, s.IdempotencyKey = seen.context, seen.value+">"+value
	return s
}

func retryOf(s queue.Save, age time.Duration) queue.Save {
	s.IsFirst, s.RetryAge, s.Base = false, age, nil
	return s
}

func (d *device) save(s queue.Save) (entry, error) {
	context, c, err := d.Save(d.now, s)
	d.commit(c)
	return entry{string(s.Value), context}, err
}

func (d *device) mustSave(s queue.Save) entry {
	d.t.Helper()
	saved, err := d.save(s)
	wantError(d.t, err, nil)
	return saved
}

func (d *device) refuses(s queue.Save, want error) {
	d.t.Helper()
	_, err := d.save(s)
	wantError(d.t, err, want)
}

func (d *device) confirmAll() {
	d.commit(d.Confirm(slices.AppendSeq(slices.Collect(d.Deliveries()), d.Awaited())...))
}

// merged gives a save a copy in which the key has been merged to 107.
func merged(s queue.Save) queue.Save {
	s.Copy.Value, s.Copy.Context = []byte("107"), "both"
	return s
}

func TestSaveNamesAVersionOnlyIfThatIsItsBase(t *testing.T) {
	d := newDevice(t)
	seven := d.mustSave(saveOf(ten(), "7"))
	equal(t, "the context", d.shown("tea").Context, seven.context)
	d.push("tea 10>7 @copy id1 #1 mark1", delivered("dot7"))
	d.confirmAll()
	d.restart()
	d.mustSave(merged(saveOf(entry{"107", "both" + issuer.CopySuffix(1)}, "106")))
	d.mustSave(merged(saveOf(seven, "5")))
	d.mustSave(merged(saveOf(ten(), "9")))
	equal(t, "what is shown", string(d.shown("tea").Value), "9")
	d.restart()
	d.push("tea 107>106 @both id1 #2 mark2", delivered("a"))
	d.push("tea 7>5 @dot7 id1 #3 mark3", delivered("b"))
	d.push("tea 10>9 @copy id1 #4 mark4", delivered("c"))
}

func TestSaveOfAnUndeliveredWriteGetsItsDot(t *testing.T) {
	d := newDevice(t)
	seven := d.mustSave(saveOf(ten(), "7"))
	d.mustSave(saveOf(ten(), "9"))
	d.mustSave(saveOf(seven, "6"))
	d.restart()
	d.push("tea 10>7 @copy id1 #1 mark1", delivered("dot7"))
	d.push("tea 10>9 @copy id1 #2 mark2", delivered("dot9"))
	d.push("tea 7>6 @dot7 id1 #3 mark3")
}

func TestSaveOfAReplacedValueWaitsForTheCurrentCore(t *testing.T) {
	d := newDevice(t)
	seven := d.mustSave(saveOf(ten(), "7"))
	d.mustSave(saveOf(seven, "6"))
	d.mustSave(saveOf(seven, "5"))
	d.push("tea 10>6 @copy id1 #1 mark1", delivered("dot6"))
	for _, reconnect := range []func(){func() {}, func() { d.ForgetConfirmations() }, d.restart} {
		reconnect()
		d.push("")
		equal(t, "what is awaited", slices.Collect(d.Awaited()), []push.Delivery{{Table: "stock", TableID: 1, Key: "tea", Context: "dot6"}})
		d.confirmAll()
		d.push("tea 7>5 @ id1 #2 mark2")
	}
}

func TestAResentWriteWithoutAContextStillSaysWhatItHasSeen(t *testing.T) {
	d := newDevice(t)
	seven := d.mustSave(saveOf(ten(), "7"))
	d.mustSave(saveOf(seven, "6"))
	d.mustSave(saveOf(seven, "5"))
	d.push("tea 10>6 @copy id1 #1 mark1", delivered("dot6"))
	d.confirmAll()
	first, _ := d.push("tea 7>5 @ id1 #2 mark2")
	equal(t, "what it has seen", d.Checks(&first.Writes[0]).Seen, []string{"dot6"})
	d.commit(d.Answer(d.now, first, []push.Answer{{Outcome: push.Delivered, Context: "dot5", Reason: push.NoMajority}}))

	d.restart()
	d.commit(d.DecideKept(d.Kept(1), []lost.Answer{{Verdict: lost.Lost}}))
	equal(t, "its checks", d.Checks(&d.next().Writes[0]), push.Checks{IsResent: true, Seen: []string{"dot6"}})
}

func TestSaveOfADiscardedWriteIsRebased(t *testing.T) {
	d := newDevice(t)
	seven := d.mustSave(saveOf(ten(), "7"))
	d.mustSave(saveOf(ten(), "9"))
	d.mustSave(saveOf(seven, "6"))
	d.push("tea 10>7 @copy id1 #1 mark1", blocked(kv.BlockedDiverged))
	_, c := d.Discard(kv.PendingKeys{All: true})
	d.commit(c)
	d.mustSave(saveOf(seven, "5"))
	d.push("tea 10>9 @copy id1 #2 mark2", delivered("dot9"))
	d.push("tea 7>6 @(rebase) id1 #3 mark3", delivered("dot6"))
	d.push("tea 7>5 @(rebase) id2 #4 mark4")
}

func TestSaveOfAnAbsentKeyNeedsNoBase(t *testing.T) {
	d := newDevice(t)
	s := saveOf(entry{context: issuer.AbsentContext(keyOf("tea"), 1)}, "3")
	s.Base = nil
	d.mustSave(s)
	d.push("tea >3 @ id1 #1 mark1 new")
}

func TestSaveIsRefusedWithoutAUsableEntry(t *testing.T) {
	d := newDevice(t)
	seven := d.mustSave(saveOf(ten(), "7"))
	d.mustWrite(edit("tea", "1"))
	s := saveOf(seven, "6")
	s.Base = nil
	d.refuses(s, kv.ErrStaleContext)
	d.refuses(saveOf(entry{"8", seven.context}, "6"), kv.ErrBadContext)
	d.refuses(saveOf(entry{"10", "not base64" + issuer.CopySuffix(1)}, "6"), kv.ErrBadContext)

	foreign := saveOf(entry{"10", "copy" + (issuer + 1).CopySuffix(1)}, "6")
	d.refuses(foreign, kv.ErrStaleContext)
	d.refuses(retryOf(foreign, time.Second), kv.ErrNotAcknowledged)

	replaced := saveOf(ten(), "6")
	replaced.Copy.TableID = 2
	d.refuses(replaced, kv.ErrBadContext)
	replaced.AcceptsOldWrites = true
	d.mustSave(replaced)
	d.push("tea 10>1 @copy id1 #1 mark1", push.Answer{Outcome: push.Delivered, Context: "dot", TableID: 2})
	equal(t, "the table", d.next().Writes[0].TableID, 1)
}

// The entries of version 0.1.0 do not say which device has issued them.
func TestSaveOfAnEntryWithoutAnOriginIsNotRetried(t *testing.T) {
	d := newDevice(t)
	s := merged(saveOf(entry{"10", "copy" + push.CopySuffix}, "7"))
	d.refuses(retryOf(s, time.Second), kv.ErrNotAcknowledged)
	equal(t, "the repetition", d.mustSave(s), d.mustSave(retryOf(s, time.Second)))
	d.push("tea 10>7 @copy id1 #1 mark1")
}

func TestRepeatedSaveIsRecognizedWithinTheLog(t *testing.T) {
	d := newDevice(t)
	d.maxSaves = 2
	d.restart()
	first := saveOf(ten(), "7")
	seven := d.mustSave(retryOf(first, year)) // the first attempt was lost
	d.push("tea 10>7 @copy id1 #1 mark1", delivered("dot"))
	d.confirmAll()
	d.pass(year)
	d.restart()
	equal(t, "the repetition", d.mustSave(retryOf(first, year)), seven)
	d.push("")

	eight := d.mustSave(saveOf(ten(), "8"))
	six := d.mustSave(saveOf(eight, "6"))
	d.pass(year) // perhaps only the wall clock has jumped
	d.restart()
	d.refuses(retryOf(first, 0), kv.ErrNotAcknowledged)
	d.refuses(retryOf(first, time.Hour), kv.ErrNotAcknowledged)
	d.pass(time.Hour)
	d.mustSave(retryOf(saveOf(six, "5"), time.Minute))
}

// The sample is never rewritten once the format is released.
func TestStoredFormatOfSaves(t *testing.T) {
	d := sample(t)
	d.pass(time.Minute)
	nine := d.mustSave(saveOf(ten(), "9"))
	d.mustSave(saveOf(nine, "8"))
	d.mustSave(saveOf(nine, "4"))
	d.opensLike("testdata/format2.txt")
}
