package replica_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// The receiver lacks half of the keys, far more than the log of 1,000 mutations. The sender writes and
// deletes between any two messages, and one in ten of those frames is lost.
func TestLaggardFarBeyondTheLogConvergesUnderWrites(t *testing.T) {
	const limit = 64 << 10
	keys := testsize.Pick(20_000, 200_000)
	random := rand.New(rand.NewPCG(1, 1))
	a, b := replica.New(actor(1), replica.Options{MaxDotKeys: 1000}), replica.New(actor(2), replica.Options{MaxDotKeys: 1000})
	for i := range keys {
		put(t, a, fmt.Sprint("key", i), "some value")
		if i == keys/2 {
			pull(t, a, b, true)
		}
	}
	for i := range keys / 100 {
		del(t, a, fmt.Sprint("key", i*50))
	}
	for a.Pending() > 0 {
		a.Drain(1 << 20)
	}
	busy := func() {
		for range 5 {
			_, err := a.Write(replica.Write{Key: fmt.Sprint("key", random.IntN(keys)), Value: []byte("other"), Delete: random.IntN(3) == 0})
			require.NoError(t, err)
		}
		if delta, _ := a.Drain(1 << 20); random.IntN(10) > 0 {
			receive(t, b, delta)
		}
	}
	transfers, steps := 0, 0
	for x := begin(a, b, false); x != nil; x = begin(a, b, false) {
		require.Less(t, transfers, 10, "transfers")
		if transfers++; transfers == 1 {
			require.True(t, x.plan.Full)
		}
		steps += x.endWhile(t, limit, busy)
		if transfers > 5 {
			busy = func() {} // no more frames are lost from here on
		}
	}
	require.Less(t, steps, 1000)
	requireSame(t, a, b)
}

// endWhile runs the transfer until it completes or becomes stale, calling busy before each step.
func (x *transfer) endWhile(t *testing.T, maxBytes int, busy func()) (steps int) {
	t.Helper()
	for ; !x.done; steps++ {
		q := x.to.Ask(x.intake, maxBytes)
		busy()
		a := replica.NewAnswer(q)
		for more := true; more; {
			var err error
			if more, err = x.from.Answer(x.plan, q, a, maxBytes); errors.Is(err, replica.ErrStale) {
				x.to.Abandon(x.intake)
				return steps
			}
			require.NoError(t, err)
		}
		x.take(t, a)
	}
	return steps
}

// BenchmarkFullTransferMemory transfers a million keys to an empty replica and reports the peak
// live memory that each side needs beyond its data.
func BenchmarkFullTransferMemory(b *testing.B) {
	from := open(1)
	for i := range tableKeys {
		mustWrite(b, from, replica.Write{Key: movedKey(0, i), Value: movedValue(0, i)})
	}
	settle(from)
	b.ReportAllocs()
	for b.Loop() {
		b.ReportMetric(float64(senderPeak(b, from))/1e6, "sender-extra-MB")
		b.ReportMetric(float64(receiverPeak(b, from))/1e6, "receiver-extra-MB")
	}
}

const peakSamples = 10

// senderPeak runs the sender's walk to the end and discards the answers.
func senderPeak(b *testing.B, from *replica.Replica) (peak int64) {
	b.Helper()
	base := live()
	to := open(2)
	plan := from.Plan(to.Self(), to.Clock(), true)
	for q, keys := (replica.Question{}), 0; q.Stage < replica.StageCompare; {
		a := answerAll(b, from, plan, q)
		if before := keys; before*peakSamples/tableKeys != (before+len(a.Delta.Objects))*peakSamples/tableKeys {
			peak = max(peak, live()-base)
		}
		keys += len(a.Delta.Objects)
		q = replica.Question{Stage: a.Stage, Dot: a.Dot, Place: a.Place}
	}
	runtime.KeepAlive(plan)
	return peak
}

// receiverPeak runs a whole transfer, and also samples the heap when all keys have arrived but
// their temporary state has not been freed.
func receiverPeak(b *testing.B, from *replica.Replica) (peak int64) {
	b.Helper()
	to := open(2)
	plan, in := from.Plan(to.Self(), to.Clock(), true), to.Begin()
	for done, sampled := false, 0; !done; {
		a, err := replica.ParseAnswer(answerAll(b, from, plan, to.Ask(in, 32<<10)).AppendBinary(nil))
		require.NoError(b, err)
		_, done, err = to.Take(in, a)
		require.NoError(b, err)
		if at := to.Len() * peakSamples / tableKeys; done || at > sampled {
			sampled = at
			peak = max(peak, live())
		}
	}
	for to.Tidy() {
		continue
	}
	peak -= live()
	runtime.KeepAlive(to)
	return peak
}

func answerAll(b *testing.B, from *replica.Replica, plan *replica.Plan, q replica.Question) *replica.Answer {
	b.Helper()
	a := replica.NewAnswer(q)
	for more := true; more; {
		var err error
		more, err = from.Answer(plan, q, a, 256<<10)
		require.NoError(b, err)
	}
	return a
}

// live returns the bytes of the heap that are in use.
func live() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

const (
	tableKeys      = 1_000_000
	tableParts     = 16
	partitionKeys  = tableKeys / tableParts
	movedValueSize = 256
	// frameBytes is the engine's overhead per question and answer, for a table name of eight
	// letters.
	frameBytes = 26
)

// divergence is a partition that changed on one node while the other was down. Of every ten
// changes, seven are overwrites, two are new keys and one is a delete.
type divergence struct {
	a, b    *replica.Replica
	changes replica.Delta // exactly what b lacks
	moved   int
	steps   int
	keys    int
}

// diverge builds a partition of so many keys on two of the three nodes that have written to a
// table, and changes one in ratio keys on one of them.
func diverge(tb testing.TB, part, keys, ratio int, logged bool) *divergence {
	tb.Helper()
	d := &divergence{a: open(1), b: open(2)}
	third := open(3)
	for i := range keys {
		r := []*replica.Replica{d.a, d.b, third}[i%3]
		d.write(tb, r, replica.Write{Key: movedKey(part, i), Value: movedValue(part, i)})
	}
	for _, from := range []*replica.Replica{d.a, d.b, third} {
		for from.Pending() > 0 {
			delta, _ := from.Drain(1 << 20)
			for _, to := range []*replica.Replica{d.a, d.b} {
				if to != from {
					_, err := to.Receive(delta)
					require.NoError(tb, err)
				}
			}
		}
	}
	d.a.Collect(nil)
	d.b.Collect(nil)
	for i := part % ratio; i < keys; i += ratio {
		d.change(tb, part, i, part+i/ratio)
	}
	for d.a.Pending() > 0 {
		delta, _ := d.a.Drain(1 << 30)
		d.changes.Objects = append(d.changes.Objects, delta.Objects...)
	}
	if !logged {
		d.a.Collect(nil)
	}
	return d
}

func (d *divergence) write(tb testing.TB, r *replica.Replica, w replica.Write) {
	tb.Helper()
	_, err := r.Write(w)
	require.NoError(tb, err)
}

func (d *divergence) change(tb testing.TB, part, i, kind int) {
	tb.Helper()
	w := replica.Write{Key: movedKey(part, i), Value: movedValue(part, partitionKeys+i)}
	switch kind % 10 {
	case 3, 6:
		w.Key += "/new"
	case 9:
		w.Delete = true
	}
	d.write(tb, d.a, w)
}

// repair brings b up to date and counts the traffic.
func (d *divergence) repair(tb testing.TB) {
	tb.Helper()
	theirs := d.b.Clock()
	x := begin(d.a, d.b, false)
	x.bytes += len(theirs.AppendBinary(nil))
	for !x.done {
		x.take(tb, x.answer(tb, 256<<10))
	}
	d.moved, d.steps, d.keys = x.bytes+2*frameBytes*x.steps, x.steps, len(x.keys)
}

func (d *divergence) missing() int {
	return len(d.changes.AppendBinary(nil))
}

func movedKey(part, i int) string {
	return fmt.Sprintf("user/%02d/%08d", part, i)
}

func movedValue(part, i int) []byte {
	return binary.BigEndian.AppendUint64(make([]byte, movedValueSize-8), uint64(part)<<32|uint64(i))
}

// TestRepairMovesLittleMoreThanWhatIsMissing puts a limit on what BenchmarkRepair measures, for one
// partition. At one in ten thousand there are seven changes, one of them a delete.
func TestRepairMovesLittleMoreThanWhatIsMissing(t *testing.T) {
	for _, ratio := range testsize.Pick([]int{100}, []int{10_000, 100, 10}) {
		for _, logged := range []bool{true, false} {
			d := diverge(t, 3, testsize.Pick(partitionKeys/5, partitionKeys), ratio, logged)
			d.repair(t)
			require.LessOrEqual(t, 10*d.moved, 13*d.missing(), "one of %d, logged %v: %d bytes for %d", ratio, logged, d.moved, d.missing())
			requireSame(t, d.a, d.b)
		}
	}
}

// BenchmarkRepair repairs each partition of a table with a million keys, a given fraction of which
// has changed on a peer. moved/missing is the size of all questions and answers, including frames
// and clocks, relative to the changed objects alone: key, dot, timestamp and value for a version,
// or key and dot for a delete.
func BenchmarkRepair(b *testing.B) {
	for _, ratio := range []int{10_000, 100, 10} {
		for _, logged := range []bool{true, false} {
			b.Run(fmt.Sprintf("changed=1of%d/logged=%v", ratio, logged), func(b *testing.B) {
				var moved, missing, steps, rounds int
				b.ReportAllocs()
				for b.Loop() {
					rounds++
					for part := range tableParts {
						b.StopTimer()
						d := diverge(b, part, partitionKeys, ratio, logged)
						b.StartTimer()
						d.repair(b)
						moved, missing, steps = moved+d.moved, missing+d.missing(), steps+d.steps
					}
				}
				b.ReportMetric(float64(moved)/float64(missing), "moved/missing")
				b.ReportMetric(float64(moved)/float64(rounds), "moved-B/op")
				b.ReportMetric(float64(steps)/float64(rounds*tableParts), "steps/partition")
			})
		}
	}
}
