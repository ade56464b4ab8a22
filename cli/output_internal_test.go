package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

type writes []string

func (w *writes) Write(b []byte) (int, error) {
	*w = append(*w, string(b))
	return len(b), nil
}

func TestLineIsWrittenAtOnce(t *testing.T) {
	var got writes
	g := newTableWriter(&got)
	g.row(41)
	require.NoError(t, g.flush())
	require.Equal(t, writes{"41\n"}, got)
}
