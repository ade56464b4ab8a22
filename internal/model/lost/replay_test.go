package lost_test

import (
	"encoding/json"
	"math/bits"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/model/lost"
)

func encodeSum(n int64) []byte { return strconv.AppendInt(nil, n, 10) }

func decodeSum(b []byte) int64 {
	n, _ := strconv.ParseInt(string(b), 10, 64)
	return n
}

func mergeSums(older, newer, base []byte) ([]byte, error) {
	return encodeSum(decodeSum(older) + decodeSum(newer) - decodeSum(base)), nil
}

// clicks is a set, with one bit for each click.
type clicks uint64

// view is a read of the key at the old cluster, or a device's own write.
type view struct {
	lost.Read

	clicks   clicks
	siblings []lost.Sibling
	editedAt int64
}

type click struct {
	bit    clicks
	base   view
	madeAt int64
	isSent bool
	// answer is set once the old cluster has applied the click.
	answer *view
}

type device struct {
	view    view
	pending *click
}

// outage models devices that add to a sum, while their cluster is lost and restored.
type outage struct {
	random *rand.Rand
	// With isPlain every click adds 1, so that different writes have equal values. Otherwise a sum shows each click's count.
	isPlain   bool
	numActors uint32
	devices   [3]device
	now       int64
	numClicks int
	// states has each state of the key at the old cluster.
	states []view

	// The key at the new cluster has the sum present, and should have the clicks in wanted.
	present int64
	wanted  clicks
	edits   []lost.Edit
}

func (o *outage) sum(c clicks) (n int64) {
	if o.isPlain {
		return int64(bits.OnesCount64(uint64(c)))
	}
	return int64(c)
}

func (o *outage) newClick(base view) *click {
	o.numClicks++
	return &click{bit: 1 << o.numClicks, base: base, madeAt: o.now}
}

func (o *outage) sibling(c *click) lost.Sibling {
	return lost.Sibling{Hash: xxh3.Hash(encodeSum(o.sum(c.base.clicks | c.bit))), EditedAt: c.madeAt}
}

func (o *outage) applyAtOld(c *click) {
	old := o.states[len(o.states)-1]
	dot := lost.Dot{Actor: 1 + o.random.Uint32N(o.numActors), Counter: uint64(o.now)}
	c.answer = &view{Dots: lost.Dots{dot}, clicks: c.base.clicks | c.bit, editedAt: c.madeAt}
	next := view{
		Dots: lost.Dots{dot}, IsFull: true, clicks: old.clicks | c.bit,
		siblings: []lost.Sibling{o.sibling(c)}, editedAt: max(old.editedAt, c.madeAt),
	}
	for i, d := range old.Dots {
		if !slices.Contains(c.base.Dots, d) {
			next.Dots, next.siblings = append(next.Dots, d), append(next.siblings, old.siblings[i])
		}
	}
	o.states = append(o.states, next)
}

func (o *outage) stepAtOld() {
	o.now++
	d, latest := &o.devices[o.random.IntN(len(o.devices))], o.states[len(o.states)-1]
	switch c := d.pending; {
	case o.random.IntN(2) == 0:
		d.view = latest
	case c == nil:
		d.pending = o.newClick(d.view)
	case !c.isSent:
		c.isSent = true
	case c.answer == nil:
		o.applyAtOld(c)
	case d.view.clicks&c.bit == 0:
		*d = device{view: *c.answer}
	default:
		d.pending = nil
	}
}

func (o *outage) applyAtNew(c *click, d lost.Delivery) {
	o.present += o.sum(c.bit)
	o.wanted |= c.bit
	o.edits = append(o.edits, lost.Edit{
		ID: xxh3.Hash128(encodeSum(int64(c.bit))).Bytes(), IsChange: true, Delivery: &d,
		Base: encodeSum(o.sum(c.base.clicks)), Value: encodeSum(o.sum(c.base.clicks | c.bit)),
	})
}

// deliver sends the pending clicks that have been sent before, or the others.
func (o *outage) deliver(isRepeated bool) {
	for i := range o.devices {
		if c := o.devices[i].pending; c != nil && c.isSent == isRepeated {
			o.applyAtNew(c, lost.Delivery{Read: c.base.Dots, Hash: o.sibling(c).Hash, EditedAt: c.madeAt, IsRepeated: isRepeated})
			o.devices[i].pending = nil
		}
	}
}

// tryRecovery reports whether an entry is accepted.
func (o *outage) tryRecovery(v view) bool {
	value := encodeSum(o.sum(v.clicks))
	entry := &lost.Entry{Value: value, Hash: xxh3.Hash(value), EditedAt: v.editedAt, Siblings: v.siblings}
	replay := lost.Replay{Entry: entry, Read: v.Read, Edits: o.edits, Merge: mergeSums}
	if !replay.IsRecovered() {
		result, err := replay.Run()
		if err != nil {
			return false
		}
		o.present = decodeSum(result)
		o.edits = append(o.edits, lost.Edit{ID: entry.OrderedRecoveryID(v.Read), Delivery: &lost.Delivery{}})
	}
	o.wanted |= v.clicks
	return true
}

// run returns how many entries are still refused when each device has tried twice.
func (o *outage) run(t *testing.T, seed uint64) (numRefused int) {
	t.Helper()
	o.now = 1
	o.states = []view{{Dots: lost.Dots{{Actor: 1, Counter: 1}}, IsFull: true, siblings: make([]lost.Sibling, 1)}}
	for i := range o.devices {
		o.devices[i].view = o.states[0]
	}
	for range 20 + o.random.IntN(100) {
		o.stepAtOld()
	}
	o.deliver(true) // after a recovery, a node blocks these
	for range 2 {
		numRefused = 0
		for _, i := range o.random.Perm(len(o.devices)) {
			if o.random.IntN(2) == 0 {
				o.deliver(false)
				o.applyAtNew(o.newClick(view{clicks: o.wanted}), lost.Delivery{})
			}
			if !o.tryRecovery(o.devices[i].view) {
				numRefused++
			}
			require.Equal(t, o.sum(o.wanted), o.present, "seed %d", seed)
		}
	}
	return numRefused
}

func TestReplayCountsEachEditOnce(t *testing.T) {
	const numSeeds = 2000
	for name, c := range map[string]struct {
		outage            outage
		maxRefusedPercent int
	}{
		"one node":     {outage{numActors: 1}, 18},
		"equal values": {outage{numActors: 1, isPlain: true}, 26},
		"three nodes":  {outage{numActors: 3}, 38},
	} {
		t.Run(name, func(t *testing.T) {
			numRefused := 0
			for seed := range uint64(numSeeds) {
				o := c.outage
				o.random = rand.New(rand.NewPCG(seed, 0))
				numRefused += o.run(t, seed)
			}
			percent := 100 * numRefused / (numSeeds * len(c.outage.devices))
			t.Logf("%d%% of the entries are refused", percent)
			require.LessOrEqual(t, percent, c.maxRefusedPercent)
		})
	}
}

func TestReplayRefusesWhatItCannotProve(t *testing.T) {
	for name, change := range map[string]func(*lost.Replay){
		"a delete":            func(r *lost.Replay) { r.Edits[0].IsChange = false },
		"an unknown delivery": func(r *lost.Replay) { r.Edits[0].Delivery = nil },
		"a rebased write":     func(r *lost.Replay) { r.Edits[0].Delivery.Hash++ },
		"a sent change that is too large": func(r *lost.Replay) {
			r.Edits[0].Delivery.Sent = lost.NewSentChange(make([]byte, 1<<20), []byte("7"), []byte("7"))
		},
		"the sent change of another attempt": func(r *lost.Replay) {
			r.Edits[0].Delivery.Sent = lost.NewSentChange([]byte("6"), []byte("7"), []byte("8"))
		},
		"an undo of a rebased write": func(r *lost.Replay) {
			r.Edits[0].Delivery.Sent = lost.NewSentChange([]byte("6"), []byte("7"), []byte("7"))
			r.Edits = append(r.Edits, lost.Edit{Base: []byte("7"), Value: []byte("6"), IsChange: true, IsUndo: true, Delivery: &lost.Delivery{}})
		},
		"a newer value of an absent key": func(r *lost.Replay) { r.WasAbsent = true },
		"a handler in which the newest wins": func(r *lost.Replay) {
			r.Merge = func(_, newer, _ []byte) ([]byte, error) { return newer, nil }
		},
	} {
		delivery := &lost.Delivery{Read: lost.Dots{{Actor: 1, Counter: 6}}, Hash: xxh3.HashString("7")}
		r := lost.Replay{
			Entry: &lost.Entry{Value: []byte("5")}, Read: lost.Read{Dots: lost.Dots{{Actor: 1, Counter: 5}}, IsFull: true}, Merge: mergeSums,
			Edits: []lost.Edit{{Base: []byte("6"), Value: []byte("7"), IsChange: true, Delivery: delivery}},
		}
		value, err := r.Run()
		require.NoError(t, err)
		require.Equal(t, "6", string(value))
		change(&r)
		_, err = r.Run()
		require.ErrorIs(t, err, lost.ErrUnproved, name)
	}
}

func TestAStoredDeliveryIsRead(t *testing.T) {
	stored, err := os.ReadFile("testdata/delivery.json")
	require.NoError(t, err)
	var d lost.Delivery
	require.NoError(t, json.Unmarshal(stored, &d))
	require.Equal(t, lost.Delivery{Read: lost.Dots{{Actor: 7, Counter: 5}}, Hash: 9, EditedAt: 1_800_000_000_000, IsRepeated: true}, d)
}

func TestAStoredSentChangeIsReplayed(t *testing.T) {
	stored, err := os.ReadFile("testdata/delivery-rebased.json")
	require.NoError(t, err)
	d := lost.ParseDelivery(string(stored))
	require.Equal(t, lost.NewSentChange([]byte("13"), []byte("14"), []byte("9")), d.Sent)
	r := lost.Replay{
		Entry: &lost.Entry{Value: []byte("20")}, Read: lost.Read{IsFull: true}, Merge: mergeSums,
		Edits: []lost.Edit{{Base: []byte("3"), Value: []byte("9"), IsChange: true, Delivery: d}},
	}
	value, err := r.Run()
	require.NoError(t, err)
	require.Equal(t, "21", string(value))
}
