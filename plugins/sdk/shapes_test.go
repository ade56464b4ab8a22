package sdk_test

import (
	"errors"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins/sdk/shapes"
)

func TestAnUpgradeKeepsOrderAndDigits(t *testing.T) {
	rename := func(order map[string]any) (map[string]any, error) {
		if client, ok := order["client"]; ok {
			order["customer"] = client
			delete(order, "client")
		}
		return order, nil
	}
	for document, want := range map[string]string{
		`{"z":19.90,"client":{"id":9007199254740993,"n":1e999},"a":[ "<\ud800" ]}`: `{"z":19.90,"a":[ "<\ud800" ],"customer":{"id":9007199254740993,"n":1e999}}`,

		`{ "z": 1, "a": null }`: `{ "z": 1, "a": null }`,
	} {
		got, err := shapes.Run(rename, document)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestTheMistakesOfAnUpgradeAreErrors(t *testing.T) {
	for want, result := range map[string]map[string]any{"returned nil": nil, "JSON cannot store": {"n": math.NaN()}} {
		_, err := shapes.Run(func(map[string]any) (map[string]any, error) { return result, nil }, `{}`)
		require.ErrorContains(t, err, want)
	}
	_, err := shapes.Run(func(map[string]any) (map[string]any, error) { return nil, errors.New("no currency") }, `{}`)
	require.EqualError(t, err, "no currency")
}
