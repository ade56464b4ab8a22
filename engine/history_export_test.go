package engine_test

import (
	"bytes"
	"io"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/fxamacker/cbor/v2"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/format/archived"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/kv"
)

// editedMeanwhile is a table of which every key gets a second edit in the middle of a backup.
type editedMeanwhile struct {
	t      *testing.T
	node   *enginetest.Node
	backup bytes.Buffer
	once   sync.Once

	isOld    map[string]bool
	numEdits map[string]int
}

const numEditedKeys = 64

func newEditedMeanwhile(t *testing.T) *editedMeanwhile {
	t.Helper()
	m := &editedMeanwhile{t: t, node: enginetest.NewCluster(t, 1).Start("a", new(enginetest.Disk).Use), isOld: map[string]bool{}, numEdits: map[string]int{}}
	require.NoError(t, createWithHistory(t, m.node, "1d"))
	return m
}

// fill writes values that do not compress, so that a backup is written in several parts.
func (m *editedMeanwhile) fill() {
	random := rand.NewChaCha8([32]byte{})
	for i := range numEditedKeys {
		value := make([]byte, 40<<10)
		_, _ = random.Read(value)
		_, err := m.node.Put(m.t.Context(), "carts", []kv.KV{{Key: strconv.Itoa(i), Value: value}})
		require.NoError(m.t, err)
	}
}

func (m *editedMeanwhile) Write(b []byte) (int, error) {
	if m.backup.Len() > 100<<10 {
		m.once.Do(m.editAll)
	}
	return m.backup.Write(b)
}

func (m *editedMeanwhile) editAll() {
	for i := range numEditedKeys {
		if key := strconv.Itoa(i); i%4 == 0 {
			deleteCart(m.t, m.node, key)
		} else {
			put(m.t, m.node, "carts", key, "new")
		}
	}
}

func (m *editedMeanwhile) note(e *archive.Entry, h *archived.History) {
	if e != nil && len(e.Versions) > 0 {
		m.isOld[string(e.Key)] = string(e.Versions[0].Value) != "new"
	}
	if h != nil {
		var part struct {
			Edits []cbor.RawMessage `cbor:"2,keyasint"`
		}
		require.NoError(m.t, cbor.Unmarshal(h.Edits, &part))
		m.numEdits[string(h.Key)] += len(part.Edits)
	}
}

func (m *editedMeanwhile) requireHistoryOfValues() {
	want, numOld := map[string]int{}, 0
	for i := range numEditedKeys {
		key := strconv.Itoa(i)
		if want[key] = 2; m.isOld[key] {
			want[key] = 1
			numOld++
		}
	}
	require.Positive(m.t, numOld)
	require.Less(m.t, numOld, numEditedKeys)
	require.Equal(m.t, want, m.numEdits)
}

func (m *editedMeanwhile) writeIncrement(to io.Writer, since increment.Position) increment.Position {
	w := increment.NewWriter(to, increment.Request{Operation: increment.Changes, Since: since})
	require.NoError(m.t, m.node.PrepareIncrement(m.t.Context()))
	require.NoError(m.t, m.node.BeginIncrement(m.t.Context(), w, engine.BackupSection{}))
	require.NoError(m.t, w.Close())
	return w.Summary.Position
}

func TestHistoryOfABackupHasExactlyTheEditsOfItsValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newEditedMeanwhile(t)
		m.fill()
		require.NoError(t, m.node.Backup(t.Context(), m))
		for r, err := range archive.Read(&m.backup) {
			require.NoError(t, err)
			m.note(r.Entry, r.History())
		}
		m.requireHistoryOfValues()
	})
}

func TestHistoryOfAnIncrementHasExactlyTheEditsOfItsValues(t *testing.T) {
	for _, isFirst := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			m, since := newEditedMeanwhile(t), increment.Position{}
			if !isFirst {
				put(t, m.node, "carts", "earlier", "1")
				since = m.writeIncrement(io.Discard, since)
			}
			m.fill()
			m.writeIncrement(m, since)
			for r, err := range increment.Read(&m.backup) {
				require.NoError(t, err)
				m.note(r.Entry, r.History)
			}
			m.requireHistoryOfValues()
		})
	}
}
