package systemtest_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// These tests cover hours, so they drive a queue with a clock of their own, and push its writes to a real node. The
// office pushes too, which lets its edits have times in the past.

// timedEdit is a put, or a delete if it has no value. Its time counts from the creation of the key.
type timedEdit struct {
	at    time.Duration
	value []byte
	// isVoid is set if it changes nothing, or cancels out with its neighbors.
	isVoid bool
}

func (e timedEdit) String() string { return fmt.Sprintf("%v %s", e.at, e.value) }

// offlineHistory has the edits that a device and the office make of the same first value, which may be absent.
type offlineHistory struct {
	first  []byte
	device []timedEdit
	office timedEdit
	// officeArrives is the time of the device's first edit that arrives after the office's.
	officeArrives time.Duration
}

// pushedKey delivers the writes of one history to a key of the table stock.
type pushedKey struct {
	offlineHistory

	t      *testing.T
	node   *kvnode.Node
	sender push.Sender
	key    string
	began  time.Time
	// copied is the answer to the first value. hasOffice is set once the office's edit is delivered.
	copied    push.Answer
	hasOffice bool
}

func newPushedKey(t *testing.T, n *kvnode.Node, sender push.Sender, key string, h offlineHistory) *pushedKey {
	t.Helper()
	k := &pushedKey{offlineHistory: h, t: t, node: n, sender: sender, key: key, began: time.Now().Add(-100 * time.Hour)}
	if h.first != nil {
		k.copied = k.send(k.writeOf('c', timedEdit{value: h.first}, nil, push.Answer{}))
	}
	return k
}

// writeOf returns the push of an edit by one of the key's writers.
func (k *pushedKey) writeOf(writer byte, e timedEdit, base []byte, read push.Answer) push.Write {
	w := push.Write{
		Device: push.DeviceID{writer}, Number: uint64(e.at) + 1, Table: "stock", TableID: read.TableID, Key: k.key, Context: read.Context,
		Value: e.value, IsDelete: e.value == nil, Base: base, IsNew: base == nil, EditTime: k.began.Add(e.at),
	}
	copy(w.Device[1:], k.key)
	return w
}

func (k *pushedKey) answerTo(w push.Write) (answer push.Answer) {
	await(k.t, func() bool {
		answer = must(k.sender.Send(k.t.Context(), push.Request{Writes: []push.Write{w}}))[0]
		return answer.Outcome != push.Later
	})
	return answer
}

func (k *pushedKey) send(w push.Write) push.Answer {
	answer := k.answerTo(w)
	require.Equal(k.t, push.Delivered, answer.Outcome, answer.Message)
	return answer
}

func (k *pushedKey) sendOffice() {
	if !k.hasOffice && !bytes.Equal(k.office.value, k.first) {
		k.send(k.writeOf('o', k.office, k.first, k.copied))
	}
	k.hasOffice = true
}

func (k *pushedKey) sendFromDevice(w push.Write) push.Answer {
	if w.EditTime.Sub(k.began) >= k.officeArrives {
		k.sendOffice()
	}
	return k.send(w)
}

// result returns the key's value once the office's edit has arrived too, or null.
func (k *pushedKey) result() string {
	k.sendOffice()
	e, err := k.node.Get(k.t.Context(), "stock", k.key)
	if err != nil {
		require.ErrorIs(k.t, err, kv.ErrNotFound)
		return "null"
	}
	require.Contains(k.t, []kv.State{kv.Single, kv.Resolved}, e.State, e.Reason)
	return string(e.Value)
}

func (k *pushedKey) deliverSeparately() string {
	base, read := k.first, k.copied
	for _, e := range k.device {
		if !e.isVoid {
			base, read = e.value, k.sendFromDevice(k.writeOf('d', e, base, read))
		}
	}
	return k.result()
}

func (k *pushedKey) deliverThroughQueue() string {
	now := queue.Time{Wall: k.began}
	q := must(queue.Open(queue.Config{}, nil, now))
	q.ObserveTime(k.began, now)
	copied := queue.Copy{TableID: k.copied.TableID, Exists: k.first != nil, Value: k.first, Context: k.copied.Context}
	for _, e := range k.device {
		now = queue.Time{Wall: k.began.Add(e.at), Elapsed: e.at}
		must(q.Write(now, queue.Edit{Table: "stock", Key: k.key, Value: e.value, IsDelete: e.value == nil, Copy: copied}))
	}
	for request, _ := q.Next(now); len(request.Writes) > 0; request, _ = q.Next(now) {
		q.Answer(now, request, []push.Answer{k.sendFromDevice(request.Writes[0])})
	}
	return k.result()
}

// historyDrawer makes edits that never return to an earlier value by chance.
type historyDrawer struct {
	*rand.Rand

	serial int
}

// edit returns a delete, or a value with another number in one field.
func (d *historyDrawer) edit(value []byte) []byte {
	if value != nil && d.IntN(4) == 0 {
		return nil
	}
	return d.put(value)
}

func (d *historyDrawer) put(value []byte) []byte {
	fields := map[string]int{"n": 0, "price": 0, "note": 0}
	_ = json.Unmarshal(value, &fields) // an absent key has none
	d.serial++
	fields[slices.Sorted(maps.Keys(fields))[d.IntN(len(fields))]] = d.serial
	return must(json.Marshal(fields))
}

// burst returns edits of a value that are a second apart.
func (d *historyDrawer) burst(at time.Duration, value []byte) (edits []timedEdit) {
	add := func(value []byte, isVoid bool) {
		edits = append(edits, timedEdit{at + time.Duration(len(edits))*time.Second, value, isVoid})
	}
	if d.IntN(3) == 0 { // an edit that is undone at once
		add(d.edit(value), true)
		add(value, true)
	}
	created := -1 // the index of the last edit, if that is a creation
	for range d.IntN(5) {
		if value != nil && d.IntN(5) == 0 { // an autosave
			add(value, true)
		}
		isCreation := value == nil
		value = d.edit(value)
		undoesCreation := value == nil && created >= 0
		if undoesCreation {
			edits[created].isVoid = true
		}
		add(value, undoesCreation)
		if created = -1; isCreation {
			created = len(edits) - 1
		}
	}
	return edits
}

// history has a burst of edits at the device in each hour. The office edits between two of them.
func (d *historyDrawer) history() (h offlineHistory) {
	const hours = 3
	if d.IntN(4) > 0 {
		h.first = d.put(nil)
	}
	h.office = timedEdit{at: time.Duration(d.IntN(hours+1))*time.Hour + 30*time.Minute, value: d.edit(h.first)}
	h.officeArrives = time.Duration(d.IntN(hours+2)) * time.Hour
	value := h.first
	for hour := range time.Duration(hours) {
		for _, e := range d.burst((hour+1)*time.Hour, value) {
			h.device, value = append(h.device, e), e.value
		}
	}
	return h
}

// openPushedStock creates the table stock so that it takes pushes without its ID.
func openPushedStock(t *testing.T, o kv.TableOptions) (*kvnode.Node, push.Sender) {
	t.Helper()
	n := open(t, local(t, "a"))
	o.AcceptOldWrites = true
	must(n.CreateTable(testContext(t), "stock", o))
	return n, push.Via(clientOf(t, n))
}

func TestQueuedEditsGiveTheSameResultAsSeparateOnes(t *testing.T) {
	t.Parallel()
	hidden := stockOptions()
	hidden.Deletes = kv.HiddenDeletes
	for name, o := range map[string]kv.TableOptions{
		"json-merge": stockOptions(), "hidden deletes": hidden, "lww": {Handler: "lww", Merge: kv.MergeThreeWay},
		"lww with hidden deletes": {Handler: "lww", Merge: kv.MergeThreeWay, Deletes: kv.HiddenDeletes},
		"no overlaps":             {Handler: "json-merge", HandlerConfig: new(`{"/price":"newest","/n":"max"}`)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, sender := openPushedStock(t, o)
			d := historyDrawer{Rand: rand.New(rand.NewPCG(1, 2))}
			for i := range testsize.Pick(30, 150) {
				h := d.history()
				want := newPushedKey(t, n, sender, fmt.Sprint("separate", i), h).deliverSeparately()
				got := newPushedKey(t, n, sender, fmt.Sprint("queued", i), h).deliverThroughQueue()
				require.JSONEq(t, want, got, "from %s, the device %v, the office %v, arriving at %v", h.first, h.device, h.office, h.officeArrives)
			}
		})
	}
}

func TestALaterEditOfAnotherFieldDoesNotUndoANewerValue(t *testing.T) {
	t.Parallel()
	n, sender := openPushedStock(t, stockOptions())
	for _, arrives := range []time.Duration{0, 2 * time.Hour} {
		k := newPushedKey(t, n, sender, arrives.String(), offlineHistory{
			first:  []byte(`{"price":1}`),
			device: []timedEdit{{at: time.Hour, value: []byte(`{"price":2}`)}, {at: 3 * time.Hour, value: []byte(`{"price":2,"note":1}`)}},
			office: timedEdit{at: 2 * time.Hour, value: []byte(`{"price":3}`)}, officeArrives: arrives,
		})
		require.JSONEq(t, `{"price":3,"note":1}`, k.deliverThroughQueue(), "the office's edit arrives at %v", arrives)
	}
}

func TestADeleteThatLosesDoesNotMakeAnOlderEditWin(t *testing.T) {
	t.Parallel()
	n, sender := openPushedStock(t, whereEditsWin(stockOptions()))
	for _, key := range []string{"open", "settled", "rebased"} {
		k := newPushedKey(t, n, sender, key, offlineHistory{
			first:  []byte(`{"price":1}`),
			device: []timedEdit{{at: 2 * time.Hour, value: []byte(`{"price":3}`)}},
			office: timedEdit{at: time.Hour, value: []byte(`{"price":2}`)},
		})
		k.send(k.writeOf('x', timedEdit{at: 3 * time.Hour}, k.first, k.copied))
		require.JSONEq(t, `{"price":2}`, k.result())
		switch key {
		case "settled":
			must(n.Settle(testContext(t), "stock", key))
		case "rebased":
			k.copied.Context = push.RebaseContext
		}
		require.JSONEq(t, `{"price":3}`, k.deliverSeparately(), key)
	}
}

func TestADevicesDeleteMeansTheSameBeforeAndAfterCollection(t *testing.T) {
	t.Parallel()
	for name, deletes := range map[string]kv.Deletes{"default": "", "hidden": kv.HiddenDeletes} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := whereEditsWin(stockOptions())
			o.Deletes = deletes
			deleteBeforeAndAfterCollection(t, o)
		})
	}
}

func deleteBeforeAndAfterCollection(t *testing.T, o kv.TableOptions) {
	t.Helper()
	n, sender := openPushedStock(t, o)
	// write sends an edit of the first value, or a creation by somebody who has not seen that.
	write := func(k *pushedKey, writer byte, isCreation bool, at time.Duration) push.Answer {
		e := timedEdit{at: at, value: fmt.Appendf(nil, `{"n":%d,"by":"%c"}`, at/time.Hour*10, writer)}
		if isCreation {
			return k.send(k.writeOf(writer, e, nil, push.Answer{}))
		}
		return k.send(k.writeOf(writer, e, k.first, k.copied))
	}
	resultOf := func(isDeviceFirst, isFirstCreation, isSecondCreation, isCollected bool) string {
		name := fmt.Sprint(isDeviceFirst, isFirstCreation, isSecondCreation, isCollected)
		k := newPushedKey(t, n, sender, name, offlineHistory{first: []byte(`{"n":1}`)})
		k.hasOffice = true
		if isFirstCreation {
			k.send(k.writeOf('x', timedEdit{at: time.Minute}, k.first, k.copied))
		}
		writers, own, value := "od", 1, `{"n":20,"by":"d"}`
		if isDeviceFirst {
			writers, own, value = "do", 0, `{"n":10,"by":"d"}`
		}
		answers := []push.Answer{write(k, writers[0], isFirstCreation, time.Hour)}
		if isCollected {
			awaitStatus(t, n, func(s kvnode.Status) bool { return s.HistoryBytes == 0 })
		}
		answers = append(answers, write(k, writers[1], isSecondCreation, 2*time.Hour))
		k.send(k.writeOf('d', timedEdit{at: 3 * time.Hour}, []byte(value), answers[own]))
		result := k.result()
		must(n.Delete(t.Context(), "stock", []string{name}))
		return result
	}
	for _, isDeviceFirst := range []bool{false, true} {
		for _, creates := range [][2]bool{{false, true}, {true, false}, {true, true}} {
			early, late := resultOf(isDeviceFirst, creates[0], creates[1], false), resultOf(isDeviceFirst, creates[0], creates[1], true)
			require.JSONEq(t, early, late, "the device is first: %v, creations: %v", isDeviceFirst, creates)
			if areBothCreations := creates[0] && creates[1]; areBothCreations {
				require.JSONEq(t, map[bool]string{false: `{"n":10,"by":"o"}`, true: `{"n":20,"by":"o"}`}[isDeviceFirst], early)
			}
		}
	}

	// The device's first delete loses against a settlement, whose record is still there when it creates the key again.
	k := newPushedKey(t, n, sender, "settled", offlineHistory{
		first: []byte(`{"n":1}`), office: timedEdit{at: time.Hour, value: []byte(`{"n":2}`)},
		device: []timedEdit{
			{at: 2 * time.Hour, value: []byte(`{"n":3}`)}, {at: 3 * time.Hour}, {at: 4 * time.Hour, value: []byte(`{"n":100}`)}, {at: 5 * time.Hour},
		},
	})
	require.JSONEq(t, `{"n":4}`, k.deliverSeparately())
}

func TestTheNewerOfAWriteAndADeleteWinsUnderLWW(t *testing.T) {
	t.Parallel()
	n, sender := openPushedStock(t, kv.TableOptions{Handler: "lww", Merge: kv.MergeThreeWay})
	for i, tc := range []struct {
		device, office timedEdit
		want           string
	}{
		{timedEdit{at: time.Hour, value: []byte("2")}, timedEdit{at: 2 * time.Hour}, "null"},
		{timedEdit{at: 2 * time.Hour}, timedEdit{at: time.Hour, value: []byte("2")}, "null"},
		{timedEdit{at: 2 * time.Hour, value: []byte("2")}, timedEdit{at: time.Hour}, "2"},
		{timedEdit{at: time.Hour}, timedEdit{at: 2 * time.Hour, value: []byte("2")}, "2"},
	} {
		for _, arrives := range []time.Duration{0, 3 * time.Hour} {
			h := offlineHistory{first: []byte("1"), device: []timedEdit{tc.device}, office: tc.office, officeArrives: arrives}
			got := newPushedKey(t, n, sender, fmt.Sprint(i, arrives), h).deliverThroughQueue()
			require.Equal(t, tc.want, got, "the device %v, the office %v, arriving at %v", tc.device, tc.office, arrives)
		}
	}
}
