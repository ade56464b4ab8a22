package archive

// What a backup has for the sake of offline devices.

import (
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// Lineage says where the data of a cluster come from. A device follows a cluster into which a backup of its
// own has been restored.
type Lineage struct {
	// Origins identifies the cluster. It has several if clusters have merged.
	Origins []uint64 `cbor:"1,keyasint"`
	// Ancestors has the origins of the backups that have been restored into it. 0 stands for a backup
	// without a Lineage.
	Ancestors []uint64 `cbor:"2,keyasint,omitempty"`
	// AcceptedAt is the time of its last [kv.ClusterAccepter.AcceptCluster] in Unix milliseconds, or 0.
	AcceptedAt uint64 `cbor:"3,keyasint,omitempty"`
}

// Receipt says that a device's write has been applied to a key, so that a repetition of it does not count.
type Receipt struct {
	User   string   `cbor:"1,keyasint,omitempty"`
	Device [16]byte `cbor:"2,keyasint"`
	// Number counts the device's writes.
	Number uint64 `cbor:"3,keyasint"`
	// ID is a hash of the device ID, the number and the contents of the write.
	ID [16]byte `cbor:"4,keyasint"`
	// Time is when the write was applied, in Unix milliseconds.
	Time int64 `cbor:"5,keyasint"`
	// IsCurrent says that the key's only version is that write.
	IsCurrent bool `cbor:"6,keyasint,omitempty"`
	// SendTime is the time, in Unix milliseconds, from which the receipt ages. With 0 it is never forgotten.
	SendTime int64 `cbor:"7,keyasint,omitempty"`
}

// checkAbsent validates a Record.AbsentKey.
func (e *Entry) checkAbsent() error {
	switch {
	case len(e.Key) == 0 || len(e.Key) > kv.MaxKeyBytes:
		return fmt.Errorf("a key has %d bytes", len(e.Key))
	case len(e.Versions) > 0 || e.Base != nil || len(e.Edits) > 0:
		return fmt.Errorf("the absent key %.64q has a value", e.Key)
	}
	return nil
}
