package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// manyReceiptBytes is the memory of a node's receipts from which health says what they are for.
const manyReceiptBytes = 64 << 20

// largeDeviceBytes is more than the receipts of one push take, unless its keys are long.
const largeDeviceBytes = 256 << 10

func hasManyReceipts(tables []kv.TableReceipts) bool {
	return sumOfReceipts(tables).Bytes > manyReceiptBytes
}

// sumOfReceipts adds up the tables. Table is that of the largest device, and Devices the most in one table.
func sumOfReceipts(tables []kv.TableReceipts) (sum kv.TableReceipts) {
	for _, t := range tables {
		sum.Bytes, sum.LaggingBytes = sum.Bytes+t.Bytes, sum.LaggingBytes+t.LaggingBytes
		sum.Devices = max(sum.Devices, t.Devices)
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
			h.Notes = append(h.Notes, fmt.Sprintf("devices write to table %s, which is only in memory, so their delivered writes are lost "+
				"if all nodes stop: run 'kvnode table alter %[1]s --storage disk'", t.Table))
		}
	}
	if !hasManyReceipts(tables) {
		return
	}
	sum := sumOfReceipts(tables)
	why := fmt.Sprintf("device %s has the most, %d MiB in table %s: find it in 'kvnode cluster replicas', and see there what 'kvnode pending ls' shows as blocked",
		sum.LargestDevice, sum.LargestBytes>>20, sum.Table)
	switch {
	case sum.LaggingBytes >= sum.Bytes/2 && len(sum.Lagging) > 0:
		why = fmt.Sprintf("%d MiB wait for %s: bring absent members back, or forget them", sum.LaggingBytes>>20, strings.Join(sum.Lagging, ", "))
	case sum.LargestBytes < largeDeviceBytes: // nothing is wrong, so it is no warning
		h.Notes = append(h.Notes, fmt.Sprintf("the receipts of at least %d devices take %d MiB: a shorter --forget-devices-after would free some",
			sum.Devices, sum.Bytes>>20))
		return
	}
	h.warn(fmt.Sprintf("the receipts of devices take %d MiB, and are never evicted; %s", sum.Bytes>>20, why))
}
