package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// manyReceiptBytes is the memory of a node's receipts beyond which something must be holding them back.
const manyReceiptBytes = 64 << 20

func hasManyReceipts(tables []kv.TableReceipts) bool {
	return sumOfReceipts(tables).Bytes > manyReceiptBytes
}

// sumOfReceipts adds up the tables. Table is that of the largest device.
func sumOfReceipts(tables []kv.TableReceipts) (sum kv.TableReceipts) {
	for _, t := range tables {
		sum.Bytes, sum.LaggingBytes = sum.Bytes+t.Bytes, sum.LaggingBytes+t.LaggingBytes
		if t.LaggingBytes > 0 {
			sum.Lagging = append(sum.Lagging, t.Lagging...)
		}
		if t.LargestBytes > sum.LargestBytes {
			sum.Table, sum.LargestDevice, sum.LargestBytes = t.Table, t.LargestDevice, t.LargestBytes
		}
	}
	slices.Sort(sum.Lagging)
	sum.Lagging = slices.Compact(sum.Lagging)
	return sum
}

// noteReceipts names the tables in memory that devices write, and what keeps receipts from being dropped.
func (h *Member) noteReceipts(tables []kv.TableReceipts) {
	for _, t := range tables {
		if t.InMemory {
			h.Notes = append(h.Notes, fmt.Sprintf("devices write table %s, which is only in memory, and do not send a delivered write again: "+
				"run 'kvnode table alter %[1]s --storage disk'", t.Table))
		}
	}
	if !hasManyReceipts(tables) {
		return
	}
	sum := sumOfReceipts(tables)
	why := fmt.Sprintf("device %s has the most, %d MiB in table %s: find it in 'kvnode cluster replicas', and see there what 'kvnode pending ls' shows as blocked",
		sum.LargestDevice, sum.LargestBytes>>20, sum.Table)
	if sum.LaggingBytes >= sum.Bytes/2 && len(sum.Lagging) > 0 {
		why = fmt.Sprintf("%d MiB wait for %s: bring absent members back, or forget them", sum.LaggingBytes>>20, strings.Join(sum.Lagging, ", "))
	}
	h.warn(fmt.Sprintf("the receipts of devices take %d MiB, and are never evicted; %s", sum.Bytes>>20, why))
}
