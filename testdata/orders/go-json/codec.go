package main

import (
	"encoding/json"
	"errors"

	"github.com/kvnode/kvnode/plugins/sdk"
)

// Order has its prices in cents.
type Order struct {
	Status string  `json:"status"`
	Note   string  `json:"note"`
	Lines  []*Line `json:"lines"`
	Total  int64   `json:"total"`
}

// Line is one product of an order.
type Line struct {
	Sku      string `json:"sku"`
	Name     string `json:"name"`
	Quantity int64  `json:"quantity"`
	Price    int64  `json:"price"`
}

func decode(value []byte, order *Order) error {
	if sdk.NestsTooDeep(value) {
		return errors.New("it is nested too deep")
	}
	return json.Unmarshal(value, order)
}

func encode(order *Order) ([]byte, error) { return json.Marshal(order) }
