package history

// A mark has only a hash of what was erased. That of a key is also the start of the hash in the key's rows, so the key
// is found at once. For a prefix, the distinct prefixes of that length are tried, and the keys below the others are skipped.

import (
	"cmp"
	"context"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/internal/model/erasure"
)

// removeErased removes the entries to which some marks apply.
func (s *sweep) removeErased(ctx context.Context, marks []erasure.Named) error {
	const keysPerBatch = 64
	b, id := s.store.newBatch(), s.table.ID
	var keys []string
	prefixes, lengths := map[erasure.Name]bool{}, map[int]bool{}
	for _, m := range marks {
		if m.Name.IsPrefix() {
			prefixes[m.Name] = true
			lengths[erasure.PrefixBytes(m.Name)] = true
		} else if key, found := b.findKey(id, m.Name); found {
			keys = append(keys, key)
		}
	}
	for some := range slices.Chunk(keys, keysPerBatch) {
		b.fail(s.store.update(id, func(b *batch) {
			for _, key := range some {
				k := b.open(s.table, key)
				k.removeObsolete()
				k.save()
			}
		}))
	}
	if len(prefixes) > 0 {
		for _, prefix := range b.findPrefixes(ctx, id, prefixes, slices.Sorted(maps.Keys(lengths))) {
			b.fail(s.change(ctx, prefix, s.isDue, (*keyHistory).removeObsolete))
		}
	}
	return cmp.Or(b.err, ctx.Err())
}

// findKey finds a key through its expiry, or through the log item of one of its entries.
func (b *batch) findKey(id TableID, name erasure.Name) (key string, found bool) {
	hash := string(binary.BigEndian.AppendUint64(nil, name.Strong))
	b.first(id.row(expiredTag, hash), func(value []byte) { key, found = string(decode[[]byte](b, value)), true })
	if found {
		return key, true
	}
	var number uint64
	b.first(id.row(entryTag, hash), func(value []byte) { number = decode[entryHead](b, value).Number })
	it, found := get[logItem](b, id.logRow(number))
	return string(it.Key), found
}

// findPrefixes finds the texts of some names, and removes those from the map. lengths are theirs, in ascending order.
func (b *batch) findPrefixes(ctx context.Context, id TableID, names map[erasure.Name]bool, lengths []int) (found []string) {
	const rowsPerSeek = 32
	all := id.row(summaryTag, "")
	longest := len(all) + slices.Max(lengths)
	for from := all; len(names) > 0 && ctx.Err() == nil; {
		var last []byte
		left := rowsPerSeek
		b.scan(from, prefixEnd(all), func(row, _ []byte) bool {
			found = append(found, takePrefixes(string(row[len(all):]), names, lengths)...)
			last = append(last[:0], row...)
			left--
			return left > 0
		})
		switch {
		case left > 0:
			return found
		case len(last) < longest:
			from = successor(last)
		default:
			from = prefixEnd(last[:longest])
		}
	}
	return found
}

// takePrefixes is findPrefixes for the prefixes of one key.
func takePrefixes(key string, names map[erasure.Name]bool, lengths []int) (found []string) {
	for _, n := range lengths {
		if n > len(key) {
			break
		}
		if name := erasure.OfPrefix(key[:n]); names[name] {
			found = append(found, key[:n])
			delete(names, name)
		}
	}
	return found
}

// forgetErasedUsers removes from the summary what it says about the authors of an erased value.
func (k *keyHistory) forgetErasedUsers() {
	k.Losses = nil
	if s := k.Shortened; s != nil && k.table.IsErased(k.key, s.Creation, s.Accepted) {
		k.Shortened = nil
	}
}
