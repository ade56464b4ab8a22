package tables

import (
	"crypto/sha256"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

func TestEncodingOfRowsAndTokensIsStable(t *testing.T) {
	t.Parallel()
	rows := []row{{shard.Entry{Key: "k", Value: []byte("v"), Version: 7, Ends: 9}, true, false, false, false}}
	for want, fields := range map[string]func(*codec.Coder){
		"\x01\x01t\x10\x01\x03set\x04disc\x021h\x03all\x02\x01": (&record{"t", 16, true, kv.TableOptions{Type: kv.Set, Storage: kv.OnDisk, TTL: "1h", Ack: kv.AckAll}, 2, true, backend.Range{}, layout{}}).code,
		"\x01\x01t\x10\x01\x00\x00\x00\x00\x00\x02":             (&record{"t", 16, true, kv.TableOptions{WatchPrevious: true}, 0, false, backend.Range{}, layout{}}).code,
		"\x01\x01d\x01\x00\x01\x01k\x01v\x07\x09\x01\x00\x02":   (&receipt{outcome{rows: rows, effect: deleted}, "d", kv.ErrNotFound}).code,
		"\x01\x10\x07\x01k":     (&resumeToken{position{16, 7, "k"}, nil}).code,
		"\x01\x10\x07\x01k\x09": (&resumeToken{position{16, 7, "k"}, []uint64{9}}).code,
	} {
		require.Equal(t, want, string(codec.Encode(fields)))
		require.NoError(t, codec.Decode([]byte(want), fields))
		require.Error(t, codec.Decode([]byte("\x02"+want[1:]), fields))
	}
}

func TestEncodingOfLayoutsJobsAndPagesIsStable(t *testing.T) {
	t.Parallel()
	indexes := []index{{Field: "a.b", Unique: true, table: 18}, {Field: "c", table: 19, isReady: true}}
	failed := job{kv.Job{Table: "t", ID: 2, Kind: kv.TransformJob, State: kv.JobFailed, Plugin: "p", SHA256: "s", Code: "refused", Message: "m", Done: 7}, ""}
	pages := []page{{[]row{{shard.Entry{Key: "k", Version: 7}, true, false, true, false}}, true, "n"}}
	for want, fields := range map[string]func(*codec.Coder){
		"\x01\x01t\x10\x01\x03bag\x00\x00\x00\x00\x04\x11\x02\x03a.b\x12\x01\x01c\x13\x02\x14":   (&record{"t", 16, true, kv.TableOptions{Type: kv.Bag}, 0, false, backend.Range{}, layout{17, indexes, 20, 0, 0}}).code,
		"\x01\x01\x05index\x07running\x01t\x01f\x00\x00\x00\x00\x01k\x03\x01":                    (&job{kv.Job{Table: "t", ID: 1, Kind: kv.IndexJob, State: kv.JobRunning, Field: "f", Done: 3, Existed: true}, "k"}).code,
		"\x01\x01\x01\x02\x09transform\x06failed\x01t\x00\x01p\x01s\x07refused\x01m\x00\x07\x00": (&history{failed}).code,
		"\x01\x01d\x00\x00\x00\x04":                                       (&receipt{outcome{}, "d", kv.ErrDuplicate}).code,
		"\x01\x01d\x00\x00\x00\x00\x01\x01k\x00\x07\x00\x01\x02\x01\x01n": (&receipt{outcome{pages: pages}, "d", nil}).code,
	} {
		require.Equal(t, want, string(codec.Encode(fields)))
		require.NoError(t, codec.Decode([]byte(want), fields))
		require.Equal(t, want, string(codec.Encode(fields)))
	}
	require.Equal(t, []shard.Table{5, 6, 7, 8, 11}, []shard.Table{counters, runningJobs, jobArgs, jobHistories, results})
	require.EqualValues(t, "\x00\x00\x00\x00\x00\x00\x00\x06\x40\x00\x00\x00\x00\x00\x00\x02", rowFor(runningJobs, failed.fills()))
}

func TestShortenedReceiptAndTheKeysOfItsResultAreStable(t *testing.T) {
	t.Parallel()
	stored, err := os.ReadFile("testdata/shortened.receipt")
	require.NoError(t, err)
	var r receipt
	require.NoError(t, codec.Decode(stored, r.code))
	require.Equal(t, receipt{outcome{effect: untouched, isShortened: true, source: 16}, "d", nil}, r)
	require.Equal(t, stored, codec.Encode(r.code))
	require.Equal(t, results.Key("\x00\x00\x00\x00\x00\x00\x00\x10hash"), r.resultKey(&Tx{store: &Store{}}, receipts.Key("hash")))
	require.EqualValues(t, "placer", r.resultKey(&Tx{store: &Store{scope: &scope{}}}, "place"))
}

func TestStagingAndTheRecordOfARestoredTableAreStable(t *testing.T) {
	t.Parallel()
	stored, err := os.ReadFile("testdata/restore.staging")
	require.NoError(t, err)
	var st staging
	require.NoError(t, codec.Decode(stored, st.code))
	require.Equal(t, staging{record{name: "t", number: 17, isLive: true, options: kv.TableOptions{Type: kv.Set}}, 9, true, true}, st)
	require.Equal(t, stored, codec.Encode(st.code))
	require.EqualValues(t, 12, stagings)

	const restored = "\x01\x01t\x10\x01\x00\x00\x00\x00\x01\x24\x11\x00\x00\x07"
	var r record
	require.NoError(t, codec.Decode([]byte(restored), r.code))
	require.Equal(t, record{name: "t", number: 16, isLive: true, revision: 1, movedTo: 17, restoredAt: 7}, r)
	require.Equal(t, restored, string(codec.Encode(r.code)))
}

func TestIndexWithEachHasOneMoreFlag(t *testing.T) {
	t.Parallel()
	const stored = "\x04tags\x12\x06"
	var x index
	require.NoError(t, decode(shard.Entry{Value: []byte(stored)}, x.code))
	require.Equal(t, index{Field: "tags", Each: true, path: []string{"tags"}, table: 18, isReady: true}, x)
	require.Equal(t, stored, string(codec.Encode(x.code)))
}

func TestNamesOfIndexRowsAreStable(t *testing.T) {
	t.Parallel()
	r := record{indexes: []index{{path: []string{"a"}, table: 1}, {Unique: true, path: []string{"a"}, table: 2}}}
	for value, want := range map[string][]string{`{"a":"x"}`: {"\x07x\x00\x01k", "\x07x\x00\x01"}, `{"a":null}`: {"\x01k", "\x01k"}} {
		rows := r.indexRows(shard.Entry{Key: r.rows().Key("k"), Value: []byte(value)})
		require.Equal(t, want, []string{rows[0].key.Name(), rows[1].key.Name()})
	}
}

// A retry may reach a node of another release, which must recognize the request in its receipt. So a
// new field of these types must be omitted from their JSON unless it is set.
func TestDigestsOfReleasedRequestsAreStable(t *testing.T) {
	t.Parallel()
	txn, err := requestOf(kv.Txn{If: []kv.Condition{{Table: "t", Key: "k", Exists: new(true)}}, Then: []kv.Step{{Op: kv.OpGet, Table: "t", Key: "k"}}})
	require.NoError(t, err)
	for want, req := range map[string]request{
		`["put",[{"Key":"k","Value":"dg==","Siblings":null,"Base":null,"New":false,"Expires":"0001-01-01T00:00:00Z","Persistent":false}],` +
			`{"Context":"","Unchanged":false,"Ack":"","Exists":null,"TTL":null}]`: {"put", []kv.KV{{Key: "k", Value: []byte("v")}}, kv.WriteOptions{}},
		`["txn",{"If":[{"Table":"t","Key":"k","Version":null,"Exists":true,"Value":null,"Min":null,"Max":null}],` +
			`"Then":[{"Op":"get","Table":"t","Key":"k","Value":null,"By":0,"TTL":""}],"Else":null},"aw==","aw=="]`: txn,
	} {
		digest, err := req.digest()
		require.NoError(t, err)
		sum := sha256.Sum256([]byte(want + "\n"))
		require.Equal(t, string(sum[:]), digest, want)
	}
}
