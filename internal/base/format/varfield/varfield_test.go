package varfield_test

import (
	"encoding/binary"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
)

func TestOnlyTheWholeMessageIsParsed(t *testing.T) {
	t.Parallel()
	malformed := errors.New("malformed")
	message := varfield.AppendText(varfield.AppendText(binary.AppendVarint(binary.AppendUvarint([]byte{7}, 300), -300), "text"), "")
	parse := func(b []byte, limit int64) ([]any, error) {
		p := varfield.NewParser(b, malformed)
		fields := []any{p.Byte(), p.UpTo(limit), p.Signed(), p.Text(), p.Bytes()}
		return fields, p.End()
	}
	fields, err := parse(message, 300)
	require.NoError(t, err)
	require.Equal(t, []any{byte(7), int64(300), int64(-300), "text", []byte{}}, fields)

	fields, err = parse(message, 299)
	require.ErrorIs(t, err, malformed)
	require.Equal(t, []any{byte(7), int64(0), int64(0), "", []byte{}}, fields)
	for n := range message {
		_, err = parse(message[:n], 300)
		require.ErrorIs(t, err, malformed)
	}
	_, err = parse(append(message, 0), 300)
	require.ErrorIs(t, err, malformed)
}
