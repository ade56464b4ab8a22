package engine_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

func TestRebasedWriteMergesLikeAnyOther(t *testing.T) {
	playWithLamps(t, newerPriceAfterADiscard, twoPricesAfterADiscard, olderPriceAfterADiscard, samePriceAfterADiscard,
		overlapAfterADiscard, unreadOverlapBeforeARebase)
}

func (l *lamp) rebased(seen kv.Entry, field string, n int) push.Write {
	w := l.offline(seen, field, n)
	w.Context = push.RebaseContext
	return w
}

func newerPriceAfterADiscard(l *lamp) {
	l.set("a", "price", 1)
	tuesday := l.rebased(l.first, "price", 2)
	l.set("b", "note", 1)
	l.deliver(tuesday)
	l.is(`{"n":100,"note":1,"price":2}`)
}

func twoPricesAfterADiscard(l *lamp) {
	monday := l.rebased(l.first, "price", 1)
	tuesday := l.rebased(kv.Entry{Key: l.key, Value: monday.Value}, "price", 2)
	l.set("b", "note", 1)
	l.deliver(monday)
	l.deliver(tuesday)
	l.is(`{"n":100,"note":1,"price":2}`)
	require.Empty(l.t, l.read("a").Overlaps)
}

func olderPriceAfterADiscard(l *lamp) {
	monday := l.rebased(l.first, "price", 1)
	tuesday := l.offline(l.first, "price", 2)
	l.set("b", "note", 1)
	l.deliver(monday)
	l.deliver(tuesday)
	l.is(`{"n":100,"note":1,"price":2}`)
}

func samePriceAfterADiscard(l *lamp) {
	l.split()
	l.set("b", "price", 1)
	l.set("a", "price", 2)
	l.deliver(l.rebased(l.first, "price", 1))
	l.is(`{"n":100,"note":0,"price":1}`)
}

func overlapAfterADiscard(l *lamp) {
	monday := l.rebased(l.first, "price", 1)
	l.set("b", "price", 2)
	before := l.read("b")
	l.deliver(monday)
	after := l.read("b")
	l.deliver(l.rebased(l.first, "note", 1))
	l.save("b", before, "n", 99)
	l.is(`{"n":99,"note":1,"price":2}`)
	require.Equal(l.t, []string{"/price"}, l.read("a").Overlaps)
	conflict, err := l.c.Node("b").Conflict(l.t.Context(), l.read("b").Conflict)
	require.NoError(l.t, err)
	sides := conflict.Details[0].Sides
	require.ElementsMatch(l.t, []string{"1", "2"}, []string{string(sides[0].Value), string(sides[1].Value)})
	require.NotEmpty(l.t, sides[0].Author.Device)

	l.save("b", after, "n", 98)
	require.Empty(l.t, l.read("b").Overlaps)
}

func unreadOverlapBeforeARebase(l *lamp) {
	l.save("b", l.first, "price", 1)
	l.save("b", l.first, "price", 2)
	l.deliver(l.rebased(l.first, "note", 1))
	l.is(`{"n":100,"note":1,"price":2}`)
	require.Equal(l.t, []string{"/price"}, l.read("a").Overlaps)
}
