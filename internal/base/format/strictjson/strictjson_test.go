package strictjson_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/strictjson"
)

type value struct {
	Value *string `json:"value"`
}

type step struct {
	value `strict:"nonnull"`

	Key   string          `json:"key"`
	By    *int64          `json:"by"`
	TTL   string          `json:"ttl"   strict:"nonempty"`
	Stamp uint64          `json:"stamp,string"`
	Bytes []byte          `json:"bytes"`
	Time  time.Time       `json:"time"`
	Data  json.RawMessage `json:"data"`
}

type document struct {
	Steps []step `json:"steps"`
}

func TestDecodeAcceptsWhatLosesNothing(t *testing.T) {
	for _, text := range []string{
		`null`, ` { } `, `{"steps":null}`, `{"Steps":[{"KEY":"a"},{"key":"a\"}"}]}`,
		`{"steps":[{"value":"","by":null,"stamp":"7","bytes":"AA==","data":{"a":[1,"]"],"a":2,"A":3}}]}`,
	} {
		var got, want document
		require.NoError(t, strictjson.Decode([]byte(text), &got), text)
		require.NoError(t, json.Unmarshal([]byte(text), &want))
		require.Equal(t, want, got)
	}
}

func TestDecodeNamesTheFieldAndItsPlace(t *testing.T) {
	for marked, want := range map[string]string{ // ^ marks the offset
		`{"steps":[],^"steps":[]}`:               `field "steps" is given more than once`,
		`{"steps":[{},{"key":"a",^"KEY":"b"}]}`:  `steps[1]: field "key" is given more than once`,
		`{"steps":[{"key":"a",^"\u212aey":""}]}`: `steps[0]: field "key" is given more than once`,
		`{"steps":[{^"kye":"a"}]}`:               `steps[0]: unknown field "kye"`,
		`{"steps":[{"value": ^null}]}`:           `steps[0].value: it is null`,
		`{"steps":[{"ttl":^""}]}`:                `steps[0].ttl: it is empty`,
		`{"steps":[{"stamp":"1","by":^1.5}]}`:    `steps[0].by: want a whole number, not 1.5`,
		`{"steps":[{"bytes":^"?"}]}`:             `steps[0].bytes: want a string in base64`,
		`{"steps":^{"key":1}}`:                   `steps: want a list, not {"key":1}`,
		`^[]`:                                    `want an object`,
		`{} ^{}`:                                 `after top-level value`,
		`^`:                                      `unexpected end`,
	} {
		err := strictjson.Decode([]byte(strings.Replace(marked, "^", "", 1)), new(document))
		var found *strictjson.Error
		require.ErrorAs(t, err, &found, marked)
		require.ErrorContains(t, err, want)
		require.Equal(t, strings.Index(marked, "^"), found.Offset, marked)
	}
}

func FuzzDecodeAcceptsNoMoreThanTheStandardDecoder(f *testing.F) {
	f.Add(`{"steps":[{"key":"a\\","by":-1,"bytes":[1],"data":[{"a":null}]},null]}`)
	f.Add(`{"steps":[1,true,{"stamp":7}]}`)
	f.Add(`12`)
	f.Fuzz(func(t *testing.T, text string) {
		if strictjson.Decode([]byte(text), new(document)) == nil {
			decoder := json.NewDecoder(bytes.NewReader([]byte(text)))
			decoder.DisallowUnknownFields()
			require.NoError(t, decoder.Decode(new(document)))
		}
	})
}
