package main

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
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
	if nestsTooDeep(value) {
		return errors.New("it is nested too deep")
	}
	return json.Unmarshal(value, order)
}

// nestsTooDeep guards encoding/json, whose recursion would exhaust the module's stack.
func nestsTooDeep(value []byte) bool {
	const maxNesting = 100
	d := jsontext.NewDecoder(bytes.NewBuffer(value), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for d.StackDepth() <= maxNesting {
		if _, err := d.ReadToken(); err != nil {
			return false
		}
	}
	return true
}

func encode(order *Order) ([]byte, error) { return json.Marshal(order) }
