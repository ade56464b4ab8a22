package archive_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the archive under testdata")

// sample has everything that an archive can have.
func sample() []archive.Record {
	module := []byte("\x00asm handler")
	sum := sha256.Sum256(module)
	sha := hex.EncodeToString(sum[:])
	handler := archive.Handler{Plugin: "carts", SHA256: sha}
	return []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_123, Release: 2, Cluster: "kvnode", Node: "a"}},
		{Plugin: &archive.Plugin{Name: "carts", SHA256: sha, Number: 3, Limits: kv.Limits{Fuel: 5_000_000, Reset: kv.ResetNone}, Check: []byte("{}"), Module: module}},
		{Table: &archive.Table{
			Name:    "carts",
			Options: kv.TableOptions{Type: kv.OrderedSet, Ack: kv.AckOne, Unresolved: kv.LWW, Deletes: kv.VisibleDeletes, Handler: "carts", Local: true, Storage: kv.OnDisk},
			Handler: &handler, Earlier: []archive.Handler{{Plugin: "carts", SHA256: sha, Disabled: true, ByHand: true}},
		}},
		{Entry: &archive.Entry{Key: []byte{0, 0xff}, Versions: []archive.Version{{Value: []byte("one"), Stamp: 1 << 40}}}},
		{Entry: &archive.Entry{
			Key: []byte("siblings"), Versions: []archive.Version{{Value: []byte{0xfe}, Stamp: 5}, {Stamp: 6, Deleted: true}}, Base: &archive.Version{Value: []byte("base"), Stamp: 4},
		}},
		{Entry: &archive.Entry{Key: []byte("new"), Versions: []archive.Version{{Value: []byte("a"), Stamp: 5}, {Value: []byte("b"), Stamp: 6}}, New: true}},
		{Table: &archive.Table{Name: "empty", Options: kv.TableOptions{Type: kv.Set, Handler: "empty"}}},
	}
}

// write returns an archive with these records, and where its blocks end.
func write(t *testing.T, records []archive.Record) (file []byte, blocks []int) {
	t.Helper()
	var to bytes.Buffer
	w, err := archive.NewWriter(&to, *records[0].Head)
	require.NoError(t, err)
	blocks = append(blocks, to.Len())
	for _, r := range records[1:] {
		require.NoError(t, w.Write(r))
		if to.Len() > blocks[len(blocks)-1] {
			blocks = append(blocks, to.Len())
		}
	}
	require.NoError(t, w.Close())
	return to.Bytes(), append(blocks, to.Len())
}

func read(file []byte) (out []archive.Record, err error) {
	for r, err := range archive.Read(bytes.NewReader(file)) {
		if err != nil {
			return out, err
		}
		out = append(out, r)
	}
	return out, nil
}

// large returns the records of an archive of several blocks, with incompressible values.
func large() []archive.Record {
	records, random := sample(), rand.NewChaCha8([32]byte{1})
	for i := range 30 {
		value := make([]byte, 100<<10)
		_, _ = random.Read(value)
		records = append(records, archive.Record{Entry: &archive.Entry{Key: fmt.Appendf(nil, "k%02d", i), Versions: []archive.Version{{Value: value, Stamp: 7}}}})
	}
	return records
}

func TestArchiveGivesBackWhatWasWritten(t *testing.T) {
	t.Parallel()
	for _, records := range [][]archive.Record{sample(), sample()[:1], large()} {
		file, _ := write(t, records)
		got, err := read(file)
		require.NoError(t, err)
		require.Equal(t, records, got)
	}
}

// TestVersionOneStaysReadable reads a golden archive that must not be regenerated while the major
// version is 1.
func TestVersionOneStaysReadable(t *testing.T) {
	t.Parallel()
	name := filepath.Join("testdata", "v1.kvnode")
	if *rewrite {
		file, _ := write(t, sample())
		require.NoError(t, os.WriteFile(name, file, 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	got, err := read(file)
	require.NoError(t, err)
	require.Equal(t, sample(), got)
}

// Readers of version 1 refuse this archive by its first line, rather than skip the option.
func TestVersionTwoStaysReadable(t *testing.T) {
	t.Parallel()
	name, records := filepath.Join("testdata", "v2.kvnode"), []archive.Record{
		{Head: &archive.Head{Made: 1_790_000_000_000, Release: 7, Cluster: "kvnode", Node: "a", HasWatchPrevious: true}},
		{Consistent: &archive.Table{Name: "p", Options: kv.TableOptions{Type: kv.OrderedSet, Ack: kv.AckQuorum, WatchPrevious: true}}},
		{Row: &archive.Entry{Key: []byte("k"), Versions: []archive.Version{{Value: []byte("old")}}}},
	}
	if *rewrite {
		file, _ := write(t, records)
		require.NoError(t, os.WriteFile(name, file, 0o600))
	}
	file, err := os.ReadFile(name)
	require.NoError(t, err)
	require.True(t, bytes.HasPrefix(file, []byte("kvnode backup 2.0\n")))
	got, err := read(file)
	require.NoError(t, err)
	require.Equal(t, records, got)
}

func TestWriterRefusesWatchPreviousInVersionOne(t *testing.T) {
	t.Parallel()
	w, err := archive.NewWriter(new(bytes.Buffer), archive.Head{})
	require.NoError(t, err)
	table := archive.Table{Name: "p", Options: kv.TableOptions{WatchPrevious: true}}
	require.ErrorIs(t, w.Write(archive.Record{Consistent: &table}), kv.ErrBadBackup)
	require.NoError(t, w.Close())
}

func TestTruncatedArchiveIsRefused(t *testing.T) {
	t.Parallel()
	file, blocks := write(t, large())
	require.Greater(t, len(blocks), 3)
	at := map[int]bool{}
	for _, end := range blocks {
		for near := -10; near <= 10; near++ {
			at[end+near] = true
		}
	}
	for i := 0; i < len(file); i += testsize.Pick(500_009, 50_021) {
		at[i] = true
	}
	for i := range 100 {
		at[i] = true
	}
	for i := range at {
		if i < 0 || i >= len(file) {
			continue
		}
		_, err := archive.Check(bytes.NewReader(file[:i]))
		require.ErrorIs(t, err, kv.ErrBadBackup, "cut at %d", i)
	}
	_, err := archive.Check(bytes.NewReader(append(file, 0)))
	require.ErrorIs(t, err, kv.ErrBadBackup)
	require.ErrorContains(t, err, "follows its end")
}

func TestEveryFlippedByteIsFound(t *testing.T) {
	t.Parallel()
	file, _ := write(t, sample())
	for i := range file {
		for _, flip := range []byte{1, 0x80, 0xff} {
			damaged := bytes.Clone(file)
			damaged[i] ^= flip
			_, err := archive.Check(bytes.NewReader(damaged))
			require.ErrorIs(t, err, kv.ErrBadBackup, "byte %d of %d", i, len(file))
		}
	}
}

func TestArchiveOfLaterVersions(t *testing.T) {
	t.Parallel()
	_, err := archive.Check(bytes.NewReader([]byte("kvnode backup 7.7\nwhatever comes then")))
	require.ErrorIs(t, err, kv.ErrBadBackup)
	require.ErrorContains(t, err, "version 7.7")
	for _, other := range []string{"", "kvnode", "kvnode backup one\n", "PK\x03\x04", "kvnode backup 1.0"} {
		_, err := archive.Check(bytes.NewReader([]byte(other)))
		require.ErrorIs(t, err, kv.ErrBadBackup, "%q", other)
	}
}

func TestReadErrorOfTheSourceIsNotABadBackup(t *testing.T) {
	t.Parallel()
	broken := errors.New("the disk is broken")
	_, err := archive.Check(iotest.ErrReader(broken))
	require.ErrorIs(t, err, broken)
	require.NotErrorIs(t, err, kv.ErrBadBackup)
}

func TestRecordsThatNoNodeWritesAreRefused(t *testing.T) {
	t.Parallel()
	head, table := sample()[0], archive.Record{Table: &archive.Table{Name: "t"}}
	value, consistent := []archive.Version{{Value: []byte("v")}}, archive.Record{Consistent: &archive.Table{Name: "c"}}
	for what, records := range map[string][]archive.Record{
		"in no table":       {head, {Entry: &archive.Entry{Key: []byte("k"), Versions: value}}},
		"is in no table":    {head, table, {Row: &archive.Entry{Key: []byte("k"), Versions: value}}},
		"entry is in no":    {head, table, consistent, {Entry: &archive.Entry{Key: []byte("k"), Versions: value}}},
		"several versions":  {head, consistent, {Row: &archive.Entry{Key: []byte("k"), Versions: append(value, value...)}}},
		"where it begins":   {head, head},
		"comes twice":       {head, table, table},
		"after the tables":  {head, table, {Plugin: sample()[1].Plugin}},
		"has no value":      {head, table, {Entry: &archive.Entry{Key: []byte("k"), Versions: []archive.Version{{Deleted: true}}}}},
		"a key has 0 bytes": {head, table, {Entry: &archive.Entry{Versions: value}}},
		"other bytes":       {head, {Plugin: &archive.Plugin{Name: "p", SHA256: "00", Module: []byte("m")}}},
		"too large":         {head, table, {Entry: &archive.Entry{Key: []byte("k"), Versions: []archive.Version{{Value: make([]byte, kv.MaxValueBytes+1)}}}}},
	} {
		file, _ := write(t, records)
		_, err := archive.Check(bytes.NewReader(file))
		require.ErrorIs(t, err, kv.ErrBadBackup, what)
		require.ErrorContains(t, err, what)
	}
}

func TestContentsCountWhatIsThere(t *testing.T) {
	t.Parallel()
	file, _ := write(t, sample())
	c, err := archive.Check(bytes.NewReader(file))
	require.NoError(t, err)
	require.Equal(t, 3, c.Keys())
	require.Equal(t, "carts", c.Tables[0].Handler)
	require.Equal(t, 2, c.Tables[0].Siblings)
	require.EqualValues(t, len("one")+len("siblings")+len("new")+5, c.Tables[0].Bytes)
	require.Equal(t, "empty", c.Tables[1].Name)
	require.Equal(t, 3, c.Plugins[0].Number)
	require.Equal(t, int64(1_790_000_000_123), c.Made.UnixMilli())
}

func FuzzRead(f *testing.F) {
	file, err := os.ReadFile(filepath.Join("testdata", "v1.kvnode"))
	require.NoError(f, err)
	f.Add(file)
	f.Add([]byte("kvnode backup 1.0\n"))
	f.Fuzz(func(t *testing.T, file []byte) {
		if _, err := archive.Check(bytes.NewReader(file)); err != nil {
			require.ErrorIs(t, err, kv.ErrBadBackup)
		}
	})
}
