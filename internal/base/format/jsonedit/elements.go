package jsonedit

import (
	"bytes"
	"cmp"
	"slices"
)

// none is the origin of an element that is new.
const none = -1

// origins returns, for each element after a change, its index before the change.
//
// Go values have no identity that survives copying, so elements are paired by their contents. The
// evidence is tried from the strongest to the weakest: equal contents, a member whose value no other
// element has, and the position. Elements that differ in the member named id are never paired.
func origins(before, after [][]byte, id string) []int {
	p := pairing{before: elementsOf(before), after: elementsOf(after), id: id}
	p.pairEqual()
	p.pairByMembers()
	p.pairByPosition()
	from := make([]int, len(after))
	for i, e := range p.after {
		from[i] = e.partner
	}
	return from
}

type element struct {
	text    []byte
	members object
	// partner is the element's index in the other array, or none.
	partner int
}

func elementsOf(texts [][]byte) []element {
	elements := make([]element, len(texts))
	for i, text := range texts {
		elements[i] = element{text: text, members: objectOf(text), partner: none}
	}
	return elements
}

type pairing struct {
	before, after []element
	id            string
}

// maybePair pairs two elements, unless one has a partner or their IDs differ.
func (p pairing) maybePair(from, to int) {
	old, now := &p.before[from], &p.after[to]
	id := old.members.values[p.id]
	hasOtherID := !isZero(id) && !bytes.Equal(id, now.members.values[p.id])
	if old.partner == none && now.partner == none && !hasOtherID {
		old.partner, now.partner = to, from
	}
}

// pairEqual pairs the unchanged elements. Several equal ones keep their order, and if possible their place.
func (p pairing) pairEqual() {
	for i := range p.before {
		if len(p.before) == len(p.after) && bytes.Equal(p.before[i].text, p.after[i].text) {
			p.maybePair(i, i)
		}
	}
	p.pairEqualEnds()
	unpaired := map[string][]int{}
	for from, e := range p.before {
		if e.partner == none {
			unpaired[string(e.text)] = append(unpaired[string(e.text)], from)
		}
	}
	for to, e := range p.after {
		if equal := unpaired[string(e.text)]; e.partner == none && len(equal) > 0 {
			p.maybePair(equal[0], to)
			unpaired[string(e.text)] = equal[1:]
		}
	}
}

func (p pairing) pairEqualEnds() {
	shorter := min(len(p.before), len(p.after))
	for i := 0; i < shorter && bytes.Equal(p.before[i].text, p.after[i].text); i++ {
		p.maybePair(i, i)
	}
	for i := 1; i <= shorter; i++ {
		from, to := len(p.before)-i, len(p.after)-i
		if !bytes.Equal(p.before[from].text, p.after[to].text) {
			return
		}
		p.maybePair(from, to)
	}
}

type member struct{ name, value string }

// owners maps each member to the only element that has it, or to none if several do.
func owners(elements []element) map[member]int {
	all := map[member]int{}
	for i, e := range elements {
		for name, value := range e.members.values {
			m := member{name, string(value)}
			if _, isShared := all[m]; isShared {
				all[m] = none
			} else {
				all[m] = i
			}
		}
	}
	return all
}

// pairByMembers pairs the changed elements that have kept a member which no other element has. Earlier
// members decide first, because a struct usually begins with what identifies it.
func (p pairing) pairByMembers() {
	type candidate struct{ from, to, rank int }
	var candidates []candidate
	before, after := owners(p.before), owners(p.after)
	for to, e := range p.after {
		for rank, name := range e.members.names {
			value := e.members.values[name]
			m := member{name, string(value)}
			from, existed := before[m]
			isUnique := existed && from != none && after[m] == to
			// Quantities and flags are often equal by chance.
			identifies := name == p.id || rank == 0 && !hasText(e) || isText(value) || isObject(value) || isArray(value)
			if isUnique && identifies && (name == p.id || !isZero(value)) {
				candidates = append(candidates, candidate{from, to, rank})
			}
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.rank, b.rank) })
	for _, c := range candidates {
		p.maybePair(c.from, c.to)
	}
}

// pairByPosition pairs each remaining element with the one that followed its predecessor.
func (p pairing) pairByPosition() {
	from := 0
	for to := range p.after {
		if from < len(p.before) && !isReplacement(p.before[from], p.after[to]) {
			p.maybePair(from, to)
		}
		if partner := p.after[to].partner; partner != none {
			from = partner + 1
		}
	}
}

// isReplacement reports whether an element with a text and further members has kept none of them.
func isReplacement(old, now element) bool {
	isKept := func(name string) bool { return bytes.Equal(old.members.values[name], now.members.values[name]) }
	return hasText(old) && len(old.members.names) > 1 && !slices.ContainsFunc(old.members.names, isKept)
}

func hasText(e element) bool {
	return slices.ContainsFunc(e.members.names, func(name string) bool { return isText(e.members.values[name]) })
}

func isText(value []byte) bool { return value[0] == '"' }

func isZero(value []byte) bool {
	return slices.Contains([]string{"", `""`, "0", "false", "null", "[]", "{}"}, string(value))
}
