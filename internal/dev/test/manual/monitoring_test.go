package manual_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheDashboardAndTheAlertsUseOnlyMetricsThatExist(t *testing.T) {
	t.Parallel()
	known := map[string]string{"process_cpu_seconds_total": "", "process_resident_memory_bytes": "", "process_start_time_seconds": ""}
	page := read(t, "docs/generated/metrics.md")
	for _, row := range regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (gauge|counter|histogram) \\| (.*?) \\|").FindAllStringSubmatch(page, -1) {
		known[row[1]+map[string]string{"histogram": "_bucket"}[row[2]]] = row[3]
	}
	for _, file := range []string{"alerts.yaml", "dashboard.json"} {
		selectors := regexp.MustCompile(`((?:kvnode|process|go)_\w+)(\{.*?\})?`).FindAllStringSubmatch(read(t, "packaging/monitoring/"+file), -1)
		require.NotEmpty(t, selectors)
		for _, selector := range selectors {
			require.Contains(t, known, selector[1], file)
			labels := append(strings.Split(known[selector[1]], ", "), "job", "instance")
			require.Subset(t, labels, captures(`(\w+)[=!]`, selector[2]), selector[0])
		}
	}
}

// TestPagesThatAnyFileNamesExist follows the links.
func TestEveryAlertHasATestAndATaskInTheManual(t *testing.T) {
	t.Parallel()
	rules := read(t, "packaging/monitoring/alerts.yaml")
	alerts, runbooks := captures(`alert: (\w+)`, rules), captures(`runbook_url: \S+/(docs/\S+)`, rules)
	require.NotEmpty(t, alerts)
	require.ElementsMatch(t, alerts, captures(`alertname="(\w+)"`, read(t, "packaging/monitoring/alerts_test.yaml")))
	require.Len(t, runbooks, len(alerts))
}
