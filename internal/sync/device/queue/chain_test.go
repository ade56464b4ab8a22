package queue_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// chained returns a device that has written each value of tea in a run of its own.
func chained(t *testing.T, values ...string) *device {
	t.Helper()
	d := newDevice(t)
	for _, value := range values {
		d.mustWrite(edit("tea", value))
		d.restart()
	}
	return d
}

func TestLoadedWriteIsNeverReplaced(t *testing.T) {
	d := chained(t, "9", "", "7")
	d.mustWrite(edit("tea", "6"))
	d.mustWrite(edit("tea", "5"))
	equal(t, "the number of writes", d.Summary(d.now).Writes, 4)
	for i, want := range []string{
		"tea 10>9 @copy id1 #1 mark1", "tea 9> @dot0 id1 #2 mark2", "tea >7 @dot1 id1 #3 mark3 new", "tea 7>5 @dot2 id1 #4 mark4",
	} {
		d.push(want, delivered(fmt.Sprint("dot", i)))
		d.restart()
		equal(t, "the value", string(d.shown("tea").Value), "5")
	}
	d.commit(d.Confirm(*d.shown("tea").Delivery))
	equal(t, "the number of records", len(withoutVersions(d.store)), 1)
}

func TestChainOfWritesIsBoundedInBytes(t *testing.T) {
	d := newDevice(t)
	d.maxBytes = 4000
	for i := range 9 {
		d.restart()
		d.mustWrite(edit("tea", strings.Repeat(strconv.Itoa(i), 1000)))
		equal(t, "whether it is within its limit", d.Summary(d.now).Bytes <= d.maxBytes, true)
	}
	d.restart()
	wantError(t, d.write(edit("rice", strings.Repeat("x", 3000))), kv.ErrOverloaded)
	equal(t, "the writes after a refusal", d.Summary(d.now).Writes, 2)
}

func TestChainContinuesAfterARetry(t *testing.T) {
	d := chained(t, "9", "8", "7")
	d.push("tea 10>9 @copy id1 #1 mark1", blocked(kv.BlockedDiverged))
	n, c := d.Retry(d.now, kv.PendingKeys{All: true})
	d.commit(c)
	equal(t, "retried", n, 1)
	d.restart()
	d.push("tea 10>9 @copy id2 #4 mark4", delivered("dot1"))
	d.push("tea 9>8 @dot1 id1 #2 mark2", delivered("dot2"))
	d.push("tea 8>7 @dot2 id1 #3 mark3", delivered("dot3"))
}

func TestDiscardingADivergedWriteKeepsTheLaterOnes(t *testing.T) {
	for _, which := range []kv.PendingKeys{{All: true}, {Table: "stock", Key: "tea"}} {
		d := chained(t, "9", "8", "7", "6")
		d.push("tea 10>9 @copy id1 #1 mark1", delivered("dot1"))
		d.push("tea 9>8 @dot1 id1 #2 mark2", blocked(kv.BlockedDiverged))
		n, c := d.Discard(which)
		d.commit(c)
		equal(t, "discarded", n, 1)
		d.restart()
		equal(t, "the value", string(d.shown("tea").Value), "6")
		request, _ := d.push("tea 8>7 @(rebase) id1 #3 mark3", delivered("dot3"))
		equal(t, "the table", request.Writes[0].TableID, 1)
		d.push("") // until the core has the write before it
		d.confirmAll()
		d.push("tea 7>6 @(rebase) id1 #4 mark4", delivered("dot4"))
		d.restart()
		d.mustWrite(edit("tea", "5"))
		five := entry{"5", d.shown("tea").Context}
		d.confirmAll()
		d.push("tea 6>5 @(rebase) id2 #5 mark5", delivered("dot5"))
		d.confirmAll()
		d.mustWrite(edit("tea", "9"))
		d.push("tea 10>9 @copy id2 #6 mark6", delivered("dot6"))
		d.mustSave(saveOf(five, "4"))
		d.confirmAll()
		d.push("tea 5>4 @(rebase) id2 #7 mark7")
	}
}

func TestDiscardRemovesAChainThatHasNotDiverged(t *testing.T) {
	d := chained(t, "9", "8", "7")
	d.push("tea 10>9 @copy id1 #1 mark1", push.Answer{Outcome: push.Later})
	n, c := d.Discard(kv.PendingKeys{All: true})
	d.commit(c)
	equal(t, "discarded", n, 3)
	d.restart()
	equal(t, "the number of records", len(withoutVersions(d.store)), 1)
}
