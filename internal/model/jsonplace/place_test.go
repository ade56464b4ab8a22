package jsonplace_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/jsonplace"
)

const board = `{"todo":[{"id":"a"},{"id":"b","n":12345678901234567890},{"id":"c"}],"done":[]}`

func parse(t *testing.T, text string) jsonplace.Place {
	t.Helper()
	place, err := jsonplace.Parse([]byte(text))
	require.NoError(t, err)
	return place
}

func TestMalformedPlacesAreRefused(t *testing.T) {
	for _, text := range []string{``, `null`, `"a"`, `[null]`, `[-1]`, `[1.5]`, `[{}]`, `[{"a":1,"b":2}]`, `[["a"]]`, `[true]`} {
		_, err := jsonplace.Parse([]byte(text))
		require.Error(t, err, text)
	}
}

func TestAPlaceFollowsItsElement(t *testing.T) {
	_, value := parse(t, `["done",{"id":"b"},"n"]`).Follow([]byte(board))
	require.Equal(t, "12345678901234567890", string(value))
	_, value = parse(t, `["done",{"id":"b"}]`).Follow([]byte(`{"x":[{"id":"b"}],"y":[{"id":"b"}]}`))
	require.Nil(t, value, "an ID that occurs twice is not followed")
}

func TestAnElementReturnsBehindItsNearestPredecessor(t *testing.T) {
	place := parse(t, `["todo",{"id":"c"}]`)
	restored, ok := place.Insert([]byte(`{"todo":[{"id":"a"},{"id":"z"}]}`), []byte(`{"id":"c"}`), []byte(board))
	require.True(t, ok)
	require.JSONEq(t, `{"todo":[{"id":"a"},{"id":"c"},{"id":"z"}]}`, string(restored))
	_, ok = place.Insert([]byte(`{"todo":null}`), []byte(`{"id":"c"}`), nil)
	require.False(t, ok)
}

func TestAMoveIsNoRemoval(t *testing.T) {
	moved := []byte(`{"done":[{"id":"c"},{"id":"a"}],"todo":[]}`)
	require.Equal(t, []jsonplace.Place{parse(t, `["todo",{"id":"b"}]`)}, jsonplace.Removed([]byte(board), moved))
	lane := jsonplace.WithoutMoved(parse(t, `["todo"]`).In([]byte(board)), moved, []byte(board))
	require.JSONEq(t, `[{"id":"b","n":12345678901234567890}]`, string(lane))
}

func TestAnElementIsNotFollowedToAnotherWithItsID(t *testing.T) {
	before, after := []byte(`{"users":[{"id":1}],"posts":[{"id":1}]}`), []byte(`{"users":[],"posts":[{"id":1}]}`)
	user := parse(t, `["users",{"id":1}]`).WithRepeatedID()
	require.Equal(t, []jsonplace.Place{user}, jsonplace.Removed(before, after))
	_, value := user.Follow(after)
	require.Nil(t, value)
}

func TestChangesNameElementsByTheirIDs(t *testing.T) {
	changes := jsonplace.Changes([]byte(board), []byte(`{"todo":[{"id":"b","n":1},{"id":"c"}], "done":[ ]}`))
	require.Equal(t, []jsonplace.Change{
		{Place: parse(t, `["todo",{"id":"a"}]`), Pointer: "/todo/0", Before: []byte(`{"id":"a"}`)},
		{Place: parse(t, `["todo",{"id":"b"},"n"]`), Pointer: "/todo/0/n", Before: []byte("12345678901234567890"), After: []byte("1")},
	}, changes)
}
