package demo

import (
	"context"
	"fmt"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
)

// sampleTable is a table of the console's demo. The steps in internal/server/console/static/demo.js rely on
// the tables carts and tags, and on the plugin faulty.
type sampleTable struct {
	name    string
	options kv.TableOptions
	// keys holds each key's first value, followed by any concurrent changes to it.
	keys map[string][]string
}

func sampleTables() []sampleTable {
	return []sampleTable{
		{"accounts", kv.TableOptions{Consistency: kv.Strong}, map[string][]string{"anna": {"120"}, "ben": {"75"}, "mia": {"310"}}},
		{"notes", kv.TableOptions{}, map[string][]string{
			"team/lunch": {"Lunch on Friday\nat noon\nin the park", "Lunch on Thursday\nat noon\nin the park", "Lunch on Friday\nat one\nin the park"},
			"team/goals": {"Ship the new checkout"}, "team/2026/review": {"A good year"}, "welcome": {"This table has no handler, so you resolve its conflicts."},
		}},
		{"scores", kv.TableOptions{Handler: "max"}, map[string][]string{"player:anna": {"900", "1250", "1100"}, "player:ben": {"640"}}},
		{"sessions", kv.TableOptions{TTL: "12h"}, map[string][]string{"web:5f2c": {`{"user":"anna"}`}, "app:91be": {"\x08\x96\x01\x12\x03ben\xff"}}},
		{"tags", kv.TableOptions{Handler: "set-union"}, map[string][]string{"cat": {"soft", "loud\nsoft", "quick\nsoft"}, demoPoison: {"green"}}},
		{demoTable, kv.TableOptions{Handler: "json-merge"}, map[string][]string{
			"cart:17": {`{"customer":"Ben","items":{"bread":1,"tea":2},"shipping":"standard"}`},
			"cart:23": {`{"customer":"Mia","items":{"figs":6},"shipping":"express"}`},
			demoKey:   {`{"coupon":"SPRING","customer":"Anna","items":{"apples":1,"coffee":1,"rice":2},"shipping":"standard"}`},
		}},
	}
}

func addSamples(ctx context.Context, lab *kvnode.Lab) error {
	ctx, cancel := context.WithTimeout(ctx, demoTimeout)
	defer cancel()
	ada := lab.Node("ada")
	for name, module := range map[string][]byte{"faulty": examples.Trap(), "register": examples.Register()} {
		if _, err := ada.InstallPlugin(ctx, name, module, kv.Limits{}); err != nil {
			return fmt.Errorf("install %s: %w", name, err)
		}
	}
	for _, t := range sampleTables() {
		if _, err := ada.CreateTable(ctx, t.name, t.options); err != nil {
			return fmt.Errorf("create %s: %w", t.name, err)
		}
		for key, values := range t.keys {
			if err := putSample(ctx, lab, t.name, key, values); err != nil {
				return fmt.Errorf("write %s: %w", key, err)
			}
		}
	}
	return nil
}

// putSample writes the first value. Each further one is written at another node, based on the first.
func putSample(ctx context.Context, lab *kvnode.Lab, table, key string, values []string) error {
	cyd := lab.Node("cyd")
	if _, err := cyd.Put(ctx, table, []kv.KV{{Key: key, Value: []byte(values[0])}}); err != nil {
		return err
	}
	base, err := cyd.Get(ctx, table, key)
	if err != nil {
		return err
	}
	for i, value := range values[1:] {
		if _, err := lab.Node(demoNames()[i]).Put(ctx, table, []kv.KV{{Key: key, Value: []byte(value)}}, kv.WithContext(base.Context)); err != nil {
			return err
		}
	}
	return nil
}
