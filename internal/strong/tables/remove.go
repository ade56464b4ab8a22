package tables

import (
	"bytes"
	"context"

	"github.com/kvnode/kvnode/kv"
)

// Remove removes one value of a key; see [kv.Remover].
func (s *Store) Remove(ctx context.Context, table, key string, value []byte, o kv.WriteOptions) (kv.Removal, error) {
	return inGroup(ctx, s, table, key, func(s *Store) (kv.Removal, error) {
		omit := kv.CallOptionsOf(ctx).OmitPrevious
		run := s.keyRunner(ctx, table, kv.KV{Key: key, Value: value}, o, s.optimistic())
		w, err := s.write(ctx, run, table, []string{key}, o, omit, request{"remove", value, omit}, func(tx *Tx, out *outcome) (err error) {
			out.effect, err = tx.remove(table, key, value)
			return err
		})
		return kv.Removal{Written: w, Removed: len(w.Contexts) > 0}, err
	})
}

// Remove takes a value out of a key of a bag, and deletes the key if that was its last. On any other
// table it deletes the key only if it has exactly this value. It reports whether the key had the
// value.
func (tx *Tx) Remove(table, key string, value []byte) (bool, error) {
	e, err := tx.remove(table, key, value)
	return err == nil && e != untouched, err
}

func (tx *Tx) remove(table, key string, value []byte) (effect, error) {
	old, err := tx.get(table, key)
	if err != nil || !old.exists {
		return untouched, err
	}
	t, _ := tx.table(table) // get has read it
	switch others, hasOthers := t.narrow(old.Value, func(v []byte) bool { return !bytes.Equal(v, value) }); {
	case !hasOthers:
		return deleted, tx.Delete(table, key)
	case len(others) == len(old.Value):
		return untouched, nil
	default:
		return stored, tx.replace(table, old, others, nil)
	}
}
