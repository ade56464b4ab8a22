package handlers

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// fields merges the members of JSON objects. Where both sides have changed one, the newer wins, and that
// is an overlap.
type fields struct{}

// expensiveFuel is what a call on the key "expensive" uses.
const expensiveFuel = 20_000_000_000

// Judge implements engine.LoadedHandler.
func (fields) Judge(_ context.Context, key string, versions []replica.Version, base *replica.Version) (engine.Verdict, error) {
	verdict, was := engine.Verdict{Kind: kv.VerdictValue}, map[string]json.RawMessage{}
	if base != nil {
		was = membersOf(base.Value)
	}
	result := maps.Clone(was)
	for _, v := range versions {
		side := membersOf(v.Value)
		for _, name := range slices.Sorted(maps.Keys(side)) {
			if bytes.Equal(side[name], was[name]) || bytes.Equal(side[name], result[name]) {
				continue
			}
			if !bytes.Equal(result[name], was[name]) {
				verdict.Overlaps, verdict.NumOverlaps = append(verdict.Overlaps, "/"+name), verdict.NumOverlaps+1
			}
			result[name] = side[name]
		}
	}
	if key == "expensive" {
		verdict.Fuel = expensiveFuel
	}
	var err error
	verdict.Value, err = json.Marshal(result)
	return verdict, err
}

func membersOf(object []byte) map[string]json.RawMessage {
	members := map[string]json.RawMessage{}
	_ = json.Unmarshal(object, &members) // anything else has none
	return members
}

// Close implements engine.LoadedHandler.
func (fields) Close() error { return nil }
