// Package archived has the parts of a backup that package archive stores, but does not show to other modules.
package archived

// Notes accompany the entry of a key.
type Notes struct {
	// Stamps are the field stamps of its only version, as a fieldstamp.List.
	Stamps []byte `cbor:"1,keyasint,omitempty"`
	// Created is the creation time by which erasures apply to its value, in Unix milliseconds, or 0 for long ago.
	Created int64 `cbor:"2,keyasint,omitempty"`
	// Watermarks has a number for each receipt. Its device has had the answers to all its writes to the table below that. A
	// receipt without an ID says only this, and has an absent key of its own.
	Watermarks []uint64 `cbor:"3,keyasint,omitempty"`
	// Writers is what fieldstamp.List.CutWriters has cut from Stamps. Version 0.4.0 skips it.
	Writers []byte `cbor:"4,keyasint,omitempty"`
}

// History is a part of the history of one key. The parts may overlap, and may come in any order.
type History struct {
	Key []byte `cbor:"1,keyasint"`
	// Created is as in Notes, for the value that was edited.
	Created int64 `cbor:"2,keyasint,omitempty"`
	// Accepted is when a node accepted the first of the edits, in Unix milliseconds, or 0 if the part has none.
	Accepted int64 `cbor:"4,keyasint,omitempty"`
	// Edits is encoded by package history.
	Edits []byte `cbor:"3,keyasint"`
}
