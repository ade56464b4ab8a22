package queue_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

func numberIn[T string | []byte](value T) int {
	n, _ := strconv.Atoi(string(value))
	return n
}

// summed returns a save to a table whose handler adds up the changes.
func summed(seen entry, value string) queue.Save {
	s := saveOf(seen, value)
	s.Merge = func(in queue.Sides) ([]byte, bool) {
		return []byte(strconv.Itoa(numberIn(in.Shown) + numberIn(in.Saved) - numberIn(in.Base))), true
	}
	return s
}

func (d *device) readTea() entry { return entry{string(d.shown("tea").Value), d.shown("tea").Context} }

// showingSix returns a device at which 10 was put as 7, and saved as 9.
func showingSix(t *testing.T) (_ *device, nine entry) {
	t.Helper()
	d := newDevice(t)
	d.mustWrite(edit("tea", "7"))
	nine = d.mustSave(summed(ten(), "9"))
	equal(t, "what is shown", d.readTea().value, "6")
	return d, nine
}

func TestEditOfAMergeWaitsUntilOneCoreHasAllItsWrites(t *testing.T) {
	confirm := func(d *device, dot string) {
		d.commit(d.Confirm(push.Delivery{Table: "stock", TableID: 1, Key: "tea", Context: dot}))
	}
	for _, when := range []string{"waiting", "delivered", "confirmed"} {
		d, _ := showingSix(t)
		six := d.mustSave(summed(d.readTea(), "6")) // unchanged
		editIf := func(state string) {
			if d.restart(); state == when {
				d.mustSave(summed(six, "5"))
			}
		}
		editIf("waiting")
		d.push("tea 10>7 @copy id1 #1 mark1", delivered("dot7"))
		d.push("tea 10>9 @copy id1 #2 mark2", delivered("dot9"))
		editIf("delivered")
		d.confirmAll()
		editIf("confirmed")
		d.restart()
		confirm(d, "dot9")
		d.push("")
		d.ForgetConfirmations()
		confirm(d, "copy")
		confirm(d, "dot7")
		d.push("")
		confirm(d, "dot9")
		d.push("tea 6>5 @ id1 #3 mark3")
	}
}

func TestEditOfAMergeWithTheCopyWaitsForThatVersion(t *testing.T) {
	d, late := newDevice(t), summed(ten(), "9")
	late.Copy.Value, late.Copy.Context = []byte("20"), "newer"
	d.mustSave(late)
	d.mustSave(summed(d.readTea(), "18"))
	d.push("tea 10>9 @copy id1 #1 mark1", delivered("dot9"))
	d.restart()
	d.commit(d.Confirm(push.Delivery{Table: "stock", TableID: 1, Key: "tea", Context: "dot9"}))
	d.push("")
	d.commit(d.Confirm(push.Delivery{Table: "stock", TableID: 1, Key: "tea", Context: "newer"}))
	d.push("tea 19>18 @ id1 #2 mark2")
}

func TestSavesOfOneFormAreCombinedUnderAMerge(t *testing.T) {
	d, nine := showingSix(t)
	stale := edit("tea", "1")
	stale.Context = nine.context
	wantError(t, d.write(stale), kv.ErrStaleContext)
	d.mustSave(summed(nine, "8"))
	equal(t, "what is shown", d.readTea().value, "5")
	d.push("tea 10>7 @copy id1 #1 mark1", delivered("dot7"))
	d.push("tea 10>8 @copy id1 #2 mark2")
}

func TestRefusedSaveIsShownWithoutItsMergeAndCanBeCorrected(t *testing.T) {
	d, _ := showingSix(t)
	d.push("tea 10>7 @copy id1 #1 mark1", delivered("dot7"))
	_, c := d.push("tea 10>9 @copy id1 #2 mark2", blocked(kv.BlockedInvalidValue))
	equal(t, "the changed keys", c.Keys, []queue.Key{keyOf("tea")})
	equal(t, "what is shown", d.readTea().value, "9")
	d.mustWrite(edit("tea", "8"))
	d.push("tea 10>8 @copy id1 #2 mark2")
}

func TestEditOfAMergeWithADiscardedWriteIsRebased(t *testing.T) {
	d, _ := showingSix(t)
	six := d.readTea()
	d.mustWrite(edit("tea", "5"))
	d.push("tea 10>7 @copy id1 #1 mark1", blocked(kv.BlockedDiverged))
	_, c := d.Discard(kv.PendingKeys{All: true})
	d.commit(c)
	d.mustSave(summed(six, "4"))
	d.push("tea 10>9 @copy id1 #2 mark2", delivered("dot9"))
	d.confirmAll()
	d.push("tea 6>5 @(rebase) id1 #3 mark3", delivered("dot5"))
	d.confirmAll()
	d.push("tea 6>4 @(rebase) id2 #4 mark4")
}

func TestMergeCountsTowardsTheQueueButNotTowardsAPush(t *testing.T) {
	d := newDevice(t)
	d.maxBytes = push.MaxValueBytes
	d.restart()
	withMergeOf := func(size int) queue.Save {
		s := merged(saveOf(ten(), "9"))
		s.Merge = func(queue.Sides) ([]byte, bool) { return make([]byte, size), true }
		return s
	}
	d.refuses(withMergeOf(push.MaxValueBytes), kv.ErrOverloaded)
	d.mustSave(withMergeOf(2 * push.MaxBatchBytes))
	d.push("tea 10>9 @copy id1 #1 mark1", delivered("dot"))
	d.confirmAll()
	equal(t, "the bytes", d.Summary(d.now).Bytes, 0)
}

// The cluster takes its own value of a named version as the base, as a core does.
func TestFormsOfAnyAgeAreShownAndCountedOnce(t *testing.T) {
	for seed := range uint64(100) {
		r, d := rand.New(rand.NewPCG(seed, 0)), newDevice(t)
		forms, want := []entry{ten()}, 10
		cluster, versions := 10, map[string]int{"copy": 10}
		deliver := func() {
			d.commit(d.Confirm(slices.Collect(d.Awaited())...))
			request := d.next()
			for _, w := range request.Writes {
				base, isNamed := versions[w.Context]
				if !isNamed {
					base = numberIn(w.Base)
				}
				dot := fmt.Sprint("dot", w.Number)
				cluster += numberIn(w.Value) - base
				versions[dot] = numberIn(w.Value)
				d.commit(d.Answer(d.now, request, []push.Answer{delivered(dot)}))
			}
		}
		for i := range 30 {
			change := 1 + r.IntN(3)
			want += change
			if form := forms[max(len(forms)-1-r.IntN(6), 0)]; r.IntN(4) > 0 {
				s := summed(form, strconv.Itoa(numberIn(form.value)+change))
				s.IdempotencyKey = strconv.Itoa(i)
				forms = append(forms, d.mustSave(s))
			} else {
				d.mustWrite(edit("tea", strconv.Itoa(want)))
			}
			[]func(){deliver, d.restart, func() { d.pass(time.Minute) }, func() {}}[r.IntN(4)]()
			forms = append(forms, d.readTea())
			equal(t, fmt.Sprint("what is shown with seed ", seed), numberIn(d.readTea().value), want)
		}
		for range 30 {
			deliver()
		}
		equal(t, fmt.Sprint("the cluster's value with seed ", seed), cluster, want)
	}
}

// The sample is never rewritten once the format is released.
func TestStoredFormatOfMerges(t *testing.T) {
	d, nine := showingSix(t)
	d.mustWrite(edit("tea", "5"))
	d.mustSave(summed(nine, "8"))
	d.opensLike("testdata/format3_merges.txt")
}
