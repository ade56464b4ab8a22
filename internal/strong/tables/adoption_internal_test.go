package tables

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

func TestLabelledNamesStayValidAndDistinct(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", tablerules.MaxNameBytes-1)
	b := &Backup{tables: []record{{name: "bank"}, {name: long + "a"}, {name: long + "b"}}}
	b.Label("0123abcd")
	names := b.Names()
	require.Equal(t, "bank.0123abcd", names[0])
	require.NotEqual(t, names[1], names[2])
	require.NoError(t, Check(names[1], kv.TableOptions{}))
}
