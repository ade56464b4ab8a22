package sim

import (
	"context"
	"fmt"

	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// countedTables exceeds the number of tables that any history uses.
const countedTables = 32

// checkSizes compares the table sizes that a replica maintains with the result of a scan.
func checkSizes(ctx context.Context, c strong.Client) error {
	view, _, err := c.View(ctx, strong.Read{Local: true})
	if err != nil {
		return err
	}
	defer view.Close()
	for t := shard.Table(1); t <= countedTables; t++ {
		var found shard.Size
		err := view.Scan(t.Span(), store.Ascending, func(e shard.Entry) bool {
			found.Keys++
			found.Bytes += int64(len(e.Key.Name()) + len(e.Value))
			return true
		})
		if err != nil {
			return err
		}
		switch kept, err := view.Size(t); {
		case err != nil:
			return err
		case kept != found:
			return fmt.Errorf("table %d has %+v, and its size is kept as %+v", t, found, kept)
		}
	}
	return nil
}
