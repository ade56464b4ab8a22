// Command cart is a three-way conflict handler for shopping carts: whatever a side has put in or
// taken out since the base counts exactly once.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/plugins/sdk"
	"github.com/kvnode/kvnode/plugins/sdk/threeway"
)

type line struct {
	SKU string `json:"sku"`
	Qty int64  `json:"qty"`
}

type cart struct {
	Lines []line `json:"lines"`
}

// maxBytes is the most that one call's fuel can merge: in the worst case, a cart of empty lines,
// each byte takes 2,800 units.
const maxBytes = 5 << 10

// maxQty keeps sums far from overflowing.
const maxQty = 1_000_000_000_000

var errQty = errors.New("a quantity is negative or too large")

func init() {
	threeway.Handle(merge)
	// Every call starts from the state after initialisation. Building the JSON codecs now makes
	// calls ten times faster.
	merge(sdk.NewConflict("", `{"lines":[{"sku":"","qty":1}]}`, `{}`).AsNew())
}

func main() {}

// merge computes x + y - base for the quantity of each SKU. Equal versions are no special case: if
// both sides add an apple, there are two more.
func merge(c sdk.Conflict) sdk.Verdict {
	if c.Size() > maxBytes {
		return sdk.Fail("more than 5 KiB of carts are too much to merge")
	}
	total := quantities{}
	for i, v := range c.Versions {
		if err := total.add(v, 1); err != nil {
			return sdk.Fail("version " + strconv.Itoa(i) + " is not a cart: " + err.Error())
		}
	}
	switch {
	case c.Base != nil:
		// Each version contains the base, and the result must contain it once.
		if err := total.add(*c.Base, 1-int64(len(c.Versions))); err != nil {
			return sdk.Fail("the base is not a cart: " + err.Error())
		}
	case !c.New:
		return sdk.Fail("the base is not known, so nobody can tell what was added and what was removed")
	}
	merged := total.cart()
	if len(merged.Lines) == 0 && slices.ContainsFunc(c.Versions, func(v sdk.Version) bool { return v.Deleted }) {
		return sdk.Delete()
	}
	value, err := json.Marshal(merged)
	if err != nil {
		return sdk.Fail(err.Error())
	}
	return sdk.Set(value)
}

// parse refuses what a merge would drop, such as the price of a line.
func parse(value []byte) (c cart, err error) {
	if sdk.NestsTooDeep(value) {
		return cart{}, errors.New("it is nested too deep")
	}
	decoder := json.NewDecoder(bytes.NewReader(value))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&c); err != nil {
		return cart{}, err
	}
	if len(bytes.TrimSpace(value[decoder.InputOffset():])) > 0 {
		return cart{}, errors.New("text follows the JSON value")
	}
	return c, nil
}

// quantities holds a quantity for each SKU.
type quantities map[string]int64

// add adds a multiple of a version. A delete, which only a table with --deletes visible passes to
// its handler, is an empty cart.
func (q quantities) add(v sdk.Version, times int64) error {
	if v.Deleted {
		return nil
	}
	c, err := parse(v.Value)
	if err != nil {
		return err
	}
	for _, l := range c.Lines {
		if l.Qty < 0 || l.Qty > maxQty {
			return errQty
		}
		if l.Qty > 0 {
			q[l.SKU] += times * l.Qty
		}
	}
	return nil
}

// cart returns the positive quantities, sorted by SKU.
func (q quantities) cart() cart {
	c := cart{Lines: []line{}}
	for _, sku := range slices.Sorted(maps.Keys(q)) {
		if q[sku] > 0 {
			c.Lines = append(c.Lines, line{sku, q[sku]})
		}
	}
	return c
}
