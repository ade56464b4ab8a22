package httpserver

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/httpwire"
	"github.com/kvnode/kvnode/kv"
)

// awkwardText has characters of every length, escapes and invalid bytes, which the ends of pieces hit
// in turn.
func awkwardText(offset int) string {
	return strings.Repeat("x", offset) + strings.Repeat("a\"\\<\x00ä\u2028😀\xff\x80\x80\x80\x80\xf0\x9f", smallJSONBytes/20)
}

// fill sets most of what v refers to, and makes some strings and lists large.
func fill(v reflect.Value, random *rand.Rand) {
	if !v.CanSet() && v.Kind() != reflect.Struct || encodesItself(v.Type()) || random.IntN(5) == 0 {
		return
	}
	content := "small"
	if random.IntN(8) == 0 {
		content = awkwardText(random.IntN(30))
	}
	switch kind := v.Kind(); {
	case kind == reflect.String:
		v.SetString(content)
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(7)
	case v.CanUint():
		v.SetUint(7)
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), random)
	case v.Type() == reflect.TypeFor[[]byte]():
		v.SetBytes([]byte(content))
	case kind == reflect.Slice:
		n := random.IntN(3)
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			fill(v.Index(i), random)
		}
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, random)
		}
	}
}

func TestStreamedJSONIsThatOfEncodingJSON(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for _, body := range []any{
		httpwire.EntryJSON{},
		httpwire.ChangeJSON{},
		httpwire.TxnResultJSON{},
		httpwire.RemovalJSON{},
		httpwire.ExplanationJSON{},
		httpwire.FunctionResultJSON{},
		[]httpwire.ValueJSON{},
		httpwire.ConflictsJSON{},
		httpwire.ReplaysJSON{},
		httpwire.ShadowJSON{},
		httpwire.TablesJSON{},
		httpwire.PluginsJSON{},
		httpwire.InstalledJSON{},
		httpwire.MembersJSON{},
		httpwire.IndexesJSON{},
		httpwire.ShardsJSON{},
		httpwire.RecoveryJSON{},
		httpwire.ContentCheckJSON{},
		clusterHealthJSON{},
		treeJSON{},
		openConflictsJSON{},
		httpwire.ContentStatusJSON{},
		kv.ReadReplicaPage{},
		kv.Status{},
		kv.Handler{},
		kv.Restored{},
		kv.Settlement{},
		kv.Job{},
	} {
		for range 12 {
			v := reflect.New(reflect.TypeOf(body)).Elem()
			fill(v, random)
			want, err := httpwire.EncodeJSON(v.Interface())
			require.NoError(t, err)
			var got bytes.Buffer
			out := bufio.NewWriter(&got)
			_, err = streamJSON(out, v.Interface())
			require.NoError(t, err)
			require.NoError(t, out.Flush())
			require.Equal(t, sha256.Sum256(want), sha256.Sum256(append(got.Bytes(), '\n')), "%T", body)
			size, err := streamJSON(nil, v.Interface())
			require.NoError(t, err)
			require.EqualValues(t, got.Len(), size, "%T", body)
		}
	}
}

func TestETagOfSiblingsIsThatOfEarlierReleases(t *testing.T) {
	t.Parallel()
	for offset := range 30 {
		e := kv.Entry{Value: []byte(awkwardText(offset)), State: kv.Resolved, Reason: "why", Siblings: make([]kv.Version, 2)}
		view := sha256.Sum256(fmt.Appendf(nil, "%s %t %q %q", e.State, e.Deleted, e.Reason, e.Value))
		require.Equal(t, `"`+kv.Tag("")+"~"+hex.EncodeToString(view[:8])+`"`, etag(e))
	}
}
