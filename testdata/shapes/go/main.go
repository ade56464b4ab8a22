// The plugin of docs/guides/schemas.md, in Go.
package main

import (
	"strconv"

	"github.com/kvnode/kvnode/plugins/sdk/rules"
	"github.com/kvnode/kvnode/plugins/sdk/shapes"
)

func init() {
	shapes.Handle(2, upgrade, rules.Paths{"/quantity": rules.Sum, "/report": rules.Prose, "/notes": rules.Prose})
}

func upgrade(order map[string]any) (_ map[string]any, err error) {
	for from, to := range map[string]string{"parts": "quantity", "notes": "report"} {
		if value, ok := order[from]; ok {
			order[to] = value
			delete(order, from)
		}
	}
	if priority, ok := order["priority"].(string); ok {
		order["priority"], err = strconv.Atoi(priority)
	}
	return order, err
}

func main() {}
