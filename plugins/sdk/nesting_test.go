package sdk_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins/sdk"
)

func TestOnlyOpenBracketsOutsideOfStringsNest(t *testing.T) {
	deep := strings.Repeat("[", 101)
	for text, want := range map[string]bool{
		"": false, deep[1:]: false, deep: true, strings.Repeat(`{"a":`, 101): true, strings.Repeat("[{}],", 200): false,
		`"\"` + deep + `"`: false, `["\\",` + deep: true, "]]" + deep: true,
	} {
		require.Equal(t, want, sdk.NestsTooDeep([]byte(text)), "%.20s", text)
	}
}
