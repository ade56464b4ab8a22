package resp

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShortHeadersParseAsAnyOther(t *testing.T) {
	t.Parallel()
	for _, marker := range []string{"", "$", "\r", "1"} {
		for _, number := range []string{"", "0", "1", "01", "10", "-1", "+1", "1x", "999999999", "1000000000", "9223372036854775808"} {
			for _, end := range []string{"", "\r", "\n", "\r\r", "\r\n", "\r\nmore\r\n"} {
				line := []byte(marker + number + end)
				wantN, wantSize, wantValid := anyHeader(line)
				n, size, isValid := header(line)
				require.Equal(t, []any{wantN, wantSize, wantValid}, []any{n, size, isValid}, "%q", line)
			}
		}
	}
}
