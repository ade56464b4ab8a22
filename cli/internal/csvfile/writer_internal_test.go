package csvfile

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzWhatIsSurelyTextMatchesNoPattern(f *testing.F) {
	for _, text := range []string{"user:1", "{1}", "Jan 1", "SEPT-2", "ſep 1", "utc1", "TRUE", "falſe", "#N/A", "e1", "=1", "a"} {
		f.Add(text)
	}
	for _, month := range []string{"feb", "mar", "apr", "may", "jun", "jul", "aug", "oct", "nov", "dec"} {
		f.Add(month + " 1")
	}
	f.Fuzz(func(t *testing.T, text string) {
		if text != "" && isSurelyText(text) {
			require.NotRegexp(t, converted(), text)
			require.NotRegexp(t, constant, text)
			require.Regexp(t, `^[A-Za-z{\["]`, text, "it may be a formula")
		}
	})
}
