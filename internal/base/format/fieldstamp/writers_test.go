package fieldstamp_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
)

func editedBy(before fieldstamp.List, writer string, time clock.Timestamp, changes ...fieldstamp.Change) fieldstamp.List {
	var u fieldstamp.Union
	u.AddVersion(before, 1)
	u.AddEditBy(fieldstamp.Author{Writer: writer, Origin: fieldstamp.Origin{Actor: 0xfffffffe, Counter: 1<<40 + uint64(time)}}, changes, time, time)
	return u.List()
}

func writersIn(l fieldstamp.List) (all []string) {
	for _, s := range l.WithWriters() {
		all = append(all, fmt.Sprintf("%d:%s@%d", s.Place, s.Writer, s.Time))
	}
	return all
}

func TestAFieldHasItsLastWriterAndASumAllOfThem(t *testing.T) {
	t.Parallel()
	due, votes := fieldstamp.Change{Place: 1, Value: 7}, fieldstamp.Change{Place: 2, Kind: fieldstamp.Edited}
	l := editedBy("", "anna", 10, fieldstamp.Change{Place: 1, Value: 6}, votes)
	l = editedBy(l, "ben", 11, due, votes)
	l = editedBy(l, "anna", 12, votes)
	l = editedBy(l, "", 13, votes, fieldstamp.Change{Place: 3})
	require.Equal(t, []string{"1:ben@11", "3:@13", "2:@13", "2:anna@12", "2:ben@11"}, writersIn(l))
	require.Equal(t, fieldstamp.Origin{Actor: 0xfffffffe, Counter: 1<<40 + 12}, l.WithWriters()[3].Origin)

	var u fieldstamp.Union
	u.AddVersion(l, 13)
	anonymous := editedBy(editedBy("", "", 11, due), "", 13, fieldstamp.Change{Place: 3})
	require.Equal(t, anonymous, u.ListForHandler(), "writers decide no merge")
	require.Equal(t, anonymous.Stamps(), l.Stamps())
}

func TestAFieldHasAllWritersOfItsLastChange(t *testing.T) {
	t.Parallel()
	monday, tuesday := fieldstamp.Change{Place: 1, Value: 1}, fieldstamp.Change{Place: 1, Value: 2}
	l := editedBy("", "dan", 9, monday)
	l = editedBy(l, "eve", 10, tuesday)
	for i, writer := range []string{"anna", "", "carl", "anna", ""} {
		l = editedBy(l, writer, clock.Timestamp(11+i), monday)
	}
	require.Equal(t, []string{"1:@15", "1:anna@14", "1:carl@13"}, writersIn(l))
	require.Equal(t, []string{"1:ben@16"}, writersIn(editedBy(l, "ben", 16, tuesday)))

	var u fieldstamp.Union
	u.AddVersion(l, 15)
	require.Equal(t, editedBy("", "", 15, monday), u.ListForHandler(), "writers decide no merge")

	others := make([]fieldstamp.Change, 127)
	for i := range others {
		others[i].Place = uint64(2 + i)
	}
	require.False(t, editedBy(l, "", 5, others[1:]...).IsFull(), "no place has been dropped")
	full := writersIn(editedBy(l, "", 5, others...))
	require.Len(t, full, 128)
	require.Equal(t, []string{"1:@15", "2:@5"}, full[:2], "the further writers take the room of no other place")
}

func TestAListNamesItsNewestWritersWithinItsBound(t *testing.T) {
	t.Parallel()
	var l fieldstamp.List
	for i := range uint64(300) {
		name := fmt.Sprint(i, strings.Repeat("x", 200))
		l = editedBy(l, name, clock.Timestamp(10+i), fieldstamp.Change{Place: i}, fieldstamp.Change{Place: 1000, Kind: fieldstamp.Edited})
	}
	require.Less(t, len(l), 10<<10)
	require.True(t, l.IsFull())
	require.True(t, strings.HasPrefix(l.WithWriters()[127].Writer, "299x"))
	for end := range len(l) {
		require.NotPanics(t, func() { l[:end].WithWriters() })
	}
}

func TestAStoredListWithWritersKeepsItsMeaning(t *testing.T) {
	t.Parallel()
	const stored = "\x80\x00\x00\x00\x00\x00\x00\x01" +
		"\x00\x00\x00\x00\x00\x00\x00\x01" + "\x00\x00\x00\x00\x00\x00\x00\x07" + "\x00\x00\x00\x00\x00\x00\x00\x0a" + "\x00\x00\x00\x00\x00\x00\x00\x00" +
		"\x01\x00\x04anna" + "\x01" +
		"\x00\x00\x00\x00\x00\x00\x00\x02" + "\x00\x00\x00\x00\x00\x00\x00\x0a" + "\xff\xff\xff\xfe" + "\x01\x00\x00\x00\x00\x0a" + "\x01" + "\x01"
	require.Equal(t, fieldstamp.List(stored), editedBy("", "anna", 10, fieldstamp.Change{Place: 1, Value: 7}, fieldstamp.Change{Place: 2, Kind: fieldstamp.Edited}))
	require.Equal(t, []string{"1:anna@10", "2:anna@10"}, writersIn(stored))

	plain, writers := fieldstamp.List(stored).CutWriters()
	require.Equal(t, editedBy("", "", 10, fieldstamp.Change{Place: 1, Value: 7}), fieldstamp.List(plain))
	require.Equal(t, fieldstamp.List(stored), fieldstamp.Join(plain, writers))
	plain, writers = fieldstamp.List("").CutWriters()
	require.Empty(t, fieldstamp.Join(plain, writers))
}
