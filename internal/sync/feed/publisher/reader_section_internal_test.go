package publisher

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// typedDocument returns the entry of a text to which each sibling has added a letter at a place of its own,
// and the value before the last letter.
func typedDocument(size, numTypists int) (_ *kv.Entry, previous []byte) {
	r := rand.New(rand.NewPCG(1, 2))
	text := make([]byte, size)
	for i := range text {
		text[i] = byte('a' + r.IntN(26))
	}
	e := &kv.Entry{Key: "note", State: kv.Resolved, Value: text}
	for i := range numTypists {
		at := size - (i+1)*size/(numTypists+1)
		e.Siblings = append(e.Siblings, kv.Version{Value: slices.Insert(slices.Clone(text), at, '!')})
		previous, e.Value = e.Value, slices.Insert(slices.Clone(e.Value), at, '!')
	}
	return e, previous
}

func BenchmarkSectionOfOneKeystroke(b *testing.B) {
	for _, c := range []struct {
		name     string
		audience audience
	}{
		{"replicas", audience{ofSiblingValues: 1, ofLargeEntries: 1, ofPatches: 1, ofSpans: 1}},
		{"devices", audience{ofSiblingValues: 1, ofPatches: 1, ofSpans: 1}},
		{"hashes", audience{ofSiblingHashes: 1, ofPatches: 1, ofSpans: 1}},
	} {
		for _, shape := range [][2]int{{5000, 10}, {5000, 30}, {100_000, 10}, {100_000, 30}} {
			b.Run(fmt.Sprintf("%s/%dB/%d-typists", c.name, shape[0], shape[1]), func(b *testing.B) {
				e, previous := typedDocument(shape[0], shape[1])
				var scratch []byte
				var made batch
				b.ReportAllocs()
				for b.Loop() {
					encoder := sectionEncoder{audience: c.audience, main: sectionDraft{encoded: scratch[:0]}}
					encoder.add(e, previous)
					made = batch{}
					encoder.finish(feed.Table{}, "", &made)
					scratch = encoder.main.encoded
				}
				b.ReportMetric(float64(len(made.sections[0].patched)), "sent-B")
			})
		}
	}
}
