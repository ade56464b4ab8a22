// Command cart is a conflict handler for shopping carts: the union of the lines, with the larger
// quantity of each.
package main

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/plugins/sdk"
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

func init() {
	sdk.Handle(merge)
	// Every call starts from the state after initialisation. Building the JSON codecs now makes
	// calls ten times faster.
	merge(sdk.NewConflict("", `{"lines":[{"sku":"","qty":1}]}`, `{}`))
}

func main() {}

// merge never loses what somebody put into the cart. A version that is a delete adds nothing.
func merge(c sdk.Conflict) sdk.Verdict {
	if c.Size() > maxBytes {
		return sdk.Fail("more than 5 KiB of carts are too much to merge")
	}
	merged := cart{Lines: []line{}}
	for i, v := range c.Versions {
		var one cart
		if err := json.Unmarshal(v.Value, &one); err != nil && !v.Deleted {
			return sdk.Fail("version " + strconv.Itoa(i) + " is not a cart: " + err.Error())
		}
		merged.add(one.Lines)
	}
	value, err := json.Marshal(merged)
	if err != nil {
		return sdk.Fail(err.Error())
	}
	return sdk.Set(value)
}

// add keeps the lines sorted by SKU, one line each.
func (c *cart) add(lines []line) {
	for _, l := range lines {
		i, found := slices.BinarySearchFunc(c.Lines, l.SKU, func(have line, sku string) int {
			return strings.Compare(have.SKU, sku)
		})
		if !found {
			c.Lines = slices.Insert(c.Lines, i, l)
		}
		c.Lines[i].Qty = max(c.Lines[i].Qty, l.Qty)
	}
}
