package main

// The summary is what docs/reference/performance.md and README.md say about a run. Whether kvnode is
// called faster or slower follows from the paired ratios.

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// noise is the factor within which two figures count as equal.
const noise = 1.1

// comparison is a line of the summary: one of kvnode's figures, and what it is compared with.
type comparison struct {
	trialID

	work   string
	metric metric
	// peers are other systems in the same row.
	peers []string
	// baseline is another trial instead, and baselineName is how the page calls it.
	baseline     trialID
	baselineName string
}

func withPeers(work, row, system string, m metric, peers ...string) comparison {
	return comparison{trialID: trialID{row, system}, work: work, metric: m, peers: peers}
}

func withBaseline(work, row, system string, m metric, baselineRow, name string) comparison {
	return comparison{trialID: trialID{row, system}, work: work, metric: m, baseline: trialID{baselineRow, system}, baselineName: name}
}

func (c comparison) others() (ids []trialID) {
	for _, peer := range c.peers {
		ids = append(ids, trialID{c.Row, peer})
	}
	if c.baselineName != "" {
		ids = append(ids, c.baseline)
	}
	return ids
}

func largeDocumentSummary() []comparison {
	const prefix = documentPrefix + "100k-"
	edit := func(work, row, system string, m metric) comparison {
		return withPeers(work, prefix+row, system, m, automergeSystem, yjsSystem)
	}
	return []comparison{
		edit("edit 100 kB, in memory", "spread", httpSystem, totalCPU),
		withPeers("… of that, in the client", prefix+"spread", httpSystem, clientCPU),
		edit("… one hot key", "hot", httpSystem, totalCPU),
		edit("… bytes between replicas", "spread", httpSystem, nodeWire),
		edit("… bytes kept", "spread", httpSystem, keptBytes),
		withPeers("… bytes between client and node", prefix+"spread", httpSystem, clientWire),
		withPeers("… history of a key while a node is down", prefix+"absent", httpSystem, historyBytes),
		edit("edit 100 kB, with `--documents`", "spread", diskSystem, totalCPU),
		edit("… one hot key", "hot", diskSystem, totalCPU),
		edit("… bytes between replicas", "spread", diskSystem, nodeWire),
		withPeers("… bytes to each node's disk", prefix+"disk", diskSystem, diskBytes),
	}
}

func mergingSummary() []comparison {
	edit := func(work, row string, m metric) comparison {
		return withPeers(work, documentPrefix+row, httpSystem, m, automergeSystem, yjsSystem)
	}
	return []comparison{
		edit("edit 1 kB", "spread-1k", totalCPU),
		edit("… bytes between replicas", "spread-1k", nodeWire),
		edit("… bytes kept", "spread-1k", keptBytes),
		edit("… one hot key", "hot-1k", totalCPU),
		edit("edit 1 MiB", "spread-1m", totalCPU),
		edit("… bytes between replicas", "spread-1m", nodeWire),
		edit("… bytes kept", "spread-1m", keptBytes),
		withPeers("heal a conflict", "heal-json-merge", togetherSystem, keyCPU, automergeSystem, yjsSystem),
		withPeers("`json-merge`, 1 kB", "document-merge-json-1k", handlerSystem, totalCPU, gitSystem),
		withPeers("`json-merge`, 100 kB", "document-merge-json-100k", handlerSystem, totalCPU, gitSystem),
		withPeers("`text-merge`, 100 kB", "document-merge-text-100k", handlerSystem, totalCPU, gitSystem),
	}
}

func appSummary() []comparison {
	line := func(work, row string, m metric) comparison {
		return withPeers(work, appPrefix+row, diskSystem, m, couchSystem)
	}
	return []comparison{
		line("first load of 10,000 documents", "load", elapsed),
		line("return without changes", "return", elapsed),
		line("… bytes between browser and server", "return", clientWire),
		line("return after 10 changes", "return-changed", elapsed),
		line("save", "save", elapsed),
		line("… bytes to disk", "save", diskBytes),
		line("save until 1,000 browsers have it", "fan-out", elapsed),
		line("… memory", "fan-out", serverResident),
		line("restart with 50,000 documents", "restart", elapsed),
		line("… the first return after it", "restart", firstReturn),
		line("… memory", "restart", serverResident),
	}
}

func loadSummary() []comparison {
	return []comparison{
		withPeers("put", "put-all-64", httpSystem, rate, redisSystem, natsSystem),
		withPeers("… embedded", "put-all-64", setSystem, rate, redisSystem, natsSystem),
		withPeers("… one client", "put-all-1", httpSystem, p50, redisSystem, natsSystem),
		withPeers("get", "get-64", httpSystem, rate, redisSystem, natsSystem),
		withPeers("strong put", "strong-put-64-64b", strongHTTPSystem, rate, etcdGRPCSystem),
		withPeers("… both embedded", "strong-put-64-64b", strongLibSystem, rate, etcdLibSystem),
		withPeers("… one client", "strong-put-1-64b", strongHTTPSystem, p50, etcdGRPCSystem),
		withPeers("strong get", "strong-get-64-64b", strongHTTPSystem, rate, etcdGRPCSystem),
		withPeers("increment one key (etcd: compare-and-swap)", "function-hot-64", strongHTTPSystem, rate, etcdGRPCSystem),
		withPeers("Redis GET, one node", "resp-get-1", respSystem, rate, redisSystem),
		withPeers("Redis SET, one node", "resp-set-1", respSystem, rate, redisSystem),
		withPeers("memory overhead per key", "memory", httpSystem, resident, redisSystem),
	}
}

func costSummary() []comparison {
	return []comparison{
		withBaseline("three-way edit without conflict", "edit-three-way", httpSystem, totalCPU, "edit-plain", "plain table"),
		withBaseline("heal a conflict of two versions", "heal-conflicts", togetherSystem, keyCPU, "heal-plain", "healing a key without a conflict"),
		withBaseline("`Value`, 10 million keys", "large-10m", setSystem, valueCPU, "large-10k", "10,000 keys"),
		withBaseline("`Set`, 10 million keys", "large-10m", setSystem, setCPU, "large-10k", "10,000 keys"),
	}
}

// productOf returns the name of the product that a peer's system runs.
func productOf(system string) string {
	name, _, _ := strings.Cut(system, "-")
	if proper, ok := map[string]string{redisSystem: "Redis", natsSystem: "NATS", automergeSystem: "Automerge", yjsSystem: "Yjs", couchSystem: "CouchDB"}[name]; ok {
		return proper
	}
	return name
}

// peerTable has a column for each product.
func (p publication) peerTable(lines []comparison) string {
	headings := []string{"Work", "kvnode"}
	for _, c := range lines {
		for _, peer := range c.peers {
			if !slices.Contains(headings, productOf(peer)) {
				headings = append(headings, productOf(peer))
			}
		}
	}
	var out page
	out.printf("\n\n")
	out.header(headings...)
	for _, c := range lines {
		cells := make([]string, len(headings))
		cells[0], cells[1] = c.work, p.amount(c)
		for _, peer := range c.others() {
			cells[slices.Index(headings, productOf(peer.System))] = p.outcome(c, peer).cell()
		}
		out.row(cells...)
	}
	return out.String() + "\n"
}

func (p publication) costTable() string {
	var out page
	out.printf("\n\n")
	out.header("Work", "Time", "Compared with", "Ratio")
	for _, c := range costSummary() {
		out.row(c.work, p.amount(c), c.baselineName, p.outcome(c, c.baseline).cell())
	}
	return out.String() + "\n"
}

// beside is such as "2.1 times faster than etcd".
func (p publication) beside(row, system string, m metric, peer string) string {
	return p.outcome(withPeers("", row, system, m), trialID{row, peer}).phrase() + " " + productOf(peer)
}

// writesHeadline is for README.md, and so about the defaults. It is indented as a list item.
func (p publication) writesHeadline() string {
	const row = durablePrefix + "64"
	return fmt.Sprintf(`Three nodes take %s writes a second from 64 clients, and sync each.
  That is %s, %s, and %s.
  With `+"`--documents`"+` they take %s.`,
		p.figure(trialID{row, plainAllSystem}, rate).median(),
		p.beside(row, plainAllSystem, rate, etcdSystem), p.beside(row, plainAllSystem, rate, syncedNATSSystem),
		p.beside(row, plainAllSystem, rate, syncedRedisSystem), p.figure(trialID{row, documentsSystem}, rate).median())
}

func (p publication) editsHeadline() string {
	row := largeDocumentSummary()[0].Row
	return fmt.Sprintf("The CPU time of an edit in 100 kB is %s\n  and %s, which store nothing.",
		p.beside(row, diskSystem, totalCPU, automergeSystem), p.beside(row, diskSystem, totalCPU, yjsSystem))
}

// amount is kvnode's own figure, with its unit.
func (p publication) amount(c comparison) string {
	figure := p.figure(c.trialID, c.metric)
	switch {
	case len(figure.Rounds) == 0:
		return "missing"
	case c.metric.isRate():
		return figure.median() + "/s"
	case c.metric.isMillis():
		return figure.median() + " ms"
	case c.metric == serverResident:
		return number(figure.Median/1e6) + " MB"
	case strings.Contains(string(c.metric), "bytes"):
		return figure.median() + " B"
	}
	return figure.median() + " µs"
}

// outcome is how one of kvnode's figures compares with another.
type outcome struct {
	// factor is of the larger figure over the smaller, as the medians have them.
	factor spread
	// isSpeed is set for rates and latencies, as opposed to what an operation uses.
	isSpeed, isBetter bool
}

func (p publication) outcome(c comparison, other trialID) outcome {
	ratio := p.figure(c.trialID, c.metric).over(p.figure(other, c.metric))
	o := outcome{factor: ratio, isSpeed: c.metric.isRate() || c.metric.isMillis() || c.metric == p50, isBetter: c.metric.isRate()}
	if ratio.Median < 1 {
		o.factor, o.isBetter = ratio.inverse(), !o.isBetter
	}
	return o
}

// isEven reports whether the difference is within the noise, or the rounds disagree about its direction.
func (o outcome) isEven() bool {
	agreeing := 0
	for _, factor := range o.factor.Rounds {
		if factor > 1 {
			agreeing++
		}
	}
	return o.factor.Median < noise || 4*agreeing < 3*len(o.factor.Rounds)
}

func (o outcome) word(better, worse string) string {
	if o.isBetter {
		return better
	}
	return worse
}

// cell is such as "**2.1× faster** (1.8–2.4)". Bold marks where kvnode is ahead.
func (o outcome) cell() string {
	if len(o.factor.Rounds) == 0 {
		return "missing"
	}
	text := twoDigits(o.factor.Median) + "× " + o.word("less", "more")
	if o.isSpeed {
		text = twoDigits(o.factor.Median) + "× " + o.word("faster", "slower")
	}
	if o.isEven() {
		text = "about equal"
	} else if o.isBetter {
		text = "**" + text + "**"
	}
	if len(o.factor.Rounds) == 1 {
		return text + " (once)"
	}
	return fmt.Sprintf("%s (%s–%s)", text, twoDigits(o.factor.Min), twoDigits(o.factor.Max))
}

// phrase is such as "2.1 times faster than".
func (o outcome) phrase() string {
	switch {
	case len(o.factor.Rounds) == 0:
		return "not measured here against"
	case o.isEven() && o.isSpeed:
		return "about as fast as"
	case o.isEven():
		return "about the same as"
	case o.isSpeed:
		return twoDigits(o.factor.Median) + " times " + o.word("faster", "slower") + " than"
	}
	return twoDigits(o.factor.Median) + " times " + o.word("lower", "higher") + " than"
}

// twoDigits is all the precision that a ratio has.
func twoDigits(v float64) string {
	if v < 9.95 {
		return strconv.FormatFloat(v, 'f', 1, 64)
	}
	unit := math.Pow10(int(math.Log10(v)) - 1)
	return grouped(int(math.Round(v/unit) * unit))
}
