package overlap

import (
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/internal/model/mergerules"
)

// maxObjectDepth is the number of levels that json-merge reads.
const maxObjectDepth = 100

// identity is the name of the member that identifies an object, and the hash of its value.
type identity struct {
	name string
	id   uint64
}

// identityOf returns a value's identity by the first of the names that it has as a member.
func identityOf(value []byte, names ...string) (_ identity, ok bool) {
	if value == nil || value[0] != '{' {
		return identity{}, false
	}
	for _, name := range names {
		if id := member(value, name); id != nil {
			return identity{name, hashOf(id)}, true
		}
	}
	return identity{}, false
}

func (id identity) identifies(value []byte) bool {
	other, ok := identityOf(value, id.name)
	return ok && other == id
}

// idNames returns the members that may identify the children of a position, the preferred one first.
func (p *position) idNames() []string { return p.describer.idNamesAt(p.path) }

func (d *Describer) rulesAt(tokens []string) []string {
	if d.rules == nil {
		d.rules = new(mergerules.Parse(d.Config))
	}
	return d.rules.At(tokens)
}

func (d *Describer) idNamesAt(tokens []string) []string {
	if name, ok := mergerules.IDMember(d.rulesAt(tokens)); ok {
		return []string{name, "id", "_id"}
	}
	return []string{"id", "_id"}
}

// followObject corrects the parts of a new position if the result has an object there that other documents
// have elsewhere. As in json-merge, an object can move if the base has it, and no document has its ID twice.
func (p *position) followObject(idNames []string) {
	id, ok := identityOf(p.parts[resultIndex].value, idNames...)
	if !ok {
		return
	}
	lacks := func(x part) bool {
		p.describer.scanned += len(x.value)
		return !id.identifies(x.value)
	}
	if !slices.Contains(p.isFinal, true) && !slices.ContainsFunc(p.parts, lacks) { // a final part need not be JSON
		return
	}
	indexes := p.objects.byMember(id.name)
	isRepeated := func(x index) bool { return x[id.id].count > 1 }
	if indexes == nil || indexes[baseIndex][id.id].count == 0 || slices.ContainsFunc(indexes, isRepeated) {
		return
	}
	root := p.objects.root
	for doc, x := range indexes {
		switch found := x[id.id].value; {
		case root.isFinal[doc]: // it is not JSON
		case found != nil:
			p.parts[doc], p.isFinal[doc] = part{value: found, at: p.describer.pointerTo(root.parts[doc].value, found)}, false
		case p.isFinal[doc]: // the side has removed the object, and lacks the container to which it was moved
			p.parts[doc], p.isFinal[doc] = part{}, false
		}
	}
}

// objects finds the objects of a root's documents by their IDs.
type objects struct {
	root    *position
	indexes map[string][]index // by the name of the member
}

// index has the objects of one document, by the hashes of their IDs.
type index map[uint64]occurrences

type occurrences struct {
	value []byte // of the last one
	count int
}

// byMember returns an index for each document, or nil if that is beyond the bounds.
func (o *objects) byMember(name string) []index {
	if known, ok := o.indexes[name]; ok {
		return known
	}
	// Half of what remains is left for following the places, or a large document would get no details at all.
	d := o.root.describer
	b := indexer{name: name, describer: d, limit: (d.scanned + maxScannedBytes) / 2}
	indexes := make([]index, len(o.root.parts))
	for doc, p := range o.root.parts {
		indexes[doc] = index{}
		if !o.root.isFinal[doc] && !b.add(indexes[doc], p.value, 0) {
			indexes = nil
			break
		}
	}
	if o.indexes == nil {
		o.indexes = map[string][]index{}
	}
	o.indexes[name] = indexes
	return indexes
}

// indexer indexes objects by one member, until the describer has scanned limit bytes.
type indexer struct {
	name      string
	describer *Describer
	limit     int
}

// add adds the objects in a value to an index. It reports false if that is beyond the bounds.
func (b indexer) add(x index, value []byte, depth int) (ok bool) {
	if value[0] != '{' && value[0] != '[' {
		return true
	}
	b.describer.scanned += 2 * len(value)
	isTooLarge := b.describer.scanned >= b.limit || len(x) >= maxItems || depth > maxObjectDepth
	if isTooLarge {
		return false
	}
	if id, ok := identityOf(value, b.name); ok {
		x[id.id] = occurrences{value: value, count: x[id.id].count + 1}
	}
	ok = true
	items(value, func(item []byte) bool {
		ok = b.add(x, item, depth+1)
		return ok
	})
	return ok
}

// offsetIn returns where a slice of a document begins. Both have the same end of their capacity.
func offsetIn(doc, slice []byte) int { return cap(doc) - cap(slice) }

// pointerTo returns the pointer of a value, which is a slice of the document.
func (d *Describer) pointerTo(doc, value []byte) string {
	var path []string
	for container := doc; offsetIn(container, value) > 0; {
		d.scanned += len(container)
		var previous []byte
		count, isObject := 0, container[0] == '{'
		items(container, func(item []byte) bool {
			if offsetIn(item, value) >= len(item) {
				previous = item
				count++
				return true
			}
			container = item
			return false
		})
		if isObject {
			path = append(path, string(unquote(previous)))
		} else {
			path = append(path, strconv.Itoa(count))
		}
	}
	return mergerules.Pointer(path...)
}
