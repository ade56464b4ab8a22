package data

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestALargeEntryIsImportedAlone(t *testing.T) {
	t.Parallel()
	var sizes []int
	b := &batcher{at: map[string]int{}, store: func(batch []kv.KV, _ time.Duration) error {
		sizes = append(sizes, len(batch))
		return nil
	}}
	const small = `{"key":"a","value":""} {"key":"b","value":""}`
	require.NoError(t, b.read(defaultLayout(t.Logf).entries(strings.NewReader(small+`{"key":"c","value":"`+strings.Repeat("x", batchBytes)+`"}`+small))))
	require.Equal(t, []int{2, 1, 2}, sizes)
}

func TestAnExpiredRowCancelsOnlyEarlierRowsOfItsImport(t *testing.T) {
	t.Parallel()
	table := map[string]string{"foreign": "kept", "near": "kept"}
	b := &batcher{at: map[string]int{}, stored: newStoredKeys(2)}
	b.store = func(batch []kv.KV, _ time.Duration) error {
		for _, item := range batch {
			table[item.Key] = string(item.Value)
		}
		return nil
	}
	b.remove = func(keys []string) error {
		for _, key := range keys {
			delete(table, key)
		}
		return nil
	}
	file := "key,value,expires\nnear,old,\nnear,,PAST\nfar,old,\nback,old,\n" + strings.Repeat("beyond,old,\n", batchEntries) +
		"far,newer,\nfar,,PAST\nback,,PAST\nback,new,\nforeign,,PAST\n"
	require.NoError(t, b.read(defaultLayout(t.Logf).entries(strings.NewReader(strings.ReplaceAll(file, "PAST", "2020-01-01")))))
	require.Equal(t, map[string]string{"foreign": "kept", "near": "kept", "back": "new", "beyond": "old"}, table)
	require.Equal(t, []int{4, 3, 1}, []int{b.expired, b.cancelling, b.unchecked})
}

func TestARefusedBatchIsSplitDownToItsBadRow(t *testing.T) {
	t.Parallel()
	var stored []string
	b := &batcher{at: map[string]int{}, store: func(batch []kv.KV, _ time.Duration) error {
		switch {
		case len(batch) > 4:
			return rest.ErrRequestTooLarge
		case len(batch) > 2:
			return kv.ErrTxnTooLarge
		case slices.ContainsFunc(batch, func(item kv.KV) bool { return string(item.Value) == "taken" }):
			return kv.ErrDuplicate
		}
		for _, item := range batch {
			stored = append(stored, item.Key)
		}
		return nil
	}}
	err := b.read(defaultLayout(t.Logf).entries(strings.NewReader("key,value\na,1\nb,2\nc,3\nd,4\ne,5\nf,taken\ng,7\n")))
	require.EqualError(t, err, "put line 7: duplicate")
	require.Equal(t, []string{"a", "b", "c", "d", "e"}, stored)
	require.Equal(t, 5, b.done)
}

func TestAFieldNamedValuesMayBeTheUsersOwn(t *testing.T) {
	t.Parallel()
	read := func(text string) (kv.KV, error) {
		for item, err := range defaultLayout(t.Logf).entries(strings.NewReader(text)) {
			return item.KV, err
		}
		return kv.KV{}, nil
	}
	for _, text := range []string{"key,values,value\nk,x,v\n", `{"key":"k","values":[1],"Values":2,"value":"v"}`} {
		item, err := read(text)
		require.NoError(t, err, text)
		require.Equal(t, kv.KV{Key: "k", Value: []byte("v")}, item, text)
	}
	item, err := read(`{"key":"k","values":[1],"siblings":[{"value":"a"},{"value":"b"}]}`)
	require.NoError(t, err)
	require.Len(t, item.Siblings, 2)

	_, err = read(`{"key":"k","values":[{"value":"a"}],"values":[{"value":"b"}]}`)
	require.ErrorContains(t, err, "more than once")
	_, err = read(`{"key":"k","values":[1,2]}`)
	require.ErrorContains(t, err, "--value-column values")
}

func TestTimeToLiveWithAThousandsSeparatorIsNeverAFraction(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		separator, cell, mark string
		want                  time.Duration // 0 if it is ambiguous
	}{
		{";", "3.600", "", 0},
		{";", "1.500h", "", 0},
		{";", "3.6000", "", 3600 * time.Millisecond},
		{";", "0.500", "", 500 * time.Millisecond},
		{",", "3.600", "", 3600 * time.Millisecond},
		{";", "3.600", ".", 3600 * time.Millisecond},
		{";", "3.600", ",", time.Hour},
		{"\t", "3.600", ",", time.Hour},
		{";", "1,5h", ",", 90 * time.Minute},
	} {
		l := defaultLayout(t.Logf)
		if c.mark != "" {
			l.records, l.chosen = &recordOptions{decimalMark: c.mark}, map[role]string{roleTTL: "ttl"}
		}
		var ttl time.Duration
		b := &batcher{at: map[string]int{}, store: func(_ []kv.KV, stored time.Duration) error {
			ttl = stored
			return nil
		}}
		err := b.read(l.tableEntries(strings.NewReader(strings.ReplaceAll("key|value|ttl\nk|v|"+c.cell+"\n", "|", c.separator))))
		if c.want == 0 {
			require.ErrorContains(t, err, "ambiguous", c)
			continue
		}
		require.NoError(t, err, c)
		require.Equal(t, c.want, ttl, c)
	}
}

func TestReadingAheadSaysNothingOfRowsThatWereNotReached(t *testing.T) {
	t.Parallel()
	var file strings.Builder
	file.WriteString("key,value\n")
	for i := range 5 * batchEntries {
		if i == 2*batchEntries {
			file.WriteString(" ") // it causes a note
		}
		fmt.Fprintf(&file, "k%d,v\n", i)
	}
	play := func(readsAhead bool, failingBatch int) (events []string) {
		l := defaultLayout(func(format string, args ...any) { events = append(events, fmt.Sprintf(format, args...)) })
		b := &batcher{at: map[string]int{}, store: func(batch []kv.KV, _ time.Duration) error {
			if events = append(events, batch[0].Key+" to "+batch[len(batch)-1].Key); len(events) == failingBatch {
				return kv.ErrDiskFull
			}
			return nil
		}}
		entries := l.entries(strings.NewReader(file.String() + "bad\n"))
		if readsAhead {
			entries = l.readAhead(entries)
		}
		err := b.read(entries)
		return append(events, err.Error(), b.summary("t"))
	}
	for _, failingBatch := range []int{0, 1, 2, 4} {
		require.Equal(t, play(false, failingBatch), play(true, failingBatch))
	}
	require.Contains(t, play(true, 0)[2], "spaces are part of a cell")
}
