package kv_test

import (
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

func ExampleEditJSON() {
	type order struct {
		Status string `json:"status"`
		Total  int    `json:"total"`
	}
	ship := kv.EditJSON(func(o *order) error {
		o.Status = "shipped"
		return nil
	})

	// Modify calls the function with the entry that it has read, which may be that of an absent key.
	for _, read := range []kv.Entry{{Value: []byte(`{"gift":true,"status":"paid"}`)}, {}} {
		value, err := ship(read)
		fmt.Println(string(value), err)
	}
	// Output:
	// {"gift":true,"status":"shipped"} <nil>
	// {"status":"shipped"} <nil>
}
