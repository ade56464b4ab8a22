// Package metrics has the Prometheus collectors of a node and of a read replica.
//
// Events and requests are counted as they happen. Everything else is read from the parts of the node
// during a scrape, which never waits for another node. To add a metric, define it in families.go, and
// emit its value in emit.go.
package metrics

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/kvnode/kvnode/internal/model/requeststats"
)

// ErrRegister means that the metrics cannot be registered with the user's registry.
var ErrRegister = errors.New("metrics cannot be registered: give each node of a process a Registerer of its own, by prometheus.WrapRegistererWith for example")

// family describes a metric whose values are read during a scrape.
type family struct {
	*prometheus.Desc

	kind prometheus.ValueType
}

// families holds the metrics by name.
type families map[string]family

func (f families) define(kind prometheus.ValueType, name, help string, labels ...string) {
	f[name] = family{Desc: prometheus.NewDesc(name, help, labels, nil), kind: kind}
}

// set is what the collectors of a node and of a read replica have in common.
type set struct {
	registry   *prometheus.Registry // for GET /metrics
	families   families
	events     *prometheus.CounterVec
	requests   requestMetrics
	unregister func() // undoes register
}

// newSet returns the metrics of a node, with a counter of events.
func newSet(events Family, kindOf func(table string) requeststats.Kind) set {
	s := set{
		registry: prometheus.NewRegistry(), families: families{}, unregister: func() {}, requests: newRequestMetrics(kindOf),
		events: prometheus.NewCounterVec(prometheus.CounterOpts{Name: events.Name, Help: events.Help}, events.Labels),
	}
	defineNode(s.families.define)
	return s
}

// register adds the collector to the set's own registry, and to the user's if that is not nil.
func (s *set) register(c prometheus.Collector, shared prometheus.Registerer) error {
	s.registry.MustRegister(c, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	if shared == nil {
		return nil
	}
	if err := shared.Register(c); err != nil {
		return fmt.Errorf("%w: %w", ErrRegister, err)
	}
	s.unregister = func() { shared.Unregister(c) }
	return nil
}

// Unregister removes the metrics from the user's registry.
func (s *set) Unregister() { s.unregister() }

// Requests returns the counts and latencies of requests, for the servers to add to.
func (s *set) Requests() *requeststats.Set { return s.requests.Set }

// Handler answers GET /metrics.
func (s *set) Handler() http.Handler {
	return promhttp.HandlerFor(s.registry, promhttp.HandlerOpts{})
}

// Describe implements prometheus.Collector.
func (s *set) Describe(ch chan<- *prometheus.Desc) {
	s.events.Describe(ch)
	s.requests.Describe(ch)
	for _, f := range s.families {
		ch <- f.Desc
	}
}

// startScrape emits the counts of events and requests, and returns the function for the other metrics.
func (s *set) startScrape(ch chan<- prometheus.Metric) emitFunc {
	s.events.Collect(ch)
	s.requests.Collect(ch)
	return func(name string, value float64, labels ...string) {
		f := s.families["kvnode_"+name]
		ch <- prometheus.MustNewConstMetric(f.Desc, f.kind, value, labels...)
	}
}
