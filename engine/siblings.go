package engine

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/engine/replica"
)

// writeOf is the write of what Put was given. It copies the values of siblings; the replica copies a single one.
func writeOf(kv KV) (replica.Write, error) {
	w := replica.Write{Key: kv.Key, Value: kv.Value, Ends: instantAt(kv.Expires)}
	switch {
	case len(kv.Siblings) == 0:
		return w, checkValue(kv.Key, kv.Value)
	case len(kv.Siblings) == 1 && !kv.Siblings[0].Deleted:
		return writeOf(KV{Key: kv.Key, Value: kv.Siblings[0].Value, Expires: kv.Siblings[0].Expires})
	}
	w.Value, w.Fork = nil, &replica.Fork{New: kv.New}
	for _, s := range kv.Siblings {
		if err := checkValue(kv.Key, s.Value); err != nil {
			return w, err
		}
		w.Fork.Siblings = append(w.Fork.Siblings, givenVersion(s))
	}
	if replica.IsAbsent(w.Fork.Siblings) {
		return w, fmt.Errorf("%w: all siblings of key %.64q are deletes", ErrBadSiblings, kv.Key)
	}
	if kv.Base == nil {
		return w, nil
	}
	base := givenVersion(*kv.Base)
	base.Ends, w.Fork.Base = replica.Instant{}, &base
	return w, checkValue(kv.Key, base.Value)
}

func givenVersion(v Version) replica.Version {
	if v.Deleted {
		return replica.Version{Deleted: true}
	}
	return replica.Version{Value: slices.Clone(v.Value), Ends: instantAt(v.Expires)}
}

func checkValue(key string, value []byte) error {
	if len(value) > MaxValueBytes {
		return fmt.Errorf("%w; key %.64q has %d bytes", ErrValueTooLarge, key, len(value))
	}
	return nil
}

// withoutDeletes refuses siblings that a table which hides deletes would not show. A base may be one: handlers can do without.
func withoutDeletes(ws []replica.Write) error {
	for _, w := range ws {
		if w.Fork == nil {
			continue
		}
		if slices.ContainsFunc(w.Fork.Siblings, func(v replica.Version) bool { return v.Deleted }) {
			return fmt.Errorf("%w: one of key %.64q is a delete, and the table hides deletes: create it with visible ones ('kvnode table create --deletes visible')",
				ErrBadSiblings, w.Key)
		}
		hideBase(w.Fork)
	}
	return nil
}

// hideBase leaves a base out that is a delete.
func hideBase(f *replica.Fork) {
	if f.Base != nil && f.Base.Deleted {
		f.Base = nil
	}
}

// forkBytes counts the values of a fork.
func forkBytes(f *replica.Fork) int {
	if f == nil {
		return 0
	}
	n := 0
	for _, v := range f.Siblings {
		n += len(v.Value)
	}
	if f.Base != nil {
		n += len(f.Base.Value)
	}
	return n
}

// siblingsHash identifies siblings, given in canonical order, by their dots.
func siblingsHash(versions []replica.Version) string {
	b := make([]byte, 0, stackBufferBytes)
	for _, v := range versions {
		actor := v.Dot.Actor.Bytes()
		b = binary.BigEndian.AppendUint64(append(b, actor[:]...), v.Dot.Counter)
	}
	sum := hash128(b)
	return hex.EncodeToString(sum[:8])
}
