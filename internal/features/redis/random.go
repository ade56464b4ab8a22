package redis

// The commands that choose members or fields at random. Their choices follow from Batch.Seed.

import (
	"math"
	"math/rand/v2"

	"github.com/kvnode/kvnode/internal/base/format/resp"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// randomBelow returns a number from 0 to n-1.
func (tx *Tx) randomBelow(n int) int {
	if tx.random == nil {
		tx.random = rand.New(rand.NewPCG(tx.batch.Seed, 0)) //nolint:gosec // as in Redis, the choices are no secret
	}
	return tx.random.IntN(n)
}

// distinctBelow returns count different numbers below n, in random order, or fewer if there are no more.
// It is a Fisher-Yates shuffle that stores only the positions that it has changed.
func (tx *Tx) distinctBelow(n int, count int64) []int {
	size := int(min(count, int64(n)))
	if tx.charge(size * fieldBytes); tx.failure != nil {
		return nil
	}
	chosen, offsets := make([]int, size), map[int]int{}
	for i := range chosen {
		j := i + tx.randomBelow(n-i)
		chosen[i], offsets[j] = j+offsets[j], i+offsets[i]-j
	}
	return chosen
}

func spop(tx *Tx, args [][]byte) Error {
	count, hasCount := int64(1), len(args) == 3
	if len(args) > 3 {
		return ErrSyntax
	}
	if hasCount {
		var ok bool
		if count, ok = resp.ParseInt(args[2]); !ok || count < 0 {
			return "ERR value is out of range, must be positive"
		}
	}
	it, err := tx.readToChange(args[1], value.Set)
	if err != "" {
		return err
	}
	var names [][]byte
	for _, i := range tx.distinctBelow(it.Len(), count) {
		names = append(names, tx.nameAt(it, i))
	}
	if hasCount {
		tx.out.Set(len(names))
	} else if len(names) == 0 {
		tx.out.Null()
	}
	for _, name := range names {
		tx.bulk(name)
		it.RemoveField(name)
	}
	if len(names) > 0 {
		tx.changed(it)
	}
	return ""
}

func srandMember(tx *Tx, args [][]byte) Error {
	if len(args) > 3 {
		return ErrSyntax
	}
	return tx.sample(args, value.Set)
}

func hrandField(tx *Tx, args [][]byte) Error { return tx.sample(args, value.Hash) }

// sampleOptions are the arguments of SRANDMEMBER and HRANDFIELD. A negative count allows repetitions.
type sampleOptions struct {
	count      int64
	withValues bool
}

func parseSampleOptions(args [][]byte) (o sampleOptions, _ Error) {
	if len(args) == 0 {
		return sampleOptions{count: 1}, ""
	}
	count, ok := resp.ParseInt(args[0])
	switch o = (sampleOptions{count: count, withValues: len(args) > 1}); {
	case !ok:
		return o, ErrInteger
	case count == math.MinInt64:
		return o, "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"
	case len(args) > 2 || o.withValues && !IsWord(args[1], "withvalues"):
		return o, ErrSyntax
	case o.withValues && max(count, -count) > math.MaxInt64/2:
		return o, "ERR value is out of range"
	}
	return o, ""
}

func (tx *Tx) sample(args [][]byte, kind value.Kind) Error {
	o, err := parseSampleOptions(args[2:])
	if err != "" {
		return err
	}
	it, err := tx.readAs(args[1], kind)
	switch hasCount := len(args) > 2; {
	case err != "":
		return err
	case !it.Exists() && hasCount:
		tx.out.Array(0)
	case !it.Exists():
		tx.out.Null()
	case !hasCount:
		tx.writeSample(it, tx.randomBelow(it.Len()), false)
	case o.count >= 0:
		chosen := tx.distinctBelow(it.Len(), o.count)
		tx.writeSamples(it, len(chosen), o.withValues, func(i int) int { return chosen[i] })
	case -o.count > int64(MaxBytes/resp.BulkSize(0)):
		tx.fail(errLargeReply)
	default:
		tx.writeSamples(it, int(-o.count), o.withValues, func(int) int { return tx.randomBelow(it.Len()) })
	}
	return ""
}

func (tx *Tx) writeSamples(it *item, n int, withValues bool, position func(i int) int) {
	if tx.mayBeLate = true; withValues && !tx.out.IsRESP3 {
		tx.out.Array(2 * n)
	} else {
		tx.out.Array(n)
	}
	for i := 0; i < n && tx.failure == nil; i++ {
		tx.writeSample(it, position(i), withValues)
	}
}

func (tx *Tx) writeSample(it *item, position int, withValue bool) {
	name := tx.nameAt(it, position)
	if withValue && tx.out.IsRESP3 {
		tx.out.Array(2)
	}
	if tx.bulk(name); withValue {
		tx.bulk(new(it.Field(name)).Text())
	}
}
