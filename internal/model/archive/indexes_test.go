package archive_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

func headOfVersionThree() archive.Record {
	return archive.Record{Head: &archive.Head{Made: 1_790_000_000_000, Release: 8, Cluster: "kvnode", Node: "a", HasIndexesOrBags: true}}
}

func strongTable(name string, t kv.TableType, indexes ...kv.Index) archive.Record {
	return archive.Record{Consistent: &archive.Table{Name: name, Options: kv.TableOptions{Type: t, Ack: kv.AckQuorum}, Indexes: indexes}}
}

func row(key, value string) archive.Record {
	return archive.Record{Row: &archive.Entry{Key: []byte(key), Versions: []archive.Version{{Value: []byte(value)}}}}
}

// Earlier readers refuse this archive by its first line, rather than restore a table without its
// unique index, or the rows of a bag as plain values.
func TestVersionThreeStaysReadable(t *testing.T) {
	t.Parallel()
	name, records := filepath.Join("testdata", "v3.kvnode"), []archive.Record{
		headOfVersionThree(),
		strongTable("tags", kv.Bag, kv.Index{Field: "n"}),
		row("k", "\x01\x00\x03red\x07"+`{"n":1}`),
		strongTable("users", kv.OrderedSet, kv.Index{Field: "email", Unique: true}, kv.Index{Field: "address.city"}),
		row("anna", `{"email":"a@example.org","address":{"city":"Oslo"}}`),
	}
	if *rewrite {
		file, _ := write(t, records)
		require.NoError(t, os.WriteFile(name, file, 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	require.True(t, bytes.HasPrefix(file, []byte("kvnode backup 3.0\n")))
	got, err := read(file)
	require.NoError(t, err)
	require.Equal(t, records, got)
	c, err := archive.Check(bytes.NewReader(file))
	require.NoError(t, err)
	require.Equal(t, []int{1, 2}, []int{c.Tables[0].Indexes, c.Tables[1].Indexes})
}

// Earlier readers skip these indexes, rather than refuse the archive or build one without Each.
func TestOptionalIndexesStayReadable(t *testing.T) {
	t.Parallel()
	each := kv.Index{Field: "tags", Each: true}
	name, records := filepath.Join("testdata", "v1.4-indexes.kvnode"), []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_000, Release: 13, Cluster: "kvnode", Node: "a", HasOptionalIndexes: true}},
		{Table: &archive.Table{Name: "posts", OptionalIndexes: []kv.Index{{Field: "author"}, each}}},
		{Consistent: &archive.Table{Name: "users", OptionalIndexes: []kv.Index{each}}},
	}
	if *rewrite {
		file, _ := write(t, records)
		require.NoError(t, os.WriteFile(name, file, 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	require.True(t, bytes.HasPrefix(file, []byte("kvnode backup 1.4\n")))
	got, err := read(file)
	require.NoError(t, err)
	require.Equal(t, records, got)

	w, err := archive.NewWriter(new(bytes.Buffer), *headOfVersionThree().Head)
	require.NoError(t, err)
	require.ErrorIs(t, w.Write(strongTable("t", kv.OrderedSet, each)), kv.ErrBadBackup)
	require.NoError(t, w.Close())
}

func TestWriterRefusesIndexesAndBagsInEarlierVersions(t *testing.T) {
	t.Parallel()
	for _, head := range []archive.Head{{}, {HasWatchPrevious: true}} {
		w, err := archive.NewWriter(new(bytes.Buffer), head)
		require.NoError(t, err)
		require.ErrorIs(t, w.Write(strongTable("t", kv.Bag)), kv.ErrBadBackup)
		require.ErrorIs(t, w.Write(strongTable("t", kv.OrderedSet, kv.Index{Field: "f"})), kv.ErrBadBackup)
		require.NoError(t, w.Close())
	}
}

func requireRefused(t *testing.T, reason string, records ...archive.Record) {
	t.Helper()
	file, _ := write(t, append([]archive.Record{headOfVersionThree()}, records...))
	_, err := archive.Check(bytes.NewReader(file))
	require.ErrorIs(t, err, kv.ErrBadBackup, reason)
	require.ErrorContains(t, err, reason)
}

func TestMalformedBagsAreRefused(t *testing.T) {
	t.Parallel()
	for what, stored := range map[string]string{
		"empty":            "",
		"without values":   "\x01",
		"unknown format":   "\x02\x01a",
		"truncated value":  "\x01\x02a",
		"truncated length": "\x01\x01a\x80",
		"huge length":      "\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01a",
		"out of order":     "\x01\x01b\x01a",
		"repeated value":   "\x01\x01a\x01a",
	} {
		requireRefused(t, strconv.Quote(what)+" of a bag are malformed", strongTable("t", kv.Bag), row(what, stored))
	}
	requireRefused(t, "of a bag are malformed", strongTable("t", kv.Bag), archive.Record{Row: &archive.Entry{Key: []byte("k")}})
	requireRefused(t, "eventual table", archive.Record{Table: strongTable("t", kv.Bag).Consistent})
}

func TestMalformedIndexDefinitionsAreRefused(t *testing.T) {
	t.Parallel()
	for _, field := range []string{"", "a..b", string(bytes.Repeat([]byte("f"), kv.MaxFieldBytes+1))} {
		requireRefused(t, "which is not a field", strongTable("t", kv.OrderedSet, kv.Index{Field: field}))
	}
	var many []kv.Index
	for i := range kv.MaxIndexes + 1 {
		many = append(many, kv.Index{Field: strconv.Itoa(i)})
	}
	requireRefused(t, "has 9 indexes", strongTable("t", kv.OrderedSet, many...))
	requireRefused(t, "two indexes on", strongTable("t", kv.OrderedSet, kv.Index{Field: "f"}, kv.Index{Field: "f", Unique: true}))
	requireRefused(t, "eventual table", archive.Record{Table: strongTable("t", kv.OrderedSet, many[0]).Consistent})
}
