// The shop's rules and its check of writes.
package main

import (
	"errors"
	"math"
	"slices"

	"github.com/kvnode/kvnode/plugins/sdk/rules"
	"github.com/kvnode/kvnode/plugins/sdk/writes"
)

type line struct {
	Qty   float64 `json:"qty"`
	Price float64 `json:"price"`
}

// totalInputs names the members from which the total is derived.
type totalInputs struct {
	Lines []line `json:"lines"`
}

func init() {
	rules.Handle(rules.Paths{
		"/notes":       rules.Prose,
		"/lines/*/qty": rules.Sum,
		"/status":      rules.Own(status),
		"/total":       rules.Derived(total),
	})
	writes.Handle(check)
}

func status(p *rules.Place[string]) (string, error) {
	ranks := []string{"open", "cancelled", "shipped"}
	if slices.Index(ranks, p.Older()) > slices.Index(ranks, p.Newer()) {
		return p.Older(), nil
	}
	return p.Newer(), nil
}

func total(in totalInputs) (float64, error) { return sumOf(in.Lines), nil }

func sumOf(lines []line) (sum float64) {
	for _, l := range lines {
		sum += l.Qty * l.Price
	}
	return math.Round(100*sum) / 100
}

func check(w writes.Write) error {
	if !w.User.IsEndUser || w.User.Role == "owner" {
		return nil
	}
	paid := writes.After[*bool](w, "/paid")
	staysUnpaid := !writes.Before[bool](w, "/paid") && paid != nil && !*paid
	if w.Changed("/paid") && !staysUnpaid {
		return errors.New("only staff can change the payment")
	}
	changesShipment := w.Changed("/lines") || w.Changed("/status")
	if changesShipment && writes.Before[string](w, "/status") == "shipped" {
		return errors.New("the order has been shipped")
	}
	if w.Changed("/lines") || w.Changed("/total") {
		if total := writes.After[*float64](w, "/total"); total == nil || *total != sumOf(writes.After[[]line](w, "/lines")) {
			return errors.New("the total must be the sum of the lines")
		}
	}
	if w.Expires != 0 {
		return errors.New("only staff can choose when an order expires")
	}
	return nil
}

func main() {}
