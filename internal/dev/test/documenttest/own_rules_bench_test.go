package documenttest_test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/internal/model/writecheck"
	"github.com/kvnode/kvnode/plugins/examples"
)

//nolint:gochecknoglobals // the flags of a test binary must exist before it parses them
var rulesPlugin = flag.String("rules-plugin", "", "a built project of 'plugin new --rules', which BenchmarkOwnRule measures instead of the one in C")

// BenchmarkOwnRule merges a list of records beside one small field, with json-merge and with a rule for that field, and
// checks a write of one side. The three take turns, and the medians are reported.
func BenchmarkOwnRule(b *testing.B) {
	module, config := rulesplugin.Checking(`{"/status":"own"}`), "older"
	if *rulesPlugin != "" {
		var err error
		module, err = os.ReadFile(*rulesPlugin)
		require.NoError(b, err)
		config = ""
	}
	jsonMerge, own := load(b, examples.JSONMerge()), load(b, module)
	for _, size := range []int{1000, 100_000} {
		records := shapes()["records"].conflict(size, 2, someElements)
		order := func(status string, lines []byte) string {
			return fmt.Sprintf(`{"status":%q,"lines":%s}`, status, lines)
		}
		in := conflict(order("open", records.Base.Value), order("done", records.Versions[0].Value), order("started", records.Versions[1].Value))
		write := writecheck.Write{Key: []byte("k"), Before: in.Base.Value, After: in.Versions[0].Value, User: writecheck.User{Name: "app:anna", IsEndUser: true}}
		b.Run(fmt.Sprint(size/1000, "kB"), func(b *testing.B) {
			var merges, rules, checks []time.Duration
			for b.Loop() {
				plain := timeOf(func() { merge(b, jsonMerge, in) })
				merges = append(merges, plain)
				rules = append(rules, timeOf(func() { require.Contains(b, string(merge(b, own, withConfig(in, config)).Value[:20]), "done") })-plain)
				checks = append(checks, timeOf(func() {
					result, err := own.CheckWrite(b.Context(), write)
					require.NoError(b, err)
					require.Empty(b, result.Refusal)
				}))
			}
			for unit, times := range map[string][]time.Duration{"merge-µs": merges, "rule-adds-µs": rules, "check-µs": checks} {
				slices.Sort(times)
				b.ReportMetric(float64(times[len(times)/2])/float64(time.Microsecond), unit)
			}
		})
	}
}

func timeOf(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}
