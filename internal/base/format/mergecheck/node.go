package mergecheck

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/base/format/strictjson"
)

const (
	// A value with more than maxNodes parts is compared by its bytes, which bounds its tree to about 10 MiB. So is a part
	// below maxDepth, since each level reads it again.
	maxNodes = 1 << 17
	maxDepth = 32
	// exactDigits is how many decimal digits a float64 tells apart.
	exactDigits = 15
)

type kind uint8

const (
	absent kind = iota
	opaque
	text
	number
	array
	object
)

// node is a value or a part of one. The zero node stands for a part that a value lacks.
type node struct {
	kind kind
	// name is that of a member, or the index of an element.
	name string
	// hash identifies the meaning. So does unordered, apart from the order of elements.
	hash, unordered uint64
	number          float64
	children        []node
}

func parse(value []byte) node {
	document := bytes.TrimPrefix(value, []byte("\uFEFF"))
	if !json.Valid(document) {
		return leaf(opaque, value)
	}
	var p parser
	if root := p.parse(document, 0); p.numNodes <= maxNodes {
		return root
	}
	return leaf(opaque, value)
}

type parser struct{ numNodes int }

func (p *parser) parse(value []byte, depth int) node {
	p.numNodes++
	value = bytes.TrimSpace(value)
	var n node
	add := func(name string, child []byte) bool {
		n.add(name, p.parse(child, depth+1))
		return p.numNodes <= maxNodes
	}
	switch {
	case depth > maxDepth:
		return leaf(opaque, value)
	case value[0] == '{':
		n = leaf(object, nil)
		strictjson.Members(value)(func(name, member []byte) bool { return add(string(name), member) })
	case value[0] == '[':
		n = leaf(array, nil)
		strictjson.Elements(value)(func(element []byte) bool { return add(strconv.Itoa(len(n.children)), element) })
	default:
		return parseScalar(value)
	}
	return n
}

func parseScalar(value []byte) node {
	var s string
	if value[0] == '"' && json.Unmarshal(value, &s) == nil {
		return leaf(text, []byte(s))
	}
	f, err := strconv.ParseFloat(string(value), 64)
	if err != nil {
		return leaf(opaque, value)
	}
	if len(value) <= exactDigits {
		value = strconv.AppendFloat(nil, f, 'f', -1, 64)
	}
	n := leaf(number, value)
	n.number = f
	return n
}

func leaf(k kind, content []byte) node {
	hash := xxh3.HashSeed(content, uint64(k))
	return node{kind: k, hash: hash, unordered: hash}
}

// add sums the hashes, so that the order of members does not count.
func (n *node) add(name string, child node) {
	child.name = name
	n.children = append(n.children, child)
	n.hash += hashOfChild(name, child.hash)
	if n.kind == array {
		name = ""
	}
	n.unordered += hashOfChild(name, child.unordered)
}

func hashOfChild(name string, hash uint64) uint64 {
	return xxh3.Hash(binary.BigEndian.AppendUint64([]byte(name), hash))
}

func (n node) equals(other node) bool { return n.kind == other.kind && n.hash == other.hash }

// contains reports whether n is another node with further members, or with its elements in another order.
func (n node) contains(other node) bool {
	if n.kind != other.kind {
		return false
	}
	if n.unordered == other.unordered {
		return true
	}
	children := n.byName()
	isLacking := func(child node) bool { return !children[child.name].contains(child) }
	return (n.kind == object || n.kind == array) && !slices.ContainsFunc(other.children, isLacking)
}

func (n node) byName() map[string]node {
	children := make(map[string]node, len(n.children))
	for _, child := range n.children {
		children[child.name] = child
	}
	return children
}

// id identifies an element by its member id or _id, or else by its content.
func (n node) id() uint64 {
	if i := slices.IndexFunc(n.children, func(member node) bool { return member.name == "id" || member.name == "_id" }); i >= 0 {
		return n.children[i].hash
	}
	return n.hash
}

// byID joins the elements that share an ID into one opaque node.
func (n node) byID() map[uint64]node {
	children := make(map[uint64]node, len(n.children))
	for _, child := range n.children {
		id := child.id()
		if earlier, isRepeated := children[id]; isRepeated {
			child = node{kind: opaque, hash: earlier.hash + child.hash}
		}
		children[id] = child
	}
	return children
}

// idsIn returns the IDs of the elements that another array has too, in order.
func (n node) idsIn(other map[uint64]node) (ids []uint64) {
	for _, element := range n.children {
		if id := element.id(); other[id].kind != absent {
			ids = append(ids, id)
		}
	}
	return ids
}

// sharedWith returns the hashes of the elements that another array has too, in order.
func (n node) sharedWith(other node) (hashes []uint64) {
	isInOther := make(map[uint64]bool, len(other.children))
	for _, element := range other.children {
		isInOther[element.hash] = true
	}
	for _, element := range n.children {
		if isInOther[element.hash] {
			hashes = append(hashes, element.hash)
		}
	}
	return hashes
}

func (n node) hasOrderOf(other node) bool {
	return slices.Equal(n.sharedWith(other), other.sharedWith(n))
}

func areAll(k kind, nodes []node) bool {
	return !slices.ContainsFunc(nodes, func(n node) bool { return n.kind != k })
}

func areArraysOfOneLength(nodes []node) bool {
	return !slices.ContainsFunc(nodes, func(n node) bool { return n.kind != array || len(n.children) != len(nodes[0].children) })
}
