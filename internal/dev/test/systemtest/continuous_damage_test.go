package systemtest_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/sync/continuous"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
	"github.com/kvnode/kvnode/kv"
)

// without returns a copy that lacks the files which match some patterns. Each must match one.
func (b followed) without(patterns ...string) followed {
	dir := b.t.TempDir()
	require.NoError(b.t, os.CopyFS(dir, os.DirFS(b.Store.String())))
	for _, pattern := range patterns {
		matches := must(filepath.Glob(filepath.Join(dir, pattern)))
		require.Len(b.t, matches, 1, pattern)
		require.NoError(b.t, os.Remove(matches[0]))
	}
	return followed{continuous.Destination{Store: objects.Folder(dir), Key: b.Key}, b.t}
}

func entryFile(number int) string { return fmt.Sprintf("log/000000/%09d*", number) }
func marksFile(number int) string { return fmt.Sprintf("erasures/%09d-*", number) }

// selected returns the backup that a selection gives, and what that lacks.
func (b followed) selected(s continuous.Selection, into *kvnode.Node) (*bytes.Buffer, []continuous.Gap, error) {
	state, err := b.Read(testContext(b.t), s, nodetest.Parts(into))
	if err != nil {
		return nil, nil, err
	}
	defer state.Close()
	require.Empty(b.t, state.LostOptions, "a real definition has the same hash when it is read back")
	var backup bytes.Buffer
	return &backup, state.Gaps, state.WriteArchive(testContext(b.t), &backup)
}

func TestSkippingDamageNeverBringsBackAnErasedKey(t *testing.T) {
	t.Parallel()
	ctx, old, b := testContext(t), open(t, local(t, "a")), newFollowed(t)
	for _, table := range []string{"docs", "idle"} {
		must(old.CreateTable(ctx, table, kv.TableOptions{}))
	}
	for _, key := range []string{"kept", "secret2", "secret4"} {
		must(old.Put(ctx, "docs", oneKey(key, "1")))
	}
	first := b.save(old)
	must(old.Erase(ctx, "docs", []string{"secret2"}))
	b.save(old)
	must(old.Put(ctx, "docs", oneKey("third", "1")))
	b.save(old)
	must(old.Erase(ctx, "docs", []string{"secret4"}))
	b.save(old)

	empty, skipping := open(t, local(t, "b")), continuous.Selection{SkipsDamaged: true}
	for _, lost := range [][]string{{entryFile(2)}, {entryFile(4)}, {entryFile(2), entryFile(3)}, {entryFile(2), marksFile(4)}, {entryFile(4), marksFile(2)}} {
		for _, skipping.At = range []time.Time{{}, first} {
			backup, _, err := b.without(lost...).selected(skipping, empty)
			require.NoError(t, err, lost)
			lines := fmt.Sprint(linesOfBackup(backup))
			require.Contains(t, lines, "kept", lost)
			require.NotContains(t, lines, "secret", lost)
		}
	}
	for _, number := range []int{2, 4} {
		damaged := b.without(entryFile(number), marksFile(number))
		for _, skipping.At = range []time.Time{{}, first} {
			_, _, err := damaged.selected(skipping, empty)
			require.ErrorIs(t, err, continuous.ErrLostMarks, number)
		}
	}

	// Only the confirmation says which marks a lost last entry had.
	damaged := b.without(marksFile(4), "confirmed/000000/000000004")
	require.NoError(t, os.Truncate(must(filepath.Glob(filepath.Join(damaged.Store.String(), entryFile(4))))[0], 0))
	for _, skipping.At = range []time.Time{{}, first} {
		_, _, err := damaged.selected(skipping, empty)
		require.ErrorIs(t, err, continuous.ErrLostMarks)
	}
	require.Zero(t, must(damaged.Verify(ctx)).LatestIntact)
	_, _, err := damaged.without(entryFile(4)).selected(continuous.Selection{}, empty)
	require.NoError(t, err, "the advice is to remove the files from that number on")

	_, gaps, err := b.without(entryFile(3)).selected(continuous.Selection{SkipsDamaged: true}, empty)
	require.NoError(t, err)
	require.Len(t, gaps, 1)
	require.Equal(t, []string{"docs"}, gaps[0].Tables)
}

func TestAnErasureIsSavedAlthoughItsTableIsDroppedAtOnce(t *testing.T) {
	t.Parallel()
	ctx, old, b := testContext(t), open(t, onDisk(t, "a", t.TempDir())), newFollowed(t)
	kinds := map[string]kv.TableOptions{"dropped": {}, "replaced": {}, "photos": {Copies: 1}}
	must(old.CreateTable(ctx, "other", kv.TableOptions{}))
	for table, options := range kinds {
		must(old.CreateTable(ctx, table, options))
		must(old.Put(ctx, table, oneKey("secret", "1")))
		must(old.Put(ctx, table, oneKey("kept", "1")))
	}
	before := b.save(old)
	for table := range kinds {
		must(old.Erase(ctx, table, []string{"secret"}))
		require.NoError(t, old.DropTable(ctx, table))
	}
	must(old.CreateTable(ctx, "replaced", kv.TableOptions{Consistency: kv.Strong}))
	b.save(old)
	restored := b.restore(before, open(t, onDisk(t, "b", t.TempDir())))
	for table := range kinds {
		require.NoError(t, errOf(restored.Get(ctx, table, "kept")), table)
		require.ErrorIs(t, errOf(restored.Get(ctx, table, "secret")), kv.ErrNotFound, table)
	}
}

// withoutEntries is a store at which every upload ends just before its entry.
type withoutEntries struct{ objects.Store }

func (s withoutEntries) Write(ctx context.Context, name string, data []byte) error {
	if strings.HasPrefix(name, "log/") {
		return io.ErrUnexpectedEOF
	}
	return s.Store.Write(ctx, name, data)
}

func TestTheMarksOfAnInterruptedUploadDoNotPassForMissingOnes(t *testing.T) {
	t.Parallel()
	ctx, old, b := testContext(t), open(t, local(t, "a")), newFollowed(t)
	must(old.CreateTable(ctx, "docs", kv.TableOptions{}))
	must(old.Put(ctx, "docs", oneKey("secret", "1")))
	first := b.save(old)
	must(old.Erase(ctx, "docs", []string{"other"}))
	require.Error(t, followed{continuous.Destination{Store: withoutEntries{b.Store}}, t}.round(old))
	must(old.Erase(ctx, "docs", []string{"secret"}))
	b.save(old)

	id := filepath.Base(must(filepath.Glob(filepath.Join(b.Store.String(), entryFile(2))))[0])
	backup, _, err := b.without("erasures/"+id+"-0").selected(continuous.Selection{At: first}, open(t, local(t, "b")))
	require.NoError(t, err)
	require.NotContains(t, fmt.Sprint(linesOfBackup(backup)), "secret")
}

func TestSkippingDamageNeverBringsBackARemovedMember(t *testing.T) {
	t.Parallel()
	ctx, app, old := openSharing(t, "")
	b, space := newFollowed(t), app.share(old, "ben", "writer")
	b.save(old)
	require.NoError(t, app.as("anna", old).Spaces().Remove(ctx, space.ID, "app:ben"))
	b.save(old)
	for _, value := range []string{"1", "2"} {
		must(old.Put(ctx, "stock", oneKey("lamp", value)))
		b.save(old)
	}
	empty, skipping := open(t, app.config("b")), continuous.Selection{SkipsDamaged: true}
	_, _, err := b.without(entryFile(2)).selected(skipping, empty)
	require.ErrorIs(t, err, continuous.ErrLatestMembers)

	// The members have not changed in this one, and a running cluster keeps its own.
	_, _, err = b.without(entryFile(3)).selected(skipping, empty)
	require.NoError(t, err)
	_, _, err = b.without(entryFile(2)).selected(skipping, old)
	require.NoError(t, err)
}

func sampleOfFormat(t *testing.T, format string) followed {
	t.Helper()
	key := must(continuous.ParseKey(must(os.ReadFile(inRepo("testdata/continuous/1/sample.key")))))
	return followed{continuous.Destination{Store: objects.Folder(inRepo("testdata/continuous/" + format + "/destination")), Key: key}, t}.without()
}

// The sample of format 2 is that of format 1, as this test leaves it.
func TestAFollowerContinuesABackupOfFormat1(t *testing.T) {
	t.Parallel()
	ctx, b := testContext(t), sampleOfFormat(t, "1")
	n := b.restore(time.Time{}, open(t, onDisk(t, "a", t.TempDir())))
	b.save(n)
	must(n.Put(ctx, "stock", oneKey("chair", `{"price":3}`)))
	must(n.Erase(ctx, "stock", []string{"lamp"}))
	b.save(n)

	for _, b := range []followed{b, sampleOfFormat(t, "2")} {
		require.Contains(t, string(must(b.Store.Read(ctx, "kvnode-backup"))), "continuous backup 2")
		require.Zero(t, must(b.Verify(ctx)).NumProblems)
		restored := b.restore(time.Time{}, open(t, onDisk(t, "b", t.TempDir())))
		require.JSONEq(t, `{"price":3}`, string(must(restored.Get(ctx, "stock", "chair")).Value))
		require.Len(t, must(restored.Get(ctx, "photos", "lamp")).Value, 200)

		ofFormat1 := must(b.List(ctx)).Periods[:2]
		b.restore(ofFormat1[1].To, restored)
		for _, key := range []string{"lamp", "erased", "chair"} {
			require.ErrorIs(t, errOf(restored.Get(ctx, "stock", key)), kv.ErrNotFound, key)
		}
		require.Equal(t, "5", string(must(restored.Get(ctx, "bank", "anna")).Value))

		_, _, err := b.without(entryFile(4), marksFile(4)).selected(continuous.Selection{At: ofFormat1[0].To}, restored)
		require.ErrorIs(t, err, continuous.ErrLostMarks)
	}
}
