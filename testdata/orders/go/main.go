// A three-way handler for orders. codec.go reads and writes them.
package main

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/plugins/sdk"
	"github.com/kvnode/kvnode/plugins/sdk/threeway"
)

func init() { threeway.Handle(handle) }

func main() {}

func handle(c sdk.Conflict) sdk.Verdict {
	if len(c.Versions) != 2 || c.Base == nil && !c.New {
		return sdk.Fail("a merge needs two versions and their base")
	}
	var orders [3]Order
	for i, v := range []*sdk.Version{&c.Versions[0], &c.Versions[1], c.Base} {
		if v == nil || v.Deleted {
			continue
		}
		if err := decode(v.Value, &orders[i]); err != nil {
			return sdk.Fail("not an order: " + err.Error())
		}
		if slices.Contains(orders[i].Lines, nil) {
			return sdk.Fail("not an order: a line is null")
		}
	}
	value, err := encode(merge(&orders[0], &orders[1], &orders[2]))
	if err != nil {
		return sdk.Fail(err.Error())
	}
	return sdk.Set(value)
}

func merge(older, newer, base *Order) *Order {
	merged := &Order{
		Status: mergeStatus(older.Status, newer.Status, base.Status),
		Note:   changed(older.Note, newer.Note, base.Note),
		Lines:  mergeLines(older.Lines, newer.Lines, base.Lines),
	}
	for _, line := range merged.Lines {
		merged.Total += line.Price * line.Quantity
	}
	return merged
}

// mergeStatus does not let a concurrent edit cancel an order that has been shipped.
func mergeStatus(older, newer, base string) string {
	if older == "shipped" && base != "shipped" {
		return older
	}
	return changed(older, newer, base)
}

// mergeLines counts both sides' changes of a quantity, and drops the lines of which nothing is left.
func mergeLines(older, newer, base []*Line) []*Line {
	bySKU := map[string][3]*Line{}
	for side, lines := range [][]*Line{older, newer, base} {
		for _, line := range lines {
			sides := bySKU[line.Sku]
			sides[side] = line
			bySKU[line.Sku] = sides
		}
	}
	merged, absent := []*Line{}, &Line{}
	for sku, sides := range bySKU {
		x, y, was := sides[0], sides[1], cmp.Or(sides[2], absent)
		quantity := cmp.Or(x, absent).Quantity + cmp.Or(y, absent).Quantity - was.Quantity
		if quantity <= 0 {
			continue
		}
		x, y = cmp.Or(x, was), cmp.Or(y, was)
		merged = append(merged, &Line{Sku: sku, Name: changed(x.Name, y.Name, was.Name), Quantity: quantity, Price: changed(x.Price, y.Price, was.Price)})
	}
	slices.SortFunc(merged, func(a, b *Line) int { return cmp.Compare(a.Sku, b.Sku) })
	return merged
}

// changed returns the side that has changed a field, or the newer if both have.
func changed[T comparable](older, newer, base T) T {
	if newer == base {
		return older
	}
	return newer
}
