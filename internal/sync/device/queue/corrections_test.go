package queue_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// refused returns a device whose write of 999 is blocked as invalid.
func refused(t *testing.T) *device {
	t.Helper()
	d := newDevice(t)
	d.mustWrite(edit("tea", "999"))
	d.push("tea 10>999 @copy id1 #1 mark1", blocked(kv.BlockedInvalidValue))
	return d
}

func TestWaitForARefusedWriteIncludesItsCorrection(t *testing.T) {
	d := refused(t)
	upTo := d.Position()
	d.mustWrite(edit("rice", "3"), edit("tea", "99"))
	equal(t, "the progress", d.Progress(upTo, d.Round(), d.now), queue.Progress{})
	d.push("rice 10>3 @copy id1 #2 mark1; tea 10>99 @copy id1 #1 mark1", blocked(kv.BlockedForbidden), blocked(kv.BlockedInvalidValue))
	equal(t, "the blocked key", d.Progress(upTo, d.Round(), d.now).Blocked.Key, "tea")
	d.mustWrite(edit("tea", "9"))
	d.push("tea 10>9 @copy id1 #1 mark1", delivered("dot"))
	equal(t, "the progress", d.Progress(upTo, d.Round(), d.now), queue.Progress{IsDone: true})
}

func TestFullQueueTakesACorrectionThatNeedsNoRoom(t *testing.T) {
	d := refused(t)
	d.maxBytes = d.Summary(d.now).Bytes
	d.restart()
	_, err := d.Write(d.now, edit("tea", "9999"))
	equal(t, "a longer value is refused", errors.Is(err, kv.ErrOverloaded), true)
	d.mustWrite(edit("tea", "9"))
	d.push("tea 10>9 @copy id1 #1 mark1", delivered("dot"))
}

func TestCorrectedWriteIsNotReportedAsBlocked(t *testing.T) {
	_, c := chained(t, "999", "9").push("tea 10>999 @copy id1 #1 mark1", blocked(kv.BlockedInvalidValue))
	equal(t, "the number of blocked writes", len(c.Blocked), 0)
}

func TestRepeatingARefusedValueDoesNotStoreItAgain(t *testing.T) {
	d := refused(t)
	d.MakeAllDue()
	_, c := d.push("tea 10>999 @copy id1 #1 mark1", blocked(kv.BlockedInvalidValue))
	equal(t, "the records, which are the note and the header", len(c.Records), 2)
}

// uploading returns a device that has begun to upload a large write.
func uploading(t *testing.T) *device {
	t.Helper()
	d := newDevice(t)
	d.mustWrite(edit("tea", strings.Repeat("9", 100_000)))
	d.next()
	return d
}

// pushLarge begins the push of the next write, and applies its answer, if there is one.
func (d *device) pushLarge(answers ...push.Answer) {
	request := d.next()
	_, c := d.BeginLargePush(&request.Writes[0])
	d.commit(c)
	if len(answers) > 0 {
		d.commit(d.Answer(d.now, request, answers))
	}
}

func TestPartOfAnUploadStoresNothing(t *testing.T) {
	d := refused(t)
	d.mustWrite(edit("tea", strings.Repeat("9", 100_000)))
	d.commit(d.NotApplied(d.next().Writes...))
	request, c := d.Next(d.now)
	equal(t, "the number of records", len(c.Records)+len(d.NotApplied(request.Writes...).Records), 0)
}

func TestLargeWriteIsCorrectableDuringItsUploadAndAfterARestart(t *testing.T) {
	d := uploading(t)
	d.restart()
	d.pushLarge(blocked(kv.BlockedInvalidValue))
	d.MakeAllDue()
	repeated := d.next()
	d.mustWrite(edit("tea", "9"))
	isPending, _ := d.BeginLargePush(&repeated.Writes[0])
	equal(t, "whether the refused value is pushed", isPending, false)
	d.push("tea 10>9 @copy id1 #1 mark1")
}

func TestLargeWriteWhoseAnswerWasLostIsNotCorrected(t *testing.T) {
	d := uploading(t)
	d.pushLarge()
	d.commit(d.NotApplied(d.next().Writes...))
	d.pushLarge(blocked(kv.BlockedInvalidValue))
	d.mustWrite(edit("tea", "9"))
	equal(t, "the number of blocked writes", d.Summary(d.now).Blocked, 1)
}

// The sample is never rewritten once the format is released.
func TestStoredFormatOfNotes(t *testing.T) {
	d := refused(t)
	d.opensLike("testdata/format3.txt")
	d.mustWrite(edit("tea", "9"))
	d.push("tea 10>9 @copy id1 #1 mark1", delivered("dot"))
	d.confirmAll()
	equal(t, "the number of records", len(withoutVersions(d.store)), 1)
}
