package engine

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryPartKnowsItsNeighbours(t *testing.T) {
	c := newSolo(t).core()
	c.setAsideForReplay() // begins some of them anew
	core := reflect.ValueOf(c).Elem()
	parts := map[reflect.Type]uintptr{}
	for field, part := range core.Fields() {
		parts[reflect.PointerTo(field.Type)] = part.UnsafeAddr()
	}
	known := 0
	for field, part := range core.Fields() {
		if part.Kind() != reflect.Struct {
			continue
		}
		for neighbour, at := range part.Fields() {
			if is, ok := parts[neighbour.Type]; ok {
				require.Equal(t, is, at.Pointer(), "%s.%s", field.Name, neighbour.Name)
				known++
			}
		}
	}
	require.Positive(t, known)
}
