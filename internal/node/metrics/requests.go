package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/kvnode/kvnode/internal/model/requeststats"
)

// requestMetrics is the Prometheus collector of the counts and latencies of HTTP requests and Redis
// commands.
type requestMetrics struct {
	*requeststats.Set

	total, duration *prometheus.Desc
}

func newRequestMetrics(kindOf func(table string) requeststats.Kind) requestMetrics {
	return requestMetrics{
		Set:      requeststats.New(kindOf),
		total:    requestTotals().desc(),
		duration: requestDurations().desc(),
	}
}

// Describe implements prometheus.Collector.
func (m requestMetrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- m.total
	ch <- m.duration
}

// Collect implements prometheus.Collector.
func (m requestMetrics) Collect(ch chan<- prometheus.Metric) {
	for _, s := range m.Series() {
		ch <- prometheus.MustNewConstHistogram(m.duration, s.Count, s.Seconds, s.Buckets, s.Route, s.Kind.String())
		for status, n := range s.Statuses {
			ch <- prometheus.MustNewConstMetric(m.total, prometheus.CounterValue, float64(n), s.Route, s.Kind.String(), status)
		}
	}
}
