package grow_test

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/plugintools/grow"
)

func TestSomeWayGivesDistinctRecordsAndKeepsTheirOtherFields(t *testing.T) {
	const size = 3000
	for value, record := range map[string]string{
		`{"order":{"lines":[{"sku":"a","state":"open"}]}}`: `\{"sku":"a\d+","state":"open"\}`,
		`[{"id":1,"price":"1.50"}]`:                        `\{"id":\d+,"price":"1.50"\}`,
		`{"stock":{"pear":3}}`:                             `"pear\d+":3`,
		"lines:\n  - sku: a\n    state: open\n":            `- sku: a\d+\n +state: open\n`,
		"\x0a\x02ok\x1a\x05\x0a\x01a\x10\x03":              `\x1a\x09\x0a\x05a\d+\x10\x03`,
		"pear=3\nplum=4\n":                                 `\n(pear\d+=3|plum\d+=4)`,
	} {
		most := 0
		for _, way := range grow.Ways([][]byte{[]byte(value), nil}) {
			grown := way.To(size)
			require.Empty(t, grown[1], "a delete stays empty")
			require.LessOrEqual(t, len(grown[0]), size, way.Place)
			require.Greater(t, len(grown[0]), size*9/10, way.Place)
			seen, bytes := map[string]bool{}, 0
			for _, match := range regexp.MustCompile(record).FindAllString(string(grown[0]), -1) {
				if !seen[match] {
					bytes += len(match)
				}
				seen[match] = true
			}
			most = max(most, bytes)
		}
		require.Greater(t, most, size*8/10, "%q", value)
	}
}
