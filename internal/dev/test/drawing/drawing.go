// Package drawing makes documents for the tests of what an edit costs. A drawing is a JSON object with a list of
// shapes, which resemble each other as those of a whiteboard application do.
package drawing

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
)

// New returns a drawing of about the given size. The same arguments give the same drawing.
func New(size int, seed uint64) []byte {
	r := rand.New(rand.NewPCG(seed, 0))
	doc := []byte(`{"type":"drawing","elements":[`)
	for separator := ""; len(doc) < size-len(end); separator = "," {
		doc = fmt.Appendf(doc, `%s{"id":"%016x","type":"rectangle","x":%d,"y":%d,"width":%d,"height":%d,"angle":0,`+
			`"strokeColor":"#1e1e1e","backgroundColor":"transparent","fillStyle":"solid","strokeWidth":2,"opacity":100,`+
			`"groupIds":[],"seed":%d,"isDeleted":false,"link":null,"locked":false}`,
			separator, r.Uint64(), r.IntN(2000), r.IntN(2000), 10+r.IntN(300), 10+r.IntN(300), r.Int32())
	}
	return append(doc, end...)
}

const end = `],"background":"#ffffff"}`

// Move returns a copy of a drawing in which two shapes have moved to the right: the nth, and one that is half of the
// drawing away from it. n may exceed the number of shapes.
func Move(doc []byte, n int) []byte {
	places := regexp.MustCompile(`"x": ?(\d+)`).FindAllSubmatchIndex(doc, -1)
	n %= len(places) / 2
	for _, place := range [][]int{places[n+len(places)/2], places[n]} {
		x, _ := strconv.Atoi(string(doc[place[2]:place[3]])) // the pattern has matched digits
		doc = slices.Concat(doc[:place[2]], []byte(strconv.Itoa(x+997)), doc[place[3]:])
	}
	return doc
}
