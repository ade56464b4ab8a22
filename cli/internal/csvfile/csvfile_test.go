package csvfile_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/cli/internal/csvfile"
	"github.com/kvnode/kvnode/internal/dev/test/proptest"
)

func listRows(r *csvfile.Reader) string {
	var out strings.Builder
	for {
		row, line, err := r.Read()
		switch {
		case errors.Is(err, io.EOF):
			return out.String()
		case err != nil:
			return fmt.Sprintf("%s%d: %s", &out, line, err)
		}
		fmt.Fprintf(&out, "%d%q", line, row)
	}
}

func TestOnlyFormulasAreGuardedInRecords(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"=1+1", "+SUM(A1)", "-2+3", "@x", " =1", "\tx", "＝1", "'=1", "''-x"} {
		require.Equal(t, "'"+text, csvfile.GuardFormula(text))
		require.Equal(t, text, csvfile.UnguardFormula("'"+text))
	}
	for _, text := range []string{"", "007", "-5", "+1.5e3", "2030-01-31", "'", "'007", "'-5", "a=b"} {
		require.Equal(t, text, csvfile.GuardFormula(text))
		require.Equal(t, text, csvfile.UnguardFormula(text))
	}
}

func TestRowsAreReadWithTheirLines(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                        ``,
		"a,b\r\n\nc,\rd":          `1["a" "b"]2[""]3["c" ""]4["d"]`,
		"\"a\r\nb\" ,\"\"\"\"\n,": `1["a\r\nb" "\""]3["" ""]`,
		`{"a":1}, b `:             `1["{\"a\":1}" " b "]`,
		"a\n\"b\nc":               `1["a"]2: a quoted cell in this row has no closing quote`,
		`"a"b`:                    `1: text follows the closing quote of a cell: put the whole cell in quotes, and write each quote within it as ""`,
	} {
		require.Equal(t, want, listRows(csvfile.NewReader(strings.NewReader(text), ',', 1<<20)), "%q", text)
	}
	padded := csvfile.NewReader(strings.NewReader(`a , " b" , c `), ',', 1<<20)
	padded.TrimsPadding = true
	require.Equal(t, `1["a" " b" "c"]`, listRows(padded))
}

// endless is a text that repeats one byte.
type endless byte

func (e endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(e)
	}
	return len(p), nil
}

func TestARowIsBounded(t *testing.T) {
	t.Parallel()
	for c, want := range map[endless]string{'x': "more than 1 MiB", '"': "more than 1 MiB", ',': "more than 20000 cells"} {
		require.Contains(t, listRows(csvfile.NewReader(c, ',', 1<<20)), want)
	}
}

func TestTextThatASpreadsheetWouldChangeIsGuarded(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"=1+1", "+49 30 1234", "-2+3", "@SUM(A1)", " =1", "\tx", "＝1", "'tis", "007", "1e5", "1.50", "123456789012", "1-2", "3/4", "MARCH1",
		"SEPT2", "12:30 PM", "2030-01-31T12:00:00Z", "50%", "$5", "(5)", "TRUE", "#N/A",
	} {
		require.Equal(t, "'"+text, csvfile.Guard(text))
	}
	for _, text := range []string{"", "0", "42", "anna", "3 apples", "user:1", "a=b", `{"a":1}`, "may", "k1"} {
		require.Equal(t, text, csvfile.Guard(text))
	}
	require.Equal(t, "'tis", csvfile.Unguard("'tis"))
}

func TestWhatIsWrittenIsReadBack(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		texts := rapid.SliceOfN(rapid.StringOf(rapid.SampledFrom([]rune("a0=' ,;\"\t\r\né"))), 1, 4).Draw(t, "texts")
		var cells []string
		for _, text := range texts {
			cells = append(cells, csvfile.Guard(text))
		}
		row, _, err := csvfile.NewReader(strings.NewReader(string(csvfile.AppendLine(nil, cells...))), ',', 1<<20).Read()
		require.NoError(t, err)
		for i, cell := range row {
			row[i] = csvfile.Unguard(cell)
		}
		require.Equal(t, texts, row)
	})
}
