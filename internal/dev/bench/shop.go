package main

// The rows of the manual's shop, whose plugin is in testdata/shop: what its check adds to an edit, and its derived total to
// a merge, in each language.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

const (
	shopTrialPrefix = "shop-"
	shopSection     = "The manual's shop"
	// shopWithoutPlugin has only the built-in rules of the shop. The other systems are named after their languages.
	shopWithoutPlugin = "kvnode-json-merge"
	shopBuiltInRules  = `{"/notes":"prose","/lines/*/qty":"sum","/total":"newest"}`
)

func shopSystems() []string {
	return []string{shopWithoutPlugin, "kvnode-typescript", "kvnode-go", "kvnode-rust"}
}

// shopRow is a line of the published table.
type shopRow struct {
	row

	name   string
	metric metric
	peers  []string
}

func shopRows() (rows []shopRow) {
	for _, kind := range []struct {
		name, title string
		metric      metric
		peers       []string
		measure     func(shopOrder, context.Context, *site) (figures, error)
	}{
		{"edit", "a checked edit of a line", serverCPU, []string{couchSystem}, shopOrder.measureEdits},
		{"note", "merge a note and a line", totalCPU, nil, shopOrder.measureNoteAgainstLine},
		{"lines", "merge two lines", totalCPU, nil, shopOrder.measureLineAgainstLine},
	} {
		for _, kB := range []int{1, 10, 100} {
			r := row{section: shopSection, title: fmt.Sprintf("%s, %d kB", kind.title, kB), maxRounds: 5, keepsCluster: kind.peers != nil}
			r.measure = func(ctx context.Context, s *site) (figures, error) { return kind.measure(newOrder(1000*kB), ctx, s) }
			rows = append(rows, shopRow{r, fmt.Sprintf("%s%s-%dk", shopTrialPrefix, kind.name, kB), kind.metric, kind.peers})
		}
	}
	return rows
}

func shopTrials(options) (trials []trial) {
	for _, r := range shopRows() {
		trials = append(trials, r.on(r.name, slices.Concat(shopSystems(), r.peers)...)...)
	}
	return trials
}

// shopTable has the milliseconds of each system.
func (p publication) shopTable() string {
	var out page
	out.printf("\n\n")
	out.header("Milliseconds", "No plugin", "TypeScript", "Go", "Rust", "CouchDB")
	for _, r := range shopRows() {
		cells := []string{r.title}
		for _, system := range append(shopSystems(), couchSystem) {
			cell := ""
			if figure := p.figure(trialID{r.name, system}, r.metric); len(figure.Rounds) > 0 {
				cell = number(figure.Median / 1000)
			}
			cells = append(cells, cell)
		}
		out.row(cells...)
	}
	return out.String() + "\n"
}

// shopModule returns the handler of one of shopSystems.
func shopModule(s *site) ([]byte, error) {
	if s.System == shopWithoutPlugin {
		return examples.JSONMerge(), nil
	}
	return os.ReadFile(filepath.Join(s.Programs.Shops, strings.TrimPrefix(s.System, "kvnode-")+".wasm"))
}

type shopOrder struct {
	Rev    string     `json:"_rev,omitempty"` // for CouchDB
	Status string     `json:"status"`
	Paid   bool       `json:"paid"`
	Notes  string     `json:"notes"`
	Lines  []shopLine `json:"lines"`
	Total  float64    `json:"total"`
}

type shopLine struct {
	ID    string  `json:"id"`
	Name  string  `json:"name"`
	Qty   float64 `json:"qty"`
	Price float64 `json:"price"`
}

// newOrder returns an order of about so many bytes, nearly all of them in its lines.
func newOrder(size int) shopOrder {
	const lineBytes = len(`{"id":"line-0000","name":"product 00000000","qty":1,"price":12.34},`)
	o, random := shopOrder{Status: "open", Notes: "Ring twice."}, rand.New(rand.NewPCG(uint64(size), 0))
	for i := range size / lineBytes {
		o.Lines = append(o.Lines, shopLine{
			ID: fmt.Sprintf("line-%04d", i), Name: fmt.Sprintf("product %08x", random.Uint32()),
			Qty: float64(1 + random.IntN(5)), Price: float64(100+random.IntN(9900)) / 100,
		})
	}
	return o.withOneMore(0)
}

// withOneMore returns a copy with a higher quantity in one line, and with the right total.
func (o shopOrder) withOneMore(line int) shopOrder {
	o.Lines = slices.Clone(o.Lines)
	o.Lines[line%len(o.Lines)].Qty++
	sum := 0.0
	for _, l := range o.Lines {
		sum += float64(l.Qty * l.Price) // the conversion forbids a fused operation, which the plugins do not have
	}
	o.Total = math.Round(100*sum) / 100
	return o
}

func (o shopOrder) encode() []byte {
	text, _ := json.Marshal(o) //nolint:errchkjson // its numbers are finite
	return text
}

func (o shopOrder) measureNoteAgainstLine(ctx context.Context, s *site) (figures, error) {
	noted := o
	noted.Notes += " Leave it with the neighbours."
	line := len(o.Lines) / 4
	return measureShopMerge(ctx, s, mergeFiles{o.encode(), o.withOneMore(line).encode(), noted.encode(), noted.withOneMore(line).encode()})
}

func (o shopOrder) measureLineAgainstLine(ctx context.Context, s *site) (figures, error) {
	ours, theirs := o.withOneMore(len(o.Lines)/4), o.withOneMore(len(o.Lines)*3/4)
	want := ours.withOneMore(len(o.Lines) * 3 / 4)
	if s.System == shopWithoutPlugin {
		want.Total = theirs.Total
	}
	return measureShopMerge(ctx, s, mergeFiles{o.encode(), ours.encode(), theirs.encode(), want.encode()})
}

func measureShopMerge(ctx context.Context, s *site, files mergeFiles) (_ figures, err error) {
	host, err := plugins.NewHost(plugins.Config{CacheDir: filepath.Join(s.Dir, "handlers")})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, host.Close(ctx)) }()
	code, err := shopModule(s)
	if err != nil {
		return nil, err
	}
	module, err := host.Load(ctx, code, plugins.Limits{FuelPerByte: plugins.DefaultFuelPerByte, MemoryPerByte: plugins.DefaultMemoryPerByte})
	if err != nil {
		return nil, err
	}
	config := ""
	if s.System == shopWithoutPlugin {
		config = shopBuiltInRules
	}
	return files.measureHandler(ctx, s, module, config)
}
