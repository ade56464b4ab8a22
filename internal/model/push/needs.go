package push

import "strings"

// MaxNeeds limits each list of Needs.
const MaxNeeds = 16

const (
	keptPrefix = "kept="
	withPrefix = "with="
)

// Needs names other writes of a key that a core must have before it confirms a Delivery. They follow its context as
// "kept=CONTEXT" and "with=CONTEXT", each after a space.
type Needs struct {
	// Kept has the contexts of kept writes. One that is lost is not confirmed, since the device will send it again.
	Kept []string
	// With has those of writes that are no longer kept. Like the delivery itself, one is also confirmed if it will never arrive.
	With []string
}

// Suffix returns what follows the context.
func (n Needs) Suffix() string {
	var b strings.Builder
	for _, context := range n.Kept {
		b.WriteString(" " + keptPrefix + context)
	}
	for _, context := range n.With {
		b.WriteString(" " + withPrefix + context)
	}
	return b.String()
}

// CutNeeds separates the context of a Delivery from its needs.
func CutNeeds(named string) (context string, n Needs) {
	context, suffix, _ := strings.Cut(named, " ")
	for word := range strings.FieldsSeq(suffix) {
		if kept, ok := strings.CutPrefix(word, keptPrefix); ok && len(n.Kept) < MaxNeeds {
			n.Kept = append(n.Kept, kept)
		}
		if with, ok := strings.CutPrefix(word, withPrefix); ok && len(n.With) < MaxNeeds {
			n.With = append(n.With, with)
		}
	}
	return context, n
}
