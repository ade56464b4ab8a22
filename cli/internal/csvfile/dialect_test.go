package csvfile_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/csvfile"
)

// tsv lets a test write a tab as |.
func tsv(text string) string { return strings.ReplaceAll(text, "|", "\t") }

func TestOnlyAmbiguousRowsNeedADialect(t *testing.T) {
	t.Parallel()
	read := func(text string) string {
		r := csvfile.NewReader(strings.NewReader(tsv(text)), '\t', 1<<20)
		_, _, err := r.Read()
		require.NoError(t, err)
		r.DetectDialect([]byte(tsv(text)), 2)
		return listRows(r)
	}
	for text, want := range map[string]string{
		"k|v\na|5\" {\"x\":\"\"}":        `2["a" "5\" {\"x\":\"\"}"]`,
		"k|v\na|\"x\ny\"":                `2["a" "x\ny"]`,
		"k|v\r\na|\"x\ny\"\r\n":          `2["a" "x\ny"]`,
		"k|v\na|\"x|y\"":                 `2["a" "x\ty"]`,
		"k|v\na|\"x\"\nb|\"5\"\"\"":      `2["a" "x"]3["b" "5\""]`,
		"\"k\"|\"v\"\na|\"x\"":           `2["a" "x"]`,
		"k|v\na|C:\\temp\nb|C:\\Users\n": `2["a" "C:\\temp"]3["b" "C:\\Users"]`,
	} {
		require.Equal(t, want, read(text), "%q", text)
	}
	for _, text := range []string{
		"k|v\na|\"x\"", "k|v\na|\"\"", "k|v\na|\"x", "k|v\na|\"x\" y",
		"k|v\na|\"x\nb|\"\"\n\nc|5\"", "k|v\ra|\"x\rc|5\"\r", "k|v\r\na|\"x\r\nc|5\"\r\n",
		"k|v\na|\"x\\\ny\"", "k|v\na|\"x\r\\ny\"", "k|v\na|\"x\"\nb|C:\\Users",
		"k|v\na|x\\ny", "k|v\na|\\N", "k|v\na|C:\\\\Users", "k|v\na|x\\\ny", "\"k\"|\"v\"\na|\\N",
	} {
		require.Contains(t, read(text), csvfile.ErrDialect.Error(), "%q", text)
	}
}

func TestEscapesOfDatabasesAreDecoded(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`"a|\\N\t\n\r\0|\N`:       `1["\"a" "\\N\t\n\r\x00" ""]`,
		"k\na\\|b\r\\\nc\r\nd":    `1["k"]2["a\tb\r\nc\r"]5["d"]`,
		"k|v\r\na|\\N\r\nb|c\r\n": `1["k" "v"]2["a" ""]3["b" "c"]`,
		`C:\Users`:                `before 'U'`,
		`a\N`:                     `before 'N'`,
		`a\`:                      "ends within an escape",
	} {
		r := csvfile.NewReader(strings.NewReader(tsv(text)), '\t', 1<<20)
		r.Dialect = csvfile.Database
		require.Contains(t, listRows(r), want, "%q", text)
	}
}
