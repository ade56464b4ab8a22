package main

import (
	"bytes"
	"errors"

	"go.yaml.in/yaml/v3"
)

// The library recurses up to 10,000 levels deep, and compares all keys of a mapping with each other.
// Without these limits, `kvnode plugin check` finds values that exhaust the stack and the fuel.
const (
	maxNesting = 40
	maxFields  = 16
)

// Order has its prices in cents.
type Order struct {
	Status string  `yaml:"status"`
	Note   string  `yaml:"note"`
	Lines  []*Line `yaml:"lines"`
	Total  int64   `yaml:"total"`
}

// Line is one product of an order.
type Line struct {
	Sku      string `yaml:"sku"`
	Name     string `yaml:"name"`
	Quantity int64  `yaml:"quantity"`
	Price    int64  `yaml:"price"`
}

func decode(value []byte, order *Order) error {
	if mayNestTooDeep(value) {
		return errors.New("it has too many brackets, or is indented too far")
	}
	var document yaml.Node
	if err := yaml.Unmarshal(value, &document); err != nil {
		return err
	}
	if !isPlain(&document) {
		return errors.New("it has an alias, a repeated field or too many fields")
	}
	return document.Decode(order)
}

func mayNestTooDeep(value []byte) bool {
	for line := range bytes.Lines(value) {
		if len(line)-len(bytes.TrimLeft(line, " -?:")) > maxNesting {
			return true
		}
	}
	return bytes.Count(value, []byte("["))+bytes.Count(value, []byte("{")) > maxNesting
}

func isPlain(node *yaml.Node) bool {
	fields := map[string]bool{}
	for i, child := range node.Content {
		if isKey := node.Kind == yaml.MappingNode && i%2 == 0; isKey {
			if fields[child.Value] || len(fields) == maxFields {
				return false
			}
			fields[child.Value] = true
		}
		if !isPlain(child) {
			return false
		}
	}
	return node.Kind != yaml.AliasNode
}

func encode(order *Order) ([]byte, error) { return yaml.Marshal(order) }
