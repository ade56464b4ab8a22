// The shop's rules and its check of writes.
package main

import (
	"errors"
	"math"
	"slices"

	"github.com/kvnode/kvnode/plugins/sdk/rules"
	"github.com/kvnode/kvnode/plugins/sdk/writes"
)

type order struct {
	Lines []struct {
		Qty   float64 `json:"qty"`
		Price float64 `json:"price"`
	} `json:"lines"`
	Total *float64 `json:"total"` // a pointer, so that a missing total can become 0
}

func init() {
	rules.Handle(rules.Paths{
		"/notes":       rules.Prose,
		"/lines/*/qty": rules.Sum,
		"/total":       rules.Newest,
		"/status":      rules.Own(status),
		"":             rules.Own(total),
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

func total(p *rules.Place[order]) (order, error) {
	o, sum := p.Merged(), 0.0
	for _, line := range o.Lines {
		sum += line.Qty * line.Price
	}
	sum = math.Round(100*sum) / 100
	o.Total = &sum
	return o, nil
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
	return nil
}

func main() {}
