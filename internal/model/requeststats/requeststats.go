// Package requeststats counts a server's requests and their latency, by route and kind of table.
//
// The routes are fixed when the server starts, and the kinds and statuses are constants, so no client
// can add a series. Recording a request takes three atomic additions, and neither a lock nor an
// allocation. The package does not import Prometheus, because programs that only use the HTTP client
// would then link it.
package requeststats

import (
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Kind is the kind of the table that a request names.
type Kind uint8

// The kinds. None is for a request that names no table, or one that does not exist.
const (
	None Kind = iota
	Eventual
	Strong
	Sharded
	Content
	numKinds
)

// KindOf returns the kind of a table with these options.
func KindOf(o kv.TableOptions) Kind {
	switch traits := kinds.TraitsOf(&o); {
	case traits.Has(kinds.KeyRanges):
		return Sharded
	case traits.Has(kinds.Linearizable):
		return Strong
	case traits.Has(kinds.References):
		return Content
	}
	return Eventual
}

// String returns the kind's label.
func (k Kind) String() string {
	return [...]string{None: "none", Eventual: "eventual", Strong: "strong", Sharded: "sharded", Content: "content"}[k]
}

// bounds are the inclusive upper bounds of the latency buckets.
var bounds = [...]time.Duration{ //nolint:gochecknoglobals // never modified
	25 * time.Microsecond, 100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond,
	50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond, time.Second, 2500 * time.Millisecond, 10 * time.Second,
}

// Set holds the counts of all routes. It outlives the servers that use it, and is safe for concurrent
// use. A nil Set counts nothing.
type Set struct {
	kindOf func(table string) Kind
	// began makes it possible to read only the monotonic clock, which is cheaper than time.Now.
	began  time.Time
	routes sync.Map // from a name to its *Route
}

// New returns an empty set. kindOf is called for each request, so it must not block.
func New(kindOf func(table string) Kind) *Set { return &Set{kindOf: kindOf, began: time.Now()} }

// Route returns the counts of the route with this name.
func (s *Set) Route(name string) *Route {
	if s == nil {
		return nil
	}
	r, _ := s.routes.LoadOrStore(name, &Route{set: s})
	return r.(*Route)
}

// Route holds the counts of one route. A nil Route counts nothing.
type Route struct {
	set   *Set
	kinds [numKinds]counts
}

type counts struct {
	// statuses is indexed by the first digit.
	statuses     [6]atomic.Uint64
	microseconds atomic.Uint64
	buckets      [len(bounds) + 1]atomic.Uint64
}

// Begin starts to time a request. The table may be empty.
func (r *Route) Begin(table string) Request {
	if r == nil {
		return Request{}
	}
	kind := None
	if table != "" {
		kind = r.set.kindOf(table)
	}
	return Request{r.set, &r.kinds[kind], time.Since(r.set.began)}
}

// Request is a request that is being timed.
type Request struct {
	set    *Set
	counts *counts
	began  time.Duration
}

// End records the request with its HTTP status. Only the first call counts.
func (r *Request) End(status int) {
	if r.counts == nil {
		return
	}
	took := time.Since(r.set.began) - r.began
	bucket, _ := slices.BinarySearch(bounds[:], took)
	r.counts.statuses[min(status/100, 5)].Add(1)
	r.counts.microseconds.Add(uint64((took + time.Microsecond/2).Microseconds()))
	r.counts.buckets[bucket].Add(1)
	r.counts = nil
}

// Series is what has been recorded for one route and kind.
type Series struct {
	Route string
	Kind  Kind
	// Statuses counts the requests by class, such as "2xx".
	Statuses map[string]uint64
	// Count, Seconds and Buckets are a histogram with cumulative buckets, keyed by their bounds in seconds.
	Count   uint64
	Seconds float64
	Buckets map[float64]uint64
}

// Series returns the series that have had a request.
func (s *Set) Series() (all []Series) {
	for name, r := range s.routes.Range {
		for kind := range numKinds {
			if c := &r.(*Route).kinds[kind]; !c.isEmpty() {
				all = append(all, c.series(name.(string), kind))
			}
		}
	}
	return all
}

func (c *counts) isEmpty() bool {
	var sum uint64
	for i := range c.statuses {
		sum += c.statuses[i].Load()
	}
	return sum == 0
}

func (c *counts) series(route string, kind Kind) Series {
	s := Series{Route: route, Kind: kind, Statuses: map[string]uint64{}, Seconds: float64(c.microseconds.Load()) / 1e6, Buckets: map[float64]uint64{}}
	for class := range c.statuses {
		// Failures start at 0, because Prometheus sees no increase in a series that has just appeared.
		if n := c.statuses[class].Load(); n > 0 || class == 5 {
			s.Statuses[strconv.Itoa(class)+"xx"] = n
		}
	}
	for i := range c.buckets {
		if s.Count += c.buckets[i].Load(); i < len(bounds) {
			s.Buckets[bounds[i].Seconds()] = s.Count
		}
	}
	return s
}
