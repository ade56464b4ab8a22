package sim

import (
	"context"
	"errors"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/tables"
)

func TestScanThatWritesCommitsWithinTenRunsAmong64Clients(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2) {
		withTable(t, seed, shard.Rules{}, func(ctx context.Context, s *scenario) {
			runs, isDone := 0, false
			s.together(1+64, func(i int) {
				for i > 0 && !isDone {
					_, err := s.at(i).Txn(ctx, kv.Txn{Then: []kv.Step{
						{Op: kv.OpIncr, Table: "t", Key: strconv.Itoa(s.rand.IntN(500)), By: -1},
						{Op: kv.OpIncr, Table: "t", Key: strconv.Itoa(s.rand.IntN(500)), By: 1},
					}})
					require.NoError(t, err, "seed %d", seed)
				}
				if i == 0 {
					s.sleep(20 * ms)
					require.NoError(t, s.at(0).Transact(ctx, strong.TxOptions{Attempts: 10}, func(tx *tables.Tx) error {
						runs++
						sum, err := sumOf(tx)
						require.Zero(t, sum, "seed %d", seed)
						s.sleep(20 * ms)
						return errors.Join(err, tx.Put("t", "sum", strconv.AppendInt(nil, sum, 10)))
					}), "seed %d", seed)
					isDone = true
				}
			})
			require.Greater(t, runs, 1, "seed %d: the clients were in its way", seed)
		})
	}
}

func sumOf(tx *tables.Tx) (sum int64, _ error) {
	for e, err := range tx.Scan("t", kv.Query{}) {
		n, unreadable := e.Number()
		if err := errors.Join(err, unreadable); err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}
