package device

import (
	"cmp"
	"context"
	"fmt"

	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// Move queues a put of a new key, and a delete of the old one that is sent only once the put is delivered.
func (d *Device) Move(ctx context.Context, table, from, to string) error {
	if err := cmp.Or(tablerules.CheckKey(from), tablerules.CheckKey(to)); err != nil {
		return err
	}
	if queues, err := d.Queues(ctx, table, kv.WriteOptions{}); !queues {
		return cmp.Or(err, fmt.Errorf("%w: the table %s cannot be written offline: put the new key, and then delete the old one", kv.ErrUnsupported, table))
	}
	defer d.hasWork.raise()
	return d.do(ctx, func(s *step) error {
		if err := d.cfg.Queue.CheckRoom(); err != nil {
			return err
		}
		return s.move(table, from, to)
	})
}

func (s *step) move(table, from, to string) error {
	t, _ := s.snapshot.Table(table)
	source, err := s.writable(t, queue.Key{Table: table, Key: from})
	if err != nil {
		return err
	}
	target, err := s.writable(t, queue.Key{Table: table, Key: to})
	switch {
	case err != nil:
		return err
	case !source.Exists():
		return fmt.Errorf("key %.128q: %w", from, kv.ErrNotFound)
	case tablerules.IsUnresolved(source):
		return fmt.Errorf("%w: the key %.128q is unresolved: resolve it first", kv.ErrConflict, from)
	case from == to:
		return nil
	case target.Exists():
		return fmt.Errorf("%w: the key %.128q exists: choose another, or delete it first", kv.ErrConflict, to)
	}
	var o kv.WriteOptions
	if source.Expires.IsZero() && source.TTL > 0 { // that of a pending write has not begun
		o.TTL = &source.TTL
	}
	put := queue.Edit{Table: table, Key: to, Value: source.Value, Copy: copyOf(t, target, "")}
	s.setExpiry(&put, t, kv.KV{Expires: source.Expires, Persistent: source.Persistent}, o)
	del := queue.Edit{Table: table, Key: from, IsDelete: true, MovedTo: to, Copy: copyOf(t, source, ""), ReadTime: put.ReadTime}
	changes, err := s.queue.Write(s.now, put, del)
	s.addEdits(changes)
	return err
}
