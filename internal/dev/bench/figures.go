package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
)

// metric names something that is measured, as JSON has it.
type metric string

const (
	rate           metric = "ops_per_second"
	rateToPuts     metric = "rate_ratio_to_puts"
	cpuToPuts      metric = "cpu_ratio_to_puts"
	p50            metric = "p50_us"
	p99            metric = "p99_us"
	totalCPU       metric = "cpu_us"
	nodeCPU        metric = "cpu_us_per_node"
	clientCPU      metric = "client_cpu_us"
	serverCPU      metric = "server_cpu_us"
	clientSyscalls metric = "client_syscalls"
	serverSyscalls metric = "server_syscalls"
	serverSwitches metric = "server_context_switches"
	allocations    metric = "allocations"
	healedAndRead  metric = "healed_and_read_s"
	healed         metric = "healed_s"
	connected      metric = "connected_s"
	keyCPU         metric = "cpu_us_per_key"
	resident       metric = "resident_bytes_per_key"
	residentFilled metric = "resident_after_filling_bytes_per_key"
	residentBusy   metric = "resident_with_garbage_bytes_per_key"
	live           metric = "live_bytes_per_key"
	coreShare      metric = "percent_of_core"
	elapsed        metric = "elapsed_ms"

	// These are of the rows about large tables.
	valueCPU metric = "value_cpu_us"
	getCPU   metric = "get_cpu_us"
	setCPU   metric = "set_cpu_us"

	// These are of the rows about read replicas, each of which measures its own baseline.
	coresCPU      metric = "core_nodes_cpu_us"
	cpuToBaseline metric = "cpu_ratio_to_baseline"
	p99ToBaseline metric = "p99_ratio_to_baseline"
	extraP50      metric = "extra_p50_us"
	extraShare    metric = "extra_percent_of_processor"
	extraHeap     metric = "extra_live_mib"

	// These are of the rows about sharded tables. Each is the highest of any node, or of any call.
	busiestCPU    metric = "busiest_node_cpu_us"
	mostCopies    metric = "most_copies_at_a_node"
	extraResident metric = "extra_resident_mib"
	slowest       metric = "slowest_call_ms"

	// These are of the rows about documents, each for one edit.
	nodeWire   metric = "wire_bytes"
	clientWire metric = "client_wire_bytes"
	keptBytes  metric = "kept_bytes"
	diskBytes  metric = "disk_bytes"
	// historyBytes is for each document instead.
	historyBytes metric = "history_bytes"

	// These are of the rows about an application.
	serverResident metric = "server_resident_bytes"
	firstReturn    metric = "first_return_ms"
)

// column is a metric as people read it.
type column struct {
	metric  metric
	heading string
}

// columns are in the order of the tables. The first that a trial has is its main figure.
func columns() []column {
	return []column{
		{rate, "ops/s"},
		{rateToPuts, "rate / puts"},
		{cpuToPuts, "CPU / puts"},
		{p50, "p50 µs"},
		{p99, "p99 µs"},
		{totalCPU, "CPU µs"},
		{nodeCPU, "CPU µs a node"},
		{clientCPU, "client CPU µs"},
		{elapsed, "ms"},
		{serverCPU, "server CPU µs"},
		{coresCPU, "core nodes' CPU µs"},
		{clientSyscalls, "client syscalls"},
		{serverSyscalls, "server syscalls"},
		{serverSwitches, "server switches"},
		{allocations, "allocations"},
		{healedAndRead, "s until read"},
		{healed, "s until healed"},
		{connected, "s until connected"},
		{keyCPU, "CPU µs a key"},
		{resident, "resident B a key at rest"},
		{residentFilled, "resident B a key after filling"},
		{residentBusy, "resident B a key under requests"},
		{live, "live B a key"},
		{coreShare, "% of a core"},
		{valueCPU, "`Value` CPU µs"},
		{getCPU, "`Get` CPU µs"},
		{setCPU, "`Set` CPU µs"},
		{cpuToBaseline, "CPU / baseline"},
		{p99ToBaseline, "p99 / baseline"},
		{extraP50, "extra p50 µs"},
		{extraShare, "extra % of a processor"},
		{extraHeap, "extra live MiB"},
		{busiestCPU, "busiest node's CPU µs"},
		{mostCopies, "most copies at a node"},
		{extraResident, "extra resident MiB"},
		{nodeWire, "B between replicas"},
		{clientWire, "B with clients"},
		{keptBytes, "B kept"},
		{diskBytes, "B to disk"},
		{historyBytes, "B of history"},
		{serverResident, "resident B"},
		{firstReturn, "first return ms"},
		{slowest, "slowest call ms"},
	}
}

func (m metric) heading() string {
	all := columns()
	return all[slices.IndexFunc(all, func(c column) bool { return c.metric == m })].heading
}

// isRate reports whether more is better.
func (m metric) isRate() bool { return m == rate || m == rateToPuts }

func (m metric) isMillis() bool { return m == elapsed || m == firstReturn }

// figures are what one round of a trial has measured.
type figures map[metric]float64

func (f figures) headline() string {
	for _, c := range columns() {
		if v, ok := f[c.metric]; ok {
			return number(v) + " " + c.heading
		}
	}
	return "FAILED: "
}

// spread is one figure over the rounds.
type spread struct {
	Median float64   `json:"median"`
	Min    float64   `json:"min"`
	Max    float64   `json:"max"`
	Rounds []float64 `json:"rounds"`
}

// with returns the spread after one more round.
func (s spread) with(v float64) spread {
	rounds := append(slices.Clone(s.Rounds), v)
	sorted, n := slices.Sorted(slices.Values(rounds)), len(rounds)
	return spread{Median: (sorted[(n-1)/2] + sorted[n/2]) / 2, Min: sorted[0], Max: sorted[n-1], Rounds: rounds}
}

// over returns the ratios to a peer's figures of the same rounds.
func (s spread) over(peer spread) (ratios spread) {
	for i := range min(len(s.Rounds), len(peer.Rounds)) {
		if peer.Rounds[i] > 0 {
			ratios = ratios.with(s.Rounds[i] / peer.Rounds[i])
		}
	}
	return ratios
}

func (s spread) median() string {
	if len(s.Rounds) == 0 {
		return ""
	}
	return number(s.Median)
}

func (s spread) String() string {
	if len(s.Rounds) < 2 {
		return s.median()
	}
	return fmt.Sprintf("%s (%s to %s)", s.median(), number(s.Min), number(s.Max))
}

// number has three digits that count, and at most three decimals.
func number(v float64) string {
	if v < 0 {
		return "-" + number(-v)
	}
	exponent := int(math.Floor(math.Log10(max(v, 0.1)))) - 2
	digits := math.Round(v / math.Pow10(exponent))
	if exponent < 0 {
		return strconv.FormatFloat(digits/math.Pow10(-exponent), 'f', -1, 64)
	}
	return grouped(int(digits * math.Pow10(exponent)))
}

func grouped(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", grouped(n/1000), n%1000)
}

func counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return grouped(n) + " " + noun + "s"
}
