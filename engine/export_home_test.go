package engine

import "github.com/kvnode/kvnode/engine/replica"

// WriteUnsent writes a value whose mutation is lost on its way to all other members.
func WriteUnsent(e *Engine, table, key string, value []byte) (err error) {
	t, _ := e.core.store.table(table)
	t.partition(key).update(func(r *replica.Replica) {
		_, err = r.Write(replica.Write{Key: key, Value: value})
		r.Drain(MaxValueBytes)
	})
	return err
}
