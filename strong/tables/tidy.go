package tables

import (
	"cmp"
	"context"

	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// batchKeys is how many keys one transaction deletes of many. The longest ones fit.
const batchKeys = 5000

// Tidy puts the decisions into effect whose node did not get so far, and deletes a batch of the keys
// of each dropped table. Some node has to call it now and then; several may. While there is nothing
// to do it asks no other node.
func (s *Store) Tidy(ctx context.Context) error {
	meta, _, err := s.meta.View(ctx, strong.Read{Local: true})
	if err != nil {
		return err
	}
	defer meta.Close()
	data, _, err := s.data.View(ctx, strong.Read{Local: true})
	if err != nil {
		return err
	}
	defer data.Close()
	return cmp.Or(s.publishLate(ctx, meta, data), s.sweep(ctx, data))
}

func (s *Store) publishLate(ctx context.Context, meta, data *shard.View) error {
	all, err := recordsIn(meta, decided)
	for i := 0; err == nil && i < len(all); i++ {
		var copied record
		if _, err = load(data, published.Key(all[i].name), copied.code); err == nil && all[i].isAfter(copied) {
			err = s.publish(ctx, all[i])
		}
	}
	return err
}

// sweep needs no conditions: a view that has a table's drop has all that was ever written to it.
func (s *Store) sweep(ctx context.Context, data *shard.View) error {
	all, err := recordsIn(data, litter)
	for i := 0; err == nil && i < len(all); i++ {
		writes := []shard.Write{{Key: litterKey(all[i].number), Delete: true}}
		err = data.Scan(all[i].number.Span(), store.Ascending, func(e shard.Entry) bool {
			writes = append(writes, shard.Write{Key: e.Key, Delete: true})
			return len(writes) <= batchKeys
		})
		if len(writes) > batchKeys {
			writes = writes[1:] // more may be left
		}
		if err == nil {
			_, err = s.data.Write(ctx, nil, writes...)
		}
	}
	return err
}
