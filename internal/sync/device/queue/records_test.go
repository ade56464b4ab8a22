package queue_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// sample returns a device whose records use every field.
func sample(tb testing.TB) *device {
	tb.Helper()
	d := newDevice(tb)
	d.commit(d.ObserveTime(epoch().Add(time.Hour+5), d.now))
	created := edit("rice", "3")
	created.Copy, created.TTL, created.IdempotencyKey = queue.Copy{TableID: 1}, new(time.Minute), "one"
	created.Expires = epoch().Add(day)
	d.mustWrite(edit("tea", "7"), created)
	d.push("tea 10>7 @copy id1 #1 mark1; rice >3 @ id1 #2 mark1 new", delivered("dot"), blocked(kv.BlockedDiverged))
	d.mustWrite(edit("tea", "6"))
	d.next()
	d.mustWrite(edit("tea", ""), edit("salt", "1"))
	d.push("tea 7>6 @dot id2 #3 mark3; salt 10>1 @copy id2 #5 mark3", push.Answer{Outcome: push.Later}, blocked(kv.BlockedDiverged))
	d.store = withoutVersions(d.store) // as earlier releases have left it
	return d
}

// The sample is never rewritten: a later format gets a file of its own, and this one must still open.
func TestStoredFormat(t *testing.T) {
	sample(t).opensLike("testdata/format1.txt")
}

func TestStoredFormatOfKeptExpiriesDiscardsAndLostTimes(t *testing.T) {
	d := sample(t)
	d.mustWrite(edit("salt", "2"))
	_, c := d.Discard(kv.PendingKeys{Table: "stock", Key: "salt"})
	d.commit(c)
	d.now.Wall = epoch().Add(-day)
	d.restart()
	d.mustWrite(edit("salt", "3"))
	var text strings.Builder
	for _, r := range d.records() {
		fmt.Fprintf(&text, "%x %x\n", r.Key, r.Value)
	}
	golden, err := os.ReadFile("testdata/format2_flags.txt")
	if err != nil {
		t.Fatal(err, "\n", text.String())
	}
	equal(t, "the records", text.String(), string(golden))
	d.opensLike("testdata/format2_flags.txt")
}

// opensLike checks that the device shows the same after its records have been replaced by those of a file.
func (d *device) opensLike(file string) {
	d.t.Helper()
	list, tea, rice := d.List(d.now), d.shown("tea"), d.shown("rice")
	golden, err := os.ReadFile(file)
	wantError(d.t, err, nil)
	clear(d.store)
	for line := range strings.Lines(string(golden)) {
		var key, value []byte
		_, err := fmt.Sscanf(line, "%x %x", &key, &value)
		wantError(d.t, err, nil)
		d.store[string(key)] = value
	}
	d.restart()
	equal(d.t, "the list", d.List(d.now), list)
	equal(d.t, "what is shown", []queue.Shown{d.shown("tea"), d.shown("rice")}, []queue.Shown{tea, rice})
}

func TestAStoredMoveOpensWhole(t *testing.T) {
	d, del := newDevice(t), edit("tea", "")
	del.MovedTo = "rice"
	d.mustWrite(edit("rice", "7"))
	d.mustWrite(del)
	d.opensLike("testdata/format3_moves.txt")
	equal(t, "the writes that may be sent", len(d.next().Writes), 1)
}

func TestStoredKeptWritesOpenWhole(t *testing.T) {
	d, del := newDevice(t), edit("tea", "")
	del.MovedTo = "rice"
	put := edit("rice", "7")
	put.TTL = new(time.Minute)
	d.ObserveSendTime("stock", epoch().UnixMilli())
	d.mustWrite(put)
	d.mustWrite(del)
	d.next() // this attempt gets no answer
	first := d.next()
	d.commit(d.Answer(d.now, first, []push.Answer{{Outcome: push.Delivered, Context: "dot", TableID: 2, Reason: push.NoMajority}}))
	d.opensLike("testdata/format4.txt")

	questions := d.Kept(1)
	equal(t, "the question", questions, []lost.Entry{{Table: "stock", TableID: 2, Key: []byte("rice"), Context: "dot", IsDelivered: true}})
	d.commit(d.DecideKept(questions, []lost.Answer{{Verdict: lost.Lost}}))
	again := d.next().Writes[0]
	equal(t, "the write", again, first.Writes[0])
	equal(t, "its checks", d.Checks(&again), push.Checks{IsRepeated: true, IsResent: true, Sources: []push.Source{{Key: "tea"}}})
}

func TestStoredRetainedWritesOpenWhole(t *testing.T) {
	d := newDevice(t)
	deliverAlone := func(key, value string) {
		d.mustWrite(edit(key, value))
		d.commit(d.Answer(d.now, d.next(), []push.Answer{{Outcome: push.Delivered, Context: key + value, Reason: push.NoMajority}}))
	}
	deliverAlone("rice", "7")
	d.confirmAll()
	deliverAlone("tea", "7")
	deliverAlone("tea", "6")
	d.commit(d.DecideKept(d.Kept(2)[1:], []lost.Answer{{Verdict: lost.Present}}))
	d.opensLike("testdata/format4_retained.txt")

	tea := push.Delivery{Table: "stock", TableID: 1, Key: "tea", Context: "tea6 kept=tea6 with=tea7"}
	equal(t, "the deliveries", slices.Collect(d.Deliveries()), []push.Delivery{tea})
	equal(t, "the retained keys", d.ShowRetained().Keys, []queue.Key{keyOf("rice")})
}

func TestDamageIsAnError(t *testing.T) {
	d := sample(t)
	open := func(records []queue.Record) error {
		_, err := queue.Open(queue.Config{}, records, d.now)
		return err
	}
	for i, r := range d.records() {
		wantError(t, open(slices.Delete(d.records(), i, i+1)), queue.ErrDamaged)
		for at := range len(r.Value) {
			flipped, cut := d.records(), d.records()
			flipped[i].Value[at] ^= 4
			cut[i].Value = cut[i].Value[:at]
			wantError(t, open(flipped), queue.ErrDamaged)
			wantError(t, open(cut), queue.ErrDamaged)
		}
		moved := d.records()
		moved[i].Key[0]++
		wantError(t, open(moved), queue.ErrDamaged)
	}
	newer := d.records()
	newer[1] = withChecksum(newer[1].Key, []byte{5})
	wantError(t, open(newer), queue.ErrNewer)
}

func withChecksum(key, body []byte) queue.Record {
	sum := crc32.Checksum(slices.Concat(key, body), crc32.MakeTable(crc32.Castagnoli))
	return queue.Record{Key: key, Value: binary.BigEndian.AppendUint32(slices.Clone(body), sum)}
}

// FuzzOpen replaces one record of the sample. A queue that opens must be usable, and must open again.
func FuzzOpen(f *testing.F) {
	for i, r := range sample(f).records() {
		f.Add(uint8(i), r.Value[:len(r.Value)-crc32.Size])
	}
	f.Fuzz(func(t *testing.T, i uint8, body []byte) {
		d := sample(t)
		key := d.records()[int(i)%len(d.store)].Key
		d.store[string(key)] = withChecksum(key, body).Value
		if _, err := queue.Open(queue.Config{}, d.records(), d.now); err != nil {
			if !errors.Is(err, queue.ErrDamaged) && !errors.Is(err, queue.ErrNewer) {
				t.Fatal(err)
			}
			return
		}
		d.restart()
		_, c := d.Retry(d.now, kv.PendingKeys{All: true})
		d.commit(c)
		for request := d.next(); len(request.Writes) > 0; request = d.next() {
			d.commit(d.Answer(d.now, request, slices.Repeat([]push.Answer{delivered("dot")}, len(request.Writes))))
			d.restart()
		}
		d.commit(d.Confirm(slices.Collect(d.Deliveries())...))
		equal(t, "the keys that are left", slices.Collect(d.Keys()), nil)
	})
}

func TestStoredFormatOfSendTimes(t *testing.T) {
	announced := epoch().Add(time.Hour).UnixMilli()
	d := newDevice(t)
	d.ObserveSendTime("stock", announced)
	d.ObserveSendTime("stock", announced-1)
	d.mustWrite(edit("tea", "7"))
	d.next()
	d.mustWrite(edit("rice", "3"))
	var text strings.Builder
	for _, r := range d.records() {
		fmt.Fprintf(&text, "%x %x\n", r.Key, r.Value)
	}
	golden, err := os.ReadFile("testdata/format2_send_times.txt")
	if err != nil {
		t.Fatal(err, "\n", text.String())
	}
	equal(t, "the records", text.String(), string(golden))

	d.pass(year)
	d.opensLike("testdata/format2_send_times.txt")
	d.ObserveSendTime("stock", announced) // as from a copy whose table the feed no longer has
	writes := d.next().Writes
	equal(t, "the send times", []int64{writes[0].SendTime, writes[1].SendTime}, []int64{announced, d.now.Wall.UnixMilli()})
}
