package engine

import (
	"encoding/binary"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
)

// digestOfRecords hashes retirement records for the frames with data. It is 0 if there are none. It covers the
// accepted mutations, and so changes when a record is narrowed. Nobody then takes the mutations that this reissues
// while still holding the originals.
func digestOfRecords(records []catalogue.Retirement) uint64 {
	digest := digestOfPhases(records)
	var b []byte
	for i, s := range records {
		for _, e := range s.Entries {
			b = append(b[:0], e.ID.Table...)
			for _, n := range [...]uint64{uint64(i), e.ID.Epoch, uint64(e.ID.Index)} {
				b = binary.BigEndian.AppendUint64(b, n)
			}
			for _, n := range e.Known {
				b = binary.BigEndian.AppendUint64(b, n)
			}
			digest = xxh3.HashSeed(b, digest)
		}
	}
	return digest
}

// digestOfPhases hashes the actors of the records, and their phases.
func digestOfPhases(records []catalogue.Retirement) uint64 {
	if len(records) == 0 {
		return 0
	}
	var b []byte
	for _, s := range records {
		id := s.Actor.Bytes()
		b = append(b, id[:]...)
		if s.Retired {
			b = append(b, 1)
		}
	}
	return xxh3.Hash(b)
}
